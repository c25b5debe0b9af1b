/* Runs fuzz_wal_damage.c on generated inputs, without libFuzzer. Its bugs need rare combinations of
 * faults more than new coverage, and a build without instrumentation tries far more of them.
 * usage: sweep_wal_damage FIRST_SEED COUNT [FILE]
 * FILE gets each input before it runs, so that a failing one remains for the corpus. */
#include <inttypes.h>
#include <malloc.h>

#include "fuzz.h"

#include "base/clock.h"

enum { INPUT_BYTES = 200, MAX_OPS = 40, MAX_DAMAGES = 6 };
enum { OP_REOPEN = 3, OP_APPEND = 5, ZEROED = 4, MISDIRECTED = 5 }; /* see live_once and damage */

/* Prefers short histories, small records and misdirected writes to the first files. */
static void generate(uint64_t rng, uint8_t input[INPUT_BYTES]) {
    for (size_t i = 0; i < INPUT_BYTES; i++) input[i] = (uint8_t)rng_next(&rng);
    uint64_t choices = rng_next(&rng);
    uint8_t *at = input + 2;
    uint64_t n_ops = rng_between(&rng, 2, choices & 1 ? 13 : MAX_OPS - 1);
    uint64_t more_blocks = choices & 8 ? input[0] % (UINT8_MAX / MAX_OPS) : 0; /* in a group */
    input[0] = (uint8_t)(n_ops + MAX_OPS * more_blocks);
    for (uint64_t i = 0; i < n_ops; i++) {
        int op = at[0] % 8;
        if (op >= OP_APPEND && choices & 2) {
            at[0] %= 128;
            at[1] %= 64;
        }
        at += op == OP_REOPEN || op >= OP_APPEND ? 2 : 1;
    }
    for (int i = 0; i < MAX_DAMAGES && choices & 4; i++) {
        at[0] %= 3;
        if (rng_next(&rng) & 1) at[1] = (uint8_t)(at[1] / 8 * 8 + MISDIRECTED);
        int kind = at[1] % 8;
        at += 5 + (kind < ZEROED ? 1 + at[1] / 8 % 4 : kind == MISDIRECTED);
    }
}

static bool parse(const char *text, uint64_t *number) {
    char *end;
    *number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && !*end;
}

int main(int argc, char **argv) {
    uint64_t first, count;
    if (argc < 3 || argc > 4 || !parse(argv[1], &first) || !parse(argv[2], &count) || !count) {
        fputs("usage: sweep_wal_damage FIRST_SEED COUNT [FILE]\n", stderr);
        return 2;
    }
    FILE *file = argc == 4 ? fopen(argv[3], "wb") : NULL;
    if (argc == 4 && !file) {
        perror(argv[3]);
        return 2;
    }
    CHECK(!LLVMFuzzerInitialize(&argc, &argv));
    /* Keeps freed memory: page faults would take half of the time. */
    CHECK(mallopt(M_MMAP_THRESHOLD, 16 << 20) && mallopt(M_TRIM_THRESHOLD, 256 << 20));
    for (uint64_t i = 0; i < count; i++) {
        uint8_t input[INPUT_BYTES];
        generate(first + i, input);
        if (file) CHECK(pwrite(fileno(file), input, sizeof input, 0) == INPUT_BYTES);
        LLVMFuzzerTestOneInput(input, sizeof input);
    }
    if (file) CHECK(!fclose(file));
    printf("%" PRIu64 " inputs passed\n", count);
    return 0;
}
