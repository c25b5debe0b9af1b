/* Renders the lags of Kafka's groups, from the inventory that the status page shows. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/visible.h"
#include "server/http/http.h"
#include "server/http/metrics_text.h"
#include "server/inventory/meter.h"

enum {
    MAX_PAIRS = 10000,    /* of a group and a topic. A group without topics counts as one */
    MAX_EMPTY_GROUPS = 32 /* without members */
};

/* The groups that get series. */
struct choice {
    const struct inventory_group **groups;
    size_t n;
    uint64_t n_omitted; /* of the groups with members */
};

static int compare_groups(const void *left, const void *right) {
    const struct inventory_group *a = *(const struct inventory_group *const *)left,
                                 *b = *(const struct inventory_group *const *)right;
    if (!a->members != !b->members) return a->members ? -1 : 1;
    if (a->row.lag != b->row.lag) return a->row.lag > b->row.lag ? -1 : 1;
    return (a > b) - (a < b);
}

/* Prefers groups with members, and then those with most lag. Its `groups` are NULL if out of
 * memory. */
static struct choice choose(const struct inventory *v) {
    struct choice c = {.groups = calloc(v->groups.n + 1, sizeof(void *))};
    uint64_t n_pairs = 0, n_empty = 0;
    if (!c.groups) return c;
    for (size_t i = 0; i < v->groups.n; i++) c.groups[i] = &v->groups.items[i];
    qsort(c.groups, v->groups.n, sizeof(void *), compare_groups);
    for (size_t i = 0; i < v->groups.n; i++) {
        const struct inventory_group *g = c.groups[i];
        if (!g->members && n_empty++ == MAX_EMPTY_GROUPS) break;
        if (n_pairs + max_u64(g->topics, 1) > MAX_PAIRS || !g->has_all_readings) {
            c.n_omitted += g->members > 0;
            continue;
        }
        n_pairs += max_u64(g->topics, 1);
        c.groups[c.n++] = g;
    }
    return c;
}

/* A name may have any bytes, and a label must be UTF-8 without controls. The id keeps it unique. */
static void put_labels(struct buffer *out, const char *label, const struct inventory_row *row) {
    const char *name = row->name;
    buffer_printf(out, "%s_id=\"%" PRIu64 "\"", label, row->id);
    if (!name) return;
    buffer_printf(out, ",%s=\"", label);
    for (size_t left = strlen(name), n; left > 0; left -= n, name += n) {
        char text[VISIBLE_CHAR_BYTES];
        n = visible_char(name, left, text);
        bool is_plain = *text == *name; /* the text of a control begins with a backslash */
        if (*name == '"' || *name == '\\') buffer_u8(out, '\\');
        buffer_append(out, is_plain ? name : "?", is_plain ? n : 1);
    }
    buffer_u8(out, '"');
}

/* `topic` may be NULL. */
static void put_series(struct buffer *out, const char *name, const struct inventory_group *g,
                       const struct inventory_topic *topic, uint64_t value) {
    buffer_printf(out, "replog_%s{", name);
    put_labels(out, "group", &g->row);
    if (topic) buffer_u8(out, ',');
    if (topic) put_labels(out, "topic", &topic->row);
    buffer_printf(out, "} %" PRIu64 "\n", value);
}

static void put_groups(struct buffer *out, const struct choice *c) {
    static const char *const families[][2] = {
        {"kafka_group_members",
         "Members of each group that has some, and of the 32 other groups with most lag."},
        {"kafka_group_lag_records",
         "Records after its commits, or assigned without one. Of a share group: unfinished ones."},
        {"kafka_group_position", "The sum of its committed offsets, or of its finished records."},
        {"kafka_group_open_records", "Unfinished records that a share group has begun."},
        {"kafka_group_failing_records", "Those of them with a failed delivery."}};
    for (size_t f = 0; f < sizeof families / sizeof *families; f++) {
        head(out, families[f][0], "gauge", families[f][1]);
        for (size_t i = 0; i < c->n; i++) {
            const struct inventory_group *g = c->groups[i];
            const uint64_t values[] = {g->members, g->row.lag, g->position % COUNTER_WRAP, g->open,
                                       g->failing};
            if (values[f] != UINT64_MAX) put_series(out, families[f][0], g, NULL, values[f]);
        }
    }
}

static void put_topics(struct buffer *out, const struct inventory *v, const struct choice *c) {
    static const char *const families[][2] = {
        {"kafka_group_topic_lag_records", "The lag of such a group in one topic."},
        {"kafka_group_topic_position", "Its position in that topic."}};
    for (size_t f = 0; f < sizeof families / sizeof *families; f++) {
        head(out, families[f][0], "gauge", families[f][1]);
        for (size_t i = 0; i < c->n; i++) {
            const struct inventory_group *g = c->groups[i];
            for (size_t k = 0; k < g->topics; k++) {
                const struct inventory_reading *r = &v->readings.items[g->first_reading + k];
                const uint64_t values[] = {r->lag, r->position % COUNTER_WRAP};
                put_series(out, families[f][0], g, &v->topics.items[r->topic], values[f]);
            }
        }
    }
}

static void render(const struct inventory *v, struct buffer *out) {
    const struct group_figures *all = &v->group_figures;
    const struct choice c = choose(v);
    out->failed |= !c.groups;
    if (!c.groups) return;
    gauge(out, "kafka_groups", "Groups of Kafka's clients.", all->n_groups);
    gauge(out, "kafka_groups_members", "Their members.", all->members);
    gauge(out, "kafka_groups_lag_records", "The lag of all groups.", all->lag);
    gauge(out, "kafka_groups_omitted",
          "Groups with members that have no series, beyond 10,000 pairs of group and topic.",
          c.n_omitted);
    put_groups(out, &c);
    put_topics(out, v, &c);
    free(c.groups);
}

void metrics_render_groups(struct server *s, struct buffer *out) {
    inventory_meter_render(s->inventory, render, out);
}
