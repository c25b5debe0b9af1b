/* usage.h: what each caller produces and consumes at this member, and its turns under the quotas
 * (access/quota.h). A caller is a pair of a user and a client id, on either port.
 *
 * The member that serves a request counts it, so the leader counts all appends. Thread-safe. */
#ifndef SERVER_CALL_USAGE_H
#define SERVER_CALL_USAGE_H

#include "access/quota.h"
#include "server/call/shares.h"
#include "server/call/state.h"

enum {
    USAGE_MAX_ACCOUNTS = 8192, /* beyond it, the longest idle ones are forgotten */
    USAGE_NAME_BYTES = QUOTA_MAX_NAME_BYTES + 1
};
enum usage_figure {
    USAGE_BYTES,                                       /* + enum quota_kind, like the next two */
    USAGE_REQUESTS = USAGE_BYTES + QUOTA_KINDS,        /* a reply of a stream counts as one */
    USAGE_THROTTLED_MS = USAGE_REQUESTS + QUOTA_KINDS, /* the sum over connections and calls */
    USAGE_OTHER_REQUESTS = USAGE_THROTTLED_MS + QUOTA_KINDS,
    USAGE_FIGURES
};

/* The caller of a call or a connection. All zero: there is none, which all functions accept. */
struct caller {
    struct account *account; /* has a reference */
    struct share *share;     /* of its user; without credentials, of its client id */
    bool is_exempt;          /* a member or an administrator, whom no quota binds */
};

replog_status usage_start(struct server *s, replog_error *err);
/* Callers may be closed later. */
void usage_free(struct server *s);
/* Takes over the replica's quotas, and renews the rates. For its callback `tick`. */
void usage_tick(struct server *s);

struct shares *usage_shares(const struct server *s);

/* Returns a caller, which is all zero if out of memory. Only QUOTA_MAX_NAME_BYTES of `client`
 * count, up to a NUL. */
struct caller usage_open(struct server *s, struct principal user, struct slice client,
                         bool is_exempt);
/* Returns a further reference. */
struct caller usage_copy(struct caller caller);
void usage_close(struct caller *caller);
/* Returns true if usage_open would get the same client id. */
bool usage_has_client(struct caller caller, struct slice client);
void usage_add(struct caller caller, enum usage_figure figure, uint64_t n);

/* The place of some bytes among those that share a quota, in times of clock_mono_ms. */
struct turn {
    uint64_t rate;     /* of the quota; 0: there is none, and the times are 0 */
    uint64_t begin_ms; /* the earlier bytes have had their time; 0: they have already */
    uint64_t end_ms;   /* likewise, with these */
};
/* Returns the turn that further bytes would get. */
struct turn usage_peek(struct caller caller, enum quota_kind kind);
/* Counts a request or a reply, and returns its turn. */
struct turn usage_charge(struct caller caller, enum quota_kind kind, uint64_t size_bytes);
/* Returns the time until at_ms, which is one of the turn; 0 if the quota has changed since. */
uint64_t usage_wait_ms(struct caller caller, enum quota_kind kind, struct turn turn,
                       uint64_t at_ms);

/* One caller. Its names may have any bytes. */
struct usage_row {
    uint64_t id; /* reveals no name. It is unique only within this process */
    char user[USAGE_NAME_BYTES], client[USAGE_NAME_BYTES];
    uint64_t totals[USAGE_FIGURES];
    double rates[USAGE_FIGURES]; /* for a second, as the mean of the last 5 to 10 s */
    struct quota_limit limits[QUOTA_KINDS];
};
/* Returns the callers of a user, or with NULL all, those with most bytes a second first. Returns
 * NULL if out of memory. The caller frees the rows. */
struct usage_row *usage_list(struct server *s, const char *user, size_t *n);

#endif
