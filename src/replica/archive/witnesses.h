/* witnesses.h: has the other members read the marker, and a sample of an object that the leader has
 * just written. That proves that they share its archive. */
#ifndef REPLICA_ARCHIVE_WITNESSES_H
#define REPLICA_ARCHIVE_WITNESSES_H

#include "replica/peer/inspect.h"

enum { WITNESS_MAX_MS = 30000 };

enum witness_group {
    WITNESS_ALL,
    WITNESS_AWAITED, /* the members that truncation waits for */
    WITNESS_ONLINE   /* those of them that are online */
};

/* Set `done` and `user`. It must exist until `done`, and may be used again then. */
struct witnesses {
    void (*done)(void *user); /* called once for each question, on any thread */
    void *user;
    /* Set before `done`. DEADLINE_EXCEEDED: a member does not answer. UNAVAILABLE: one cannot read
     * the sample. */
    replog_error result;

    uint64_t marker;
    atomic_uint n_waiting;
    unsigned n;
    struct witness {
        struct inspect_call call; /* must be the first field */
        struct witnesses *all;
        uint64_t id;
        replog_error error;
    } items[CONFIG_MAX_MEMBERS];
};

void witnesses_ask(struct witnesses *w, struct replica *r, enum witness_group group,
                   struct inspect_request question, uint32_t timeout_ms);
/* Returns a number that changes with the group WITNESS_ONLINE, and with each restart in it. */
uint64_t witnesses_links(struct replica *r);

#endif
