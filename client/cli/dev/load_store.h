/* load_store.h: the loads of `replog bench` for the store: an import of numbered keys, and gets of
 * them. A number always gives the same key, and consecutive numbers give scattered keys. */
#ifndef CLIENT_CLI_DEV_LOAD_STORE_H
#define CLIENT_CLI_DEV_LOAD_STORE_H

#include "client/cli/dev/load.h"

struct bench_keys {
    uint64_t fill_from, fill_to; /* the import writes these numbers, without fill_to */
    uint64_t get_to;             /* gets choose numbers below this one */
};

/* Imports keys with load->clients[0], and waits until the stores have applied them. Ends at the
 * first error. If get_to is set, one thread gets acknowledged keys with `getter` meanwhile, and
 * for load->count_ms afterwards; its results go to `gets`. The caller zeroes both figures. */
replog_status bench_fill(const struct bench_load *load, const struct bench_keys *keys,
                         replog_client *getter, struct bench_figures *figures,
                         struct bench_figures *gets, replog_error *err);
/* Gets random keys with load->inflight threads, until the end of the load, an interrupt, or the
 * first missing key. Each get has load->batch keys. The caller zeroes the figures. */
replog_status bench_get(const struct bench_load *load, const struct bench_keys *keys,
                        struct bench_figures *figures, replog_error *err);

#endif
