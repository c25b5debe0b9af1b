/* replog/get_many.h: the values of many keys of a named log, in one call and as of one seq.
 *
 *     replog_key keys[] = {{"alice", 5}, {"bob", 3}};
 *     replog_value *values;
 *     if (replog_get_many(log, keys, 2, false, 0, &values, NULL, &err)) die(err.text);
 *     if (values[1].value) fwrite(values[1].value, 1, values[1].value_bytes, stdout);
 *     free(values); */
#ifndef REPLOG_GET_MANY_H
#define REPLOG_GET_MANY_H

#include "replog/client.h"

#ifdef __cplusplus
extern "C" {
#endif

typedef struct replog_key {
    const void *key;
    size_t key_bytes;
} replog_key;
typedef struct replog_value {
    const void *value; /* NULL: the key does not exist */
    size_t value_bytes;
    uint64_t seq; /* of the record that wrote the value; 0: the key does not exist */
} replog_value;

/* Returns the values of many keys, in the order of the keys. These may repeat. The caller frees
 * *values with free(), which includes their bytes. They show all records up to *as_of_seq (may be
 * NULL), and no later one. `log` is the handle of a named log. `stale` is as in replog_get.
 *
 *     INVALID_ARGUMENT     the default log, an empty or too long key, more than REPLOG_MAX_GET_KEYS
 *                          keys, or more than REPLOG_MAX_GET_BYTES of keys or of values
 *     FAILED_PRECONDITION  there is no such log, or it keeps no keys */
replog_status replog_get_many(replog_client *log, const replog_key *keys, size_t n_keys, bool stale,
                              uint32_t timeout_ms, replog_value **values, uint64_t *as_of_seq,
                              replog_error *err);
/* Returns the end of each key's TTL by the cluster's time, in microseconds since 1970. 0: the key
 * has no TTL, or an old release has stored it without its expiry. `values` and n_keys must be
 * those of one replog_get_many. The array is freed with `values`. */
const uint64_t *replog_values_expiries(const replog_value *values, size_t n_keys);

#ifdef __cplusplus
}
#endif
#endif
