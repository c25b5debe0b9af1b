#include "archive/self_test.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"

enum {
    PROBE_BYTES = 32,
    MAX_LEFTOVERS = 16,
    LEFTOVER_US = 600000000 /* a younger probe may belong to a running self-test */
};

static struct archive_name name_of(uint64_t cluster_id, const struct archive_sample *sample) {
    return (struct archive_name){.folder = sample->is_probe ? IN_PROBES : IN_LOGS,
                                 .cluster_id = cluster_id,
                                 .history = sample->object};
}

static replog_status unfit(const struct objects *o, const char *fault, replog_error *err) {
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%.150s %s, so reads and restores would fail: check its proxies and caches, "
                     "or use another service",
                     o->location, fault);
}

/* ---- Samples */

struct archive_sample self_test_sample(const struct archive_name *name, struct slice content) {
    size_t offset = content.size_bytes / 2;
    return (struct archive_sample){name->folder == IN_PROBES, name->history, offset,
                                   get_u64(content.data + offset)};
}

replog_status self_test_read(struct objects *o, uint64_t cluster_id,
                             const struct archive_sample *sample, replog_error *err) {
    const struct archive_name name = name_of(cluster_id, sample);
    struct buffer got = {0};
    replog_status status =
        o->ops->get(o, archive_path(&name).text, sample->offset, sizeof sample->value, &got, err);
    bool is_equal = got.size_bytes == sizeof sample->value && get_u64(got.data) == sample->value;
    buffer_free(&got);
    if (status == REPLOG_NOT_FOUND)
        return error_set(
            err, REPLOG_UNAVAILABLE,
            "%.150s lacks an object that the leader has just written to its own location: all "
            "members need the same archive, so compare their options and mounts",
            o->location);
    if (status != REPLOG_OK)
        return error_set(err, REPLOG_UNAVAILABLE, "a read of a range fails: %.400s", err->text);
    return is_equal ? REPLOG_OK : unfit(o, "returns other bytes for a range of an object", err);
}

/* ---- Self-tests */

/* Uses another name than the probe: a cache may remember the answer. */
static replog_status try_missing(struct objects *o, struct archive_name name, replog_error *err) {
    struct buffer got = {0};
    name.history.hash++;
    replog_status status = o->ops->get(o, archive_path(&name).text, 0, 1, &got, err);
    buffer_free(&got);
    if (status == REPLOG_NOT_FOUND) return REPLOG_OK;
    if (status == REPLOG_OK) return unfit(o, "returns an object that does not exist", err);
    return error_set(err, REPLOG_UNAVAILABLE, "a missing object is not reported as such: %.400s",
                     err->text);
}

/* Lists the probes from just before that one on, or from just after it. */
static replog_status try_list(struct objects *o, const struct archive_name *probe, bool is_before,
                              replog_error *err) {
    struct archive_walk w = {.objects = o, .last = *probe};
    w.last.history.hash = is_before ? probe->history.hash - 1 : probe->history.hash + 1;
    replog_status status = archive_walk_next(&w, err);
    int order = status == REPLOG_OK ? archive_compare_bases(&w.last, probe) : 1;
    archive_walk_end(&w);
    if (status != REPLOG_OK && status != REPLOG_NOT_FOUND) return status;
    if (order > 0 && is_before) return unfit(o, "does not list a new object at once", err);
    if (order < !is_before) return unfit(o, "does not begin a listing after the given key", err);
    return REPLOG_OK;
}

replog_status self_test_run(struct objects *o, uint64_t cluster_id, uint64_t marker,
                            struct archive_sample *probe, replog_error *err) {
    uint8_t bytes[PROBE_BYTES];
    const struct slice content = {bytes, sizeof bytes};
    for (size_t at = 0; at < sizeof bytes; at += 8) put_u64(bytes + at, random_u64());
    const struct archive_name name = {
        .folder = IN_PROBES,
        .cluster_id = cluster_id,
        .history = {clock_wall_us() | 1, hash64(bytes, sizeof bytes)}};
    *probe = (struct archive_sample){0};
    replog_status status = archive_check_marker(o, cluster_id, marker, err);
    if (status == REPLOG_OK) status = try_missing(o, name, err);
    if (status != REPLOG_OK) return status;
    *probe = self_test_sample(&name, content);
    status = archive_put(o, &name, content, err);
    if (status == REPLOG_OK) status = self_test_read(o, cluster_id, probe, err);
    if (status == REPLOG_OK) status = try_list(o, &name, true, err);
    return status ? status : try_list(o, &name, false, err);
}

replog_status self_test_end(struct objects *o, uint64_t cluster_id, struct archive_sample *probe,
                            replog_error *err) {
    const struct archive_name own = name_of(cluster_id, probe);
    struct archive_walk w = {.objects = o, .last = {.folder = IN_PROBES, .cluster_id = cluster_id}};
    replog_error ignored;
    replog_status status = own.history.id ? archive_remove(o, &own, err) : REPLOG_OK;
    bool goes_on = own.history.id && status == REPLOG_OK;
    for (unsigned i = 0; goes_on && i < MAX_LEFTOVERS; i++)
        goes_on = archive_walk_next(&w, &ignored) == REPLOG_OK &&
                  w.last.history.id + LEFTOVER_US < own.history.id &&
                  archive_remove(o, &w.last, &ignored) == REPLOG_OK;
    archive_walk_end(&w);
    *probe = (struct archive_sample){0};
    return status;
}
