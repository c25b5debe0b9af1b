#include "client/cli/admin/top_view.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "client/cli/common/cli.h"
#include "wire/admin/status.h"
#include "wire/admin/status_json.h"

#define UNKNOWN UINT64_MAX

/* ---- Figures of the interval between two samples */

struct latency {
    uint64_t per_s, p50_us, p99_us;
};
struct rates {
    uint64_t bytes_per_s;
    struct latency append, sync;
};
static const struct latency no_latency = {UNKNOWN, UNKNOWN, UNKNOWN};

static uint64_t per_s(uint64_t before, uint64_t now, uint64_t ms) {
    return now < before || !ms ? UNKNOWN : ((now - before) * 1000 + ms / 2) / ms;
}

/* Interpolates within a bucket, as Prometheus does. */
static uint64_t quantile_us(const replog_cluster_status *s, const uint64_t *counts, double rank) {
    uint64_t low_us = 0;
    for (uint32_t i = 0; i < s->n_latency_bounds; i++) {
        double count = (double)counts[i];
        if (rank <= count)
            return low_us + (uint64_t)((double)(s->latency_bounds_us[i] - low_us) * rank / count);
        rank -= count;
        low_us = s->latency_bounds_us[i];
    }
    return low_us;
}

static struct latency latency_of(const replog_cluster_status *s, const uint64_t *before,
                                 const uint64_t *now, uint64_t ms) {
    uint64_t counts[STATUS_MAX_BUCKETS], total = 0;
    for (unsigned i = 0; i < STATUS_MAX_BUCKETS; i++) {
        if (now[i] < before[i]) return no_latency; /* the member has restarted */
        counts[i] = now[i] - before[i];
        total += counts[i];
    }
    if (!total) return (struct latency){0, UNKNOWN, UNKNOWN};
    return (struct latency){per_s(0, total, ms), quantile_us(s, counts, 0.5 * (double)total),
                            quantile_us(s, counts, 0.99 * (double)total)};
}

static const replog_member_figures *figures_of(const replog_cluster_status *s,
                                               const replog_member_status *m) {
    for (uint32_t i = 0; m && i < s->n_members; i++) {
        const replog_member_status *other = &s->members[i];
        if (other->id == m->id && other->incarnation == m->incarnation && other->figures.version[0])
            return &other->figures;
    }
    return NULL;
}

/* `m` may be NULL. */
static struct rates rates_of(const struct top_sample *before, const struct top_sample *now,
                             const replog_member_status *m) {
    const replog_member_figures *a = figures_of(&before->status, m);
    const replog_member_figures *b = figures_of(&now->status, m);
    uint64_t ms = now->mono_ms - before->mono_ms;
    if (!a || !b) return (struct rates){UNKNOWN, no_latency, no_latency};
    return (struct rates){per_s(a->appended_bytes, b->appended_bytes, ms),
                          latency_of(&now->status, a->append_buckets, b->append_buckets, ms),
                          latency_of(&now->status, a->sync_buckets, b->sync_buckets, ms)};
}

static const replog_member_status *leader_of(const replog_cluster_status *s) {
    for (uint32_t i = 0; i < s->n_members; i++)
        if (s->members[i].id == s->leader && s->members[i].online) return &s->members[i];
    return NULL;
}

static uint64_t records_per_s(const struct top_sample *before, const struct top_sample *now) {
    const replog_cluster_status *a = &before->status, *b = &now->status;
    if (!a->leader || a->term != b->term || !b->leader) return UNKNOWN;
    return per_s(a->commit_seq, b->commit_seq, now->mono_ms - before->mono_ms);
}

static uint64_t lag_bytes(const replog_cluster_status *s, const replog_member_status *m) {
    return s->leader && (m->online || m->match_seq) ? m->lag_bytes : UNKNOWN;
}

static uint64_t free_bytes(const replog_member_status *m) {
    return m->figures.disk_total_bytes ? m->figures.disk_free_bytes : UNKNOWN;
}

/* ---- Text */

struct cell {
    char text[32];
};
enum unit { COUNT, BYTES, MICROSECONDS };

static struct cell cell(uint64_t value, enum unit unit) {
    static const char *const names[][6] = {
        {""}, {" B", " KiB", " MiB", " GiB", " TiB"}, {" us", " ms", " s"}};
    struct cell c = {"-"};
    double scaled = (double)value;
    unsigned i = 0;
    if (value == UNKNOWN) return c;
    for (; scaled >= 1000 && names[unit][i + 1]; i++) scaled /= unit == BYTES ? 1024 : 1000;
    snprintf(c.text, sizeof c.text, "%.*f%s", i > 0 && scaled < 100, scaled, names[unit][i]);
    return c;
}

static void put_wrapped(struct buffer *b, const char *text, unsigned width) {
    while (*text) {
        size_t n = strlen(text);
        if (n > width) {
            const char *space = memrchr(text, ' ', width + 1);
            n = space ? (size_t)(space - text) : width;
        }
        buffer_printf(b, "%.*s\n", (int)n, text);
        text += n + strspn(text + n, " ");
    }
}

enum { N_COLUMNS = 8 };

/* Writes the columns that fit. The most important ones come first. */
static void put_row(struct buffer *b, const char *const cells[N_COLUMNS], unsigned width) {
    static const int widths[N_COLUMNS] = {2, -11, 9, 9, 8, 7, -7, -20};
    unsigned used = 0;
    for (unsigned i = 0; i < N_COLUMNS; i++) {
        used += (unsigned)abs(widths[i]) + (i > 0);
        if (used > width) break;
        buffer_printf(b, "%s%*s", i ? " " : "", i + 1 < N_COLUMNS ? widths[i] : 0, cells[i]);
    }
    buffer_u8(b, '\n');
}

static void put_table(struct buffer *b, const struct top_sample *before,
                      const struct top_sample *now, unsigned width) {
    static const char *const head[] = {"ID",       "STATE",   "LAG",  "DISK FREE",
                                       "SYNC P99", "SYNCS/S", "ROLE", "ADDRESS"};
    put_row(b, head, width);
    for (uint32_t i = 0; i < now->status.n_members; i++) {
        const replog_member_status *m = &now->status.members[i];
        struct latency sync = rates_of(before, now, m).sync;
        struct cell id = cell(m->id, COUNT), lag = cell(lag_bytes(&now->status, m), BYTES);
        struct cell disk = cell(free_bytes(m), BYTES), p99 = cell(sync.p99_us, MICROSECONDS);
        struct cell syncs = cell(sync.per_s, COUNT);
        const char *cells[] = {id.text,  m->state,   lag.text, disk.text,
                               p99.text, syncs.text, m->role,  m->address};
        put_row(b, cells, width);
    }
}

void top_heading(struct buffer *b, const struct top_sample *now, unsigned width) {
    char time[CLI_TIME_BYTES];
    put_wrapped(b, now->status.health.sentence, width);
    put_wrapped(b, now->status.health.advice, width);
    cli_format_time(now->time_us, time);
    buffer_printf(b, "\nTime     %.8s UTC\n", time + strlen("2000-01-01T"));
}

void top_text(struct buffer *b, const struct top_sample *before, const struct top_sample *now,
              unsigned width) {
    const replog_cluster_status *s = &now->status;
    struct rates r = rates_of(before, now, leader_of(s));
    char line[200];
    top_heading(b, now, width);
    if (!s->n_members) return;
    snprintf(line, sizeof line, "Log      seq %" PRIu64 ", term %" PRIu64, s->commit_seq, s->term);
    put_wrapped(b, line, width);
    snprintf(line, sizeof line, "Rate     %s appends/s, %s records/s, %s/s",
             cell(r.append.per_s, COUNT).text, cell(records_per_s(before, now), COUNT).text,
             cell(r.bytes_per_s, BYTES).text);
    put_wrapped(b, r.bytes_per_s == UNKNOWN ? "Rate     -" : line, width);
    snprintf(line, sizeof line, "Latency  p50 %s, p99 %s", cell(r.append.p50_us, MICROSECONDS).text,
             cell(r.append.p99_us, MICROSECONDS).text);
    put_wrapped(b, r.append.p50_us == UNKNOWN ? "Latency  -" : line, width);
    buffer_u8(b, '\n');
    put_table(b, before, now, width);
}

/* ---- JSON */

static void put_number(struct buffer *b, const char *name, uint64_t value) {
    json_optional_member(b, name, value != UNKNOWN, value);
}

void top_json(struct buffer *b, const struct top_sample *before, const struct top_sample *now) {
    const replog_cluster_status *s = &now->status;
    struct rates r = rates_of(before, now, leader_of(s));
    put_number(b, "time_ms", now->time_us / 1000);
    status_health_json(b, &s->health);
    put_number(b, "leader", s->leader);
    put_number(b, "appends_per_s", r.append.per_s);
    put_number(b, "records_per_s", records_per_s(before, now));
    put_number(b, "bytes_per_s", r.bytes_per_s);
    put_number(b, "append_p50_us", r.append.p50_us);
    put_number(b, "append_p99_us", r.append.p99_us);
    json_open_array(b, "members");
    for (uint32_t i = 0; i < s->n_members; i++) {
        const replog_member_status *m = &s->members[i];
        struct latency sync = rates_of(before, now, m).sync;
        json_open_object(b, NULL);
        put_number(b, "id", m->id);
        json_text_member(b, "state", m->state);
        put_number(b, "lag_bytes", lag_bytes(s, m));
        put_number(b, "disk_free_bytes", free_bytes(m));
        put_number(b, "syncs_per_s", sync.per_s);
        put_number(b, "sync_p99_us", sync.p99_us);
        json_close_object(b);
    }
    json_close_array(b);
}
