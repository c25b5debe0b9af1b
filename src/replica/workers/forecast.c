#include "replica/workers/forecast.h"

#include <string.h>

enum { SAMPLE_MS = 60000, MIN_SAMPLES = 10 };

void forecast_note(struct forecast *f, uint64_t free_bytes, uint64_t now_ms) {
    if (f->n > 0 && now_ms - f->noted_ms < SAMPLE_MS) return;
    f->noted_ms = now_ms;
    if (f->n == FORECAST_SAMPLES)
        memmove(f->free_bytes, f->free_bytes + 1, --f->n * sizeof f->free_bytes[0]);
    f->free_bytes[f->n++] = free_bytes;
}

static uint64_t average(const uint64_t *values, unsigned n) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < n; i++) sum += values[i] / n;
    return sum;
}

/* Compares the two halves of the history. So the sawtooth of a log that is trimmed from time to
 * time is no trend. */
uint64_t forecast_minutes(const struct forecast *f, uint64_t reserve_bytes) {
    unsigned half = f->n / 2;
    if (f->n < MIN_SAMPLES) return UINT64_MAX;
    uint64_t before = average(f->free_bytes, half);
    uint64_t after = average(f->free_bytes + f->n - half, half);
    uint64_t left = f->free_bytes[f->n - 1];
    uint64_t per_minute = before > after ? (before - after) / (f->n - half) : 0;
    if (per_minute == 0) return UINT64_MAX;
    return left > reserve_bytes ? (left - reserve_bytes) / per_minute : 0;
}

bool forecast_warns(struct forecast *f, uint64_t minutes) {
    static const uint64_t limits[] = {1440, 240, 60, 10};
    unsigned n = 0;
    while (n < sizeof limits / sizeof limits[0] && minutes <= limits[n]) n++;
    if (minutes > 2 * limits[0]) f->n_warnings = 0;
    if (n <= f->n_warnings) return false;
    f->n_warnings = n;
    return true;
}
