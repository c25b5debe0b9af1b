/* append_impl.h: the state that append.c shares with append_limits.c. */
#ifndef SERVER_METHODS_APPEND_IMPL_H
#define SERVER_METHODS_APPEND_IMPL_H

#include "server/methods/gate.h"
#include "server/methods/pace.h"

struct appends {
    /* Count the bytes of appends in flight. Those with ACK level ALL wait while any member is
     * unreachable. They have their own gate, so that they do not delay other appends. */
    struct gate gate, gate_all;
    struct gate gate_large; /* likewise for blocks above BLOCK_MAX_BYTES: two of 8 MiB fill it */
    struct mutex lock;      /* taken before the lock of a stream */
    LIST_HEAD(, append_stream) streams;
    uint64_t n_streams;
    _Atomic uint64_t max_streams, max_parked_bytes;
    _Atomic uint64_t gate_bytes; /* the limit of `gate` while the links are fast enough */
    atomic_uint spare_shares; /* number of spare appends that all streams together may keep now */
    struct pace *pace;
    uint64_t swept_ms; /* only used by appends_tick */
};

#endif
