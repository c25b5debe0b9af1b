#include "replica/view/compressed_logs.h"

#include <stdlib.h>

#include "base/array.h"
#include "kafka/batches/packed.h"

void compressed_logs_init(struct compressed_logs *all) {
    mutex_init(&all->lock);
}

void compressed_logs_free(struct compressed_logs *all) {
    mutex_destroy(&all->lock);
    free(all->logs);
}

void compressed_logs_update(struct compressed_logs *all, const struct log_table *table,
                            uint64_t version) {
    struct compressed_log *logs = NULL;
    const struct named_log *log;
    size_t n = 0, capacity = 0;
    if (all->version == version) return;
    all->version = version;
    for (size_t i = 0; (log = log_table_at(table, i)); i++) {
        const struct log_state *s = &log->state;
        enum kafka_codec codec =
            kafka_codec_for((enum topic_compression)s->topic[TOPIC_COMPRESSION], KAFKA_PLAIN);
        if (!codec) continue;
        if (ARRAY_GROW(logs, n, capacity))
            logs[n++] =
                (struct compressed_log){log_name_hash(slice_of_text(s->name)), codec, s->no_kv};
        else
            all->version = 0; /* the next turn tries again */
    }
    if (n) qsort(logs, n, sizeof *logs, array_compare_u64);
    mutex_lock(&all->lock);
    free(all->logs);
    all->logs = logs;
    all->n = n;
    mutex_unlock(&all->lock);
}

struct compressed_log compressed_logs_find(struct compressed_logs *all, struct slice name) {
    struct compressed_log log = {0};
    if (all->n == 0) return log;
    log.name_hash = log_name_hash(name);
    mutex_lock(&all->lock);
    const struct compressed_log *found =
        all->n ? bsearch(&log, all->logs, all->n, sizeof log, array_compare_u64) : NULL;
    if (found) log = *found;
    mutex_unlock(&all->lock);
    return log;
}
