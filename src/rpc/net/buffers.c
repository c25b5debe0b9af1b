#include "rpc/net/buffers.h"

#include <stdatomic.h>
#include <stdlib.h>

enum { MAX_SPARE = 16 };

static uint8_t *_Atomic spare[MAX_SPARE];

uint8_t *buffers_borrow(void) {
    for (int i = 0; i < MAX_SPARE; i++) {
        if (!atomic_load_explicit(&spare[i], memory_order_relaxed)) continue;
        uint8_t *buffer = atomic_exchange(&spare[i], NULL);
        if (buffer) return buffer;
    }
    return malloc(BUFFERS_BYTES);
}

void buffers_return(uint8_t **buffer) {
    uint8_t *bytes = *buffer;
    if (!bytes) return;
    *buffer = NULL;
    for (int i = 0; i < MAX_SPARE; i++) {
        uint8_t *none = NULL;
        if (atomic_compare_exchange_strong(&spare[i], &none, bytes)) return;
    }
    free(bytes);
}

void buffers_free_spares(void) {
    for (int i = 0; i < MAX_SPARE; i++) free(atomic_exchange(&spare[i], NULL));
}
