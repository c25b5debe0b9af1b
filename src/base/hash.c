#include "base/hash.h"

#include <xxhash.h>

/* Chooses the widest vector instructions of the processor, and gives the same hashes. Only some
 * builds of the library have it (xxh_x86dispatch.h). */
extern XXH64_hash_t XXH3_64bits_dispatch(const void *data, size_t size_bytes) __attribute__((weak));

enum { SHORT_BYTES = 240 }; /* up to this size, XXH3 uses no vectors */

uint64_t hash64(const void *data, size_t size_bytes) {
    if (size_bytes > SHORT_BYTES && XXH3_64bits_dispatch)
        return XXH3_64bits_dispatch(data, size_bytes);
    return XXH3_64bits(data, size_bytes);
}

struct hash128 hash128(const void *data, size_t size_bytes, uint64_t seed) {
    XXH128_hash_t hash = XXH3_128bits_withSeed(data, size_bytes, seed);
    return (struct hash128){hash.low64, hash.high64};
}
