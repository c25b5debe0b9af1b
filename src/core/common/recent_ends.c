/* Samples the end of the log, to find the blocks that are older than a given age. */
#include "core/common/recent_ends.h"

#include <string.h>

void recent_ends_note(struct recent_ends *e, uint64_t now_ms, uint64_t end_seq, uint64_t age_ms) {
    while (e->n > 0 && now_ms - e->samples[0].at_ms >= age_ms) {
        e->old_seq = e->samples[0].seq;
        memmove(e->samples, e->samples + 1, --e->n * sizeof *e->samples);
    }
    if (e->n == RECENT_ENDS) return;
    if (e->n > 0 && now_ms - e->samples[e->n - 1].at_ms < age_ms / RECENT_ENDS) return;
    e->samples[e->n].at_ms = now_ms;
    e->samples[e->n++].seq = end_seq;
}

void recent_ends_truncate_tail(struct recent_ends *e, uint64_t keep_seq) {
    if (e->old_seq > keep_seq) e->old_seq = keep_seq;
    for (unsigned i = 0; i < e->n; i++)
        if (e->samples[i].seq > keep_seq) e->samples[i].seq = keep_seq;
}
