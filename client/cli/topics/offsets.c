#include "client/cli/topics/offsets.h"

#include "base/error.h"

enum { SEARCHES_AT_ONCE = 256 }; /* by time, because the leader limits the time of each request */

static replog_status ask(struct kafka_caller *k, const struct offset_search *s, size_t first,
                         size_t n, int64_t *offsets) {
    struct kafka_list_topic topic = {.name = s->topic};
    const struct kafka_list_offsets_request request = {
        .replica_id = -1, .isolation_level = s->is_read_committed, .topics = {&topic, 1}};
    struct kafka_list_offsets_reply reply;
    if (!KAFKA_FILL(&k->arena, topic.partitions, n)) return error_no_memory(&k->err, "a request");
    for (size_t i = 0; i < n; i++)
        topic.partitions.items[i] =
            (struct kafka_list_partition){(int64_t)(first + i), -1, .timestamp = s->time};
    if (kafka_call_list_offsets(k, &request, &reply)) return k->err.status;
    if (reply.topics.n != 1 || reply.topics.items->partitions.n != n)
        return kafka_call_fail(k, REPLOG_INTERNAL, KAFKA_CALL_MALFORMED);
    for (size_t i = 0; i < n; i++) offsets[i] = reply.topics.items->partitions.items[i].offset;
    return REPLOG_OK;
}

const int64_t *offsets_find(struct kafka_caller *k, struct offset_search s) {
    int64_t *offsets = kafka_allocate(&k->arena, s.n, sizeof *offsets);
    size_t step = s.time < 0 ? s.n : SEARCHES_AT_ONCE;
    replog_status status = offsets ? REPLOG_OK : error_no_memory(&k->err, "a request");
    struct progress progress;
    progress_start(&progress);
    for (size_t i = 0; offsets && i < s.n && !status; i += step) {
        if (progress_due(&progress)) progress_line("searched %zu of %zu partitions", i, s.n);
        status = ask(k, &s, s.first + i, min_u64(s.n - i, step), offsets + i);
    }
    if (s.n > step) progress_end(&progress);
    return status ? NULL : offsets;
}
