/* clock.h: time and random numbers. The protocol (raft/, core/) and the log
 * (wal/wal.h) do not call the functions of clock.c. They get the time as an argument and random
 * numbers from a seed, and are therefore deterministic. The simulator links its own version of
 * clock.c (tests/sim/sim_thread.c). */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include <stdint.h>

uint64_t clock_mono_ns(void);
uint64_t clock_mono_ms(void);
/* Returns the microseconds since 1970, UTC. */
uint64_t clock_wall_us(void);
/* Returns random bits from getrandom(2). */
uint64_t random_u64(void);

/* Returns the next number of a deterministic generator (splitmix64). */
static inline uint64_t rng_next(uint64_t *state) {
    uint64_t z = (*state += 0x9e3779b97f4a7c15ull);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
    return z ^ (z >> 31);
}
/* Returns a random number from `low` to `high`, both included. */
static inline uint64_t rng_between(uint64_t *state, uint64_t low, uint64_t high) {
    return low + rng_next(state) % (high - low + 1);
}

#endif
