#include "state/tables/epochs.h"

enum {
    ORIGIN_S = 1767225600, /* 2026-01-01 */
    MOST_S = 2000000000,   /* a later clock is wrong, and would use up the 31 bits of an epoch */
    ADOPTION_STEP = 256,   /* for the elections of a cluster that is only seconds old */
    LEAST_STEP = 32,       /* for adoptions within seconds; the clock soon passes such a base */
    BLIND_STEP = EPOCHS_LOWEST /* if the clock is far behind the base, or wrong */
};

uint64_t epochs_next_base(uint64_t base, uint64_t time_us) {
    uint64_t next = time_us / 1000000 - ORIGIN_S + (base ? ADOPTION_STEP : 0);
    bool is_usable = next <= MOST_S && next >= EPOCHS_LOWEST && next + ADOPTION_STEP >= base;
    return is_usable ? max_u64(next, base + LEAST_STEP) : base + BLIND_STEP;
}

void epochs_break(struct epochs *e, uint64_t base, uint64_t term, uint64_t end_offset) {
    if (e->n_breaks == EPOCHS_MAX_BREAKS) {
        e->breaks[1].offset = e->breaks[0].offset;
        memmove(e->breaks, e->breaks + 1, --e->n_breaks * sizeof *e->breaks);
    }
    e->base = base;
    e->breaks[e->n_breaks++] = (struct epoch_break){(uint64_t)epochs_at(e, term), end_offset};
}

uint64_t epochs_valid_end(const struct epochs *e, int64_t epoch) {
    for (unsigned i = 0; i < e->n_breaks && epoch >= EPOCHS_LOWEST; i++)
        if ((uint64_t)epoch < e->breaks[i].epoch) return e->breaks[i].offset;
    return UINT64_MAX;
}

void epochs_encode(const struct epochs *e, struct buffer *out) {
    buffer_u64(out, e->base);
    for (unsigned i = 0; i < e->n_breaks; i++) {
        buffer_u64(out, e->breaks[i].epoch);
        buffer_u64(out, e->breaks[i].offset);
    }
}

bool epochs_decode(struct slice value, struct epochs *e) {
    if (value.size_bytes % 16 != 8 || value.size_bytes / 16 > EPOCHS_MAX_BREAKS) return false;
    *e = (struct epochs){.base = get_u64(value.data)};
    for (size_t at = 8; at < value.size_bytes; at += 16)
        e->breaks[e->n_breaks++] =
            (struct epoch_break){get_u64(value.data + at), get_u64(value.data + at + 8)};
    return true;
}
