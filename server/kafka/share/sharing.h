/* sharing.h: the state of a ShareFetch or a ShareAcknowledge. The second is a fetch of no records.
 *
 * 1. Under the coordinator's lock, the request advances its session, and copies its partitions.
 * 2. A read index gives their bounds, and the settings of the group.
 * 3. Under the lock, it applies its acknowledgements (acknowledgements.c). It awaits their commit.
 * 4. It leases records (deliveries.c), which needs no commit. It leaves the lock for each read, and
 *    waits if it finds no record. */
#ifndef SERVER_KAFKA_SHARE_SHARING_H
#define SERVER_KAFKA_SHARE_SHARING_H

#include "server/kafka/records/fetch_read.h"
#include "server/kafka/records/time_search.h"
#include "server/kafka/share/groups.h"

/* A partition of the request or of its session. */
struct sharing_place {
    struct share_place place;                  /* must be the first field */
    const struct kafka_share_partition *named; /* NULL: only the session has it */
    bool is_fetched;
    struct {
        uint64_t first_id; /* of its first log */
        int64_t n_partitions;
    } topic;
    struct share_refusal acknowledged;
    struct kafka_fetch_partition in; /* for fetch_read */
    uint64_t vain_offset;            /* plus 1: the store had nothing there; 0: none */
    struct buffer acquired;          /* kafka_acquired_records */
};

enum sharing_phase {
    SHARING_OPENS,
    SHARING_ACKNOWLEDGES,
    SHARING_LOOKS,
    SHARING_HAS_READ,
    SHARING_HAS_SEARCHED
};

struct sharing {
    struct fetch fetch; /* must be the first field. Its partitions follow `places` */
    struct kafka_share_fetch_request in;
    bool is_fetch;
    enum sharing_phase phase;
    struct share_refusal refusal; /* of the whole request */
    bool is_sent;
    void (*leave)(struct request *r); /* that of the coordinator */
    struct sharing_place *places;     /* sorted */
    size_t n_places;
    struct share_settings settings;
    struct share_taker taker;

    /* For deliveries.c */
    struct share_wait wait;
    size_t turn, n_looked; /* a pass begins at the place `turn` */
    bool has_left;         /* the lock, during this pass */
    uint64_t reader;       /* as in the queue of the present place */
    struct share_span span;
    struct buffer records; /* the share_records of that span */
    struct time_search search;
};

static inline bool sharing_acknowledges(const struct sharing_place *s) {
    return s->named && s->named->acknowledgement_batches.n > 0;
}

/* These functions need the coordinator's lock. */

void acknowledgements_apply(struct request *r, struct share_table *t, struct share_group *g);
/* Continues step 4. */
enum step deliveries_advance(struct request *r, struct share_table *t, struct share_group *g);
/* Ends a read, and gives back the leases of a reply that is not sent. */
void deliveries_leave(struct request *r, struct share_table *t, struct share_group *g);

#endif
