#include "replica/view/topic_widths.h"

#include <stdlib.h>

#include "base/array.h"
#include "record/topic_names.h"

struct topic_width {
    uint64_t name_hash; /* must be the first field */
    uint64_t n_partitions;
};

void topic_widths_init(struct topic_widths *all) {
    mutex_init(&all->lock);
}

void topic_widths_free(struct topic_widths *all) {
    mutex_destroy(&all->lock);
    free(all->logs);
}

static bool is_listed(const struct log_state *s) {
    struct slice name = slice_of_text(s->name), topic;
    return topics_split_suffix(name, TOPICS_FIRST_SUFFIX, &topic) ||
           (s->topic[TOPIC_LAST_PARTITION] &&
            (topics_is_name(name) || topics_split_mark(name, &topic)));
}

void topic_widths_update(struct topic_widths *all, const struct core *core) {
    uint32_t level;
    uint64_t version = core_logs_version(core, &level);
    if (all->version == version && all->level == level) return;
    const struct log_table *table = core_logs(core);
    const struct named_log *log;
    struct topic_width *logs = NULL;
    size_t n = 0, capacity = 0;
    for (size_t i = 0; table && (log = log_table_at(table, i)); i++) {
        const struct log_state *s = &log->state;
        if (!is_listed(s)) continue;
        if (!ARRAY_GROW(logs, n, capacity)) { /* the next turn tries again */
            free(logs);
            return;
        }
        logs[n++] = (struct topic_width){log_name_hash(slice_of_text(s->name)),
                                         s->topic[TOPIC_LAST_PARTITION] + 1};
    }
    if (n) qsort(logs, n, sizeof *logs, array_compare_u64);
    mutex_lock(&all->lock);
    bool has_changed =
        level != all->level || n != all->n || (n && memcmp(logs, all->logs, n * sizeof *logs) != 0);
    free(all->logs);
    all->logs = logs;
    all->n = n;
    mutex_unlock(&all->lock);
    all->version = version;
    all->level = level;
    all->n_changes += has_changed;
}

uint32_t topic_widths_find(struct topic_widths *all, struct slice name) {
    if (all->n == 0) return 0;
    const uint64_t hash = log_name_hash(name);
    mutex_lock(&all->lock);
    const struct topic_width *found =
        all->n ? bsearch(&hash, all->logs, all->n, sizeof *found, array_compare_u64) : NULL;
    uint64_t n_partitions = found ? found->n_partitions : 0;
    mutex_unlock(&all->lock);
    return (uint32_t)min_u64(n_partitions, REPLOG_MAX_LOGS);
}
