/* replog/store.h: reading the values of keys.
 *
 * It is a part of replog/client.h, which has the rules for threads, deadlines and failures. */
#ifndef REPLOG_STORE_H
#define REPLOG_STORE_H

#include "replog/connection.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Reading the store */

typedef struct replog_scan replog_scan;

/* Returns the value of a key in *value, which the caller frees with free(), and the seq of the
 * record that wrote it in *seq (may be NULL). On OK *value is never NULL. The read is linearizable,
 * unless `stale` is set: then any member replies from its own store, which may lag. NOT_FOUND: no
 * such key. replog_get_many also returns when keys expire. */
replog_status replog_get(replog_client *client, const void *key, size_t key_bytes, bool stale,
                         uint32_t timeout_ms, void **value, size_t *value_bytes, uint64_t *seq,
                         replog_error *err);

/* All fields may be 0, which selects the whole store. The keys are copied. */
typedef struct replog_scan_options {
    const void *prefix; /* returns only keys that begin with these bytes */
    size_t prefix_bytes;
    const void *from_key; /* begins with this key, or the next one after it */
    size_t from_key_bytes;
    const void *to_key; /* ends before this key */
    size_t to_key_bytes;
    bool stale;          /* any member replies from its own store, which may lag */
    uint32_t timeout_ms; /* limit of each replog_scan_next; 0: the timeout of the client */
    uint64_t limit;      /* ends after this number of keys; 0: no limit */
    bool reverse;        /* returns the same keys from the last to the first */
} replog_scan_options;
typedef struct replog_pair {
    const void *key;
    size_t key_bytes;
    const void *value;
    size_t value_bytes;
    uint64_t seq; /* of the record that wrote the value */
} replog_pair;

/* Creates a scan of the store; replog_scan_close frees it. `options` may be NULL. Does not wait for
 * a connection. A scan is used by one thread at a time. INVALID_ARGUMENT: from_key lies after
 * to_key, or a key is too long. */
replog_status replog_scan_open(replog_client *client, const replog_scan_options *options,
                               replog_scan **scan, replog_error *err);
/* Returns the next key with its value, in the order of the keys. All of them are as of one seq, and
 * include everything that was acknowledged before the scan began, unless `stale` is set. The
 * pointers are valid until the next call for this scan.
 *
 *     NOT_FOUND           there are no more keys
 *     DEADLINE_EXCEEDED   nothing arrived in time; can be called again
 *     UNAVAILABLE         no member could be reached, or the member failed during the scan. Another
 *                         one would continue from a different state: start a new scan
 *
 * A member ends a scan if the application reads nothing for a minute, because an open scan holds
 * disk space. */
replog_status replog_scan_next(replog_scan *scan, replog_pair *pair, replog_error *err);
/* Returns the expiry of the last pair, as in replog_values_expiries. */
uint64_t replog_scan_expiry(const replog_scan *scan);
/* Returns the seq as of which the scan shows the store. Call it after replog_scan_next has returned
 * OK or NOT_FOUND. A reader with from_seq = this seq + 1 returns all later changes. The log is kept
 * for that until 10 seconds after the scan. */
uint64_t replog_scan_as_of(const replog_scan *scan);
/* Ends a scan and frees it. Ignores NULL. */
void replog_scan_close(replog_scan *scan);

#ifdef __cplusplus
}
#endif
#endif
