/* quota.h: limits the bytes a second that callers produce and consume. The entities, their
 * precedence and their sharing are those of Kafka. The entry of a quota in rights.h is
 *
 *   'q' USER CLIENT KIND   the rate (8), and the byte 1 if is_applied
 *
 * USER and CLIENT are each an enum quota_match, and for QUOTA_NAMED also the name and a NUL.
 *
 * The functions have no state and no clock. */
#ifndef ACCESS_QUOTA_H
#define ACCESS_QUOTA_H

#include "access/caller_acls.h"

enum quota_kind { QUOTA_PRODUCE, QUOTA_CONSUME, QUOTA_KINDS };
enum quota_match { QUOTA_ABSENT, QUOTA_DEFAULT, QUOTA_NAMED };
enum {
    QUOTA_MAX_NAME_BYTES = 255,
    QUOTA_KEY_BYTES = 2 + 2 * (QUOTA_MAX_NAME_BYTES + 2),
    QUOTA_BURST_MS = 500,       /* an idle caller saves up its rate for this time */
    QUOTA_MOST_DEBT_MS = 600000 /* no bytes wait for longer */
};
#define QUOTA_ANONYMOUS "ANONYMOUS" /* the user of a caller without credentials */

struct quota_part {
    enum quota_match match;
    struct slice name; /* only with QUOTA_NAMED: up to QUOTA_MAX_NAME_BYTES, and no NUL */
};
struct quota {
    struct quota_part user, client; /* at most one of them is absent */
    enum quota_kind kind;
    uint64_t rate;   /* 0: none */
    bool is_applied; /* by 'replog quota apply', which deletes it once it is omitted */
};

/* Returns Kafka's name, such as "producer_byte_rate". */
const char *quota_kind_name(enum quota_kind kind);
/* Returns QUOTA_KINDS for any other name. */
enum quota_kind quota_kind_of_name(struct slice name);
/* Appends a text such as "user=billing client-id=<default> producer_byte_rate=1000". */
void quota_print(const struct quota *q, struct buffer *text);

/* Returns the key, which points into `key`. */
struct slice quota_key(const struct quota *q, uint8_t key[QUOTA_KEY_BYTES]);
/* Appends the value. That of a quota without a rate is empty, which deletes the entry. */
void quota_encode(const struct quota *q, struct buffer *value);
/* Returns false for any other entry. The names point into it. */
bool quota_decode(const struct right *entry, struct quota *q);

/* The rate that binds a caller, and the callers that share it with that one. */
struct quota_limit {
    uint64_t rate; /* 0: none */
    enum quota_scope { QUOTA_OF_PAIR, QUOTA_OF_USER, QUOTA_OF_CLIENT } scope;
};
/* Finds it. As in an ACL, the user of a quota may be the subject of a certificate. */
struct quota_limit quota_find(const struct rights *t, struct principal user, struct slice client,
                              enum quota_kind kind);

/* The bytes of the callers that share a rate. They take turns in the order of their arrival. All
 * zero at first. */
struct quota_bucket {
    uint64_t rate, paid_ns; /* all bytes so far have had their time at paid_ns */
};
/* Returns when the next bytes have their turn, which is now_ns or later. */
uint64_t quota_next_ns(struct quota_bucket *b, uint64_t rate, uint64_t now_ns);
/* Adds bytes, and returns the new result of quota_next_ns. */
uint64_t quota_charge(struct quota_bucket *b, uint64_t rate, uint64_t size_bytes, uint64_t now_ns);

#endif
