/* The logs of a topic are neighbours in the table: '#' sorts before all characters of a topic. */
#include "state/tables/topic_faults.h"

struct census {
    struct slice topic;
    uint64_t n_partitions, n_found; /* n_partitions 0: partition 0 is missing */
    uint64_t stray_index;           /* of a partition beyond n_partitions; 0: none */
    bool is_copying;
};

/* Ignores a stray partition without records: the creation of a topic begins with those. */
static void count(struct census *c, const struct log_state *log, uint64_t index) {
    if (index == 0) c->n_partitions = log->topic[TOPIC_LAST_PARTITION] + 1;
    if (index == TOPICS_COPY_MARK)
        c->is_copying = log->topic[TOPIC_LAST_PARTITION] > 0;
    else if (index < c->n_partitions)
        c->n_found++;
    else if (log->topic[TOPIC_LAST_PARTITION] == index && log->end.records > 0)
        c->stray_index = index;
}

static void judge(const struct log_table *table, const struct census *c, struct topic_faults *f) {
    f->n_copying += c->is_copying;
    if ((c->n_found == c->n_partitions && !c->stray_index && !c->is_copying) || f->n_topics++ > 0)
        return;
    if (c->is_copying) {
        f->is_copying = true;
        f->log = topics_log_name(c->topic, TOPICS_COPY_MARK);
        return;
    }
    f->is_stray = c->n_found > 0 && c->n_found == c->n_partitions;
    f->log = topics_log_name(c->topic, f->is_stray ? c->stray_index : 0);
    for (uint64_t i = 1; !f->is_stray && log_table_find(table, slice_of_text(f->log.text)); i++)
        f->log = topics_log_name(c->topic, i);
}

struct topic_faults topic_faults_find(const struct log_table *table) {
    struct topic_faults faults = {0};
    struct census census = {0};
    const struct named_log *log;
    for (size_t i = 0; (log = log_table_at(table, i)); i++) {
        struct slice topic;
        uint64_t index = TOPICS_COPY_MARK;
        if (!topics_split_mark(slice_of_text(log->state.name), &topic) &&
            !topics_split_name(log->state.name, &topic, &index))
            continue;
        if (slice_compare(topic, census.topic) != 0) {
            judge(table, &census, &faults);
            census = (struct census){.topic = topic};
        }
        count(&census, &log->state, index);
    }
    judge(table, &census, &faults);
    return faults;
}
