/* upkeep.h: collects the state of this member's scrub, repairs and copy, for status and metrics. */
#ifndef REPLICA_UPKEEP_H
#define REPLICA_UPKEEP_H

#include "wire/admin/upkeep.h"

struct replica;

/* Two samples of the bytes that were copied. Begins as zeros. */
struct copy_meter {
    struct copy_sample {
        uint64_t time_ms, bytes;
    } older, newer;
};

/* Takes a sample. Call it regularly, within a turn. */
void upkeep_measure(struct replica *r);
/* Sets all fields of *out. Any thread. */
void upkeep_collect(struct replica *r, struct upkeep *out);

#endif
