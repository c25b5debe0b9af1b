/* Prefetches the runs that a scan will need next. Their places come from the index, because the
 * following bytes of a file may belong to other logs. Ignores errors: the scan reports them when it
 * reads the runs. */
#include "runs/runs_impl.h"

enum { AHEAD_BYTES = 3 << 20, MAX_ENTRIES = 64 };

static unsigned fetch_runs(const struct runs *r, struct store_scan *scan) {
    struct run_span span = {0};
    unsigned n = 0;
    for (uint64_t raw_bytes = 0; n < MAX_ENTRIES && raw_bytes < AHEAD_BYTES; n++) {
        struct store_op entry;
        struct run run = {0};
        replog_error ignored;
        if (r->index->ops->scan_next(scan, &entry, &ignored) || run_decode(&entry, &run, &ignored))
            break;
        if (run.file != span.file || run.offset != span.offset + span.size_bytes) {
            run_prefetch(&r->dir, span);
            span = (struct run_span){run.file, run.offset, 0};
        }
        span.size_bytes += run_padded(run.stored_bytes);
        raw_bytes += run.raw_bytes;
    }
    run_prefetch(&r->dir, span);
    return n;
}

unsigned runs_read_ahead(const struct runs *r, struct run_place last) {
    struct run_key from = run_block_key((struct run_place){last.id, last.seq + 1});
    struct run_key to = run_block_key((struct run_place){last.id + 1, 0});
    const struct store_range range = {.from = run_key_slice(&from),
                                      .to = run_key_slice(&to),
                                      .is_of_logs = true,
                                      .may_skip_damage = true};
    struct store_scan *scan = NULL;
    replog_error ignored;
    if (r->index->ops->scan_open(r->index, &range, &scan, &(uint64_t){0}, &ignored)) return 0;
    unsigned n = fetch_runs(r, scan);
    r->index->ops->scan_close(scan);
    return n;
}
