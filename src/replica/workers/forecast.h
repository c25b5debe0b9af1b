/* forecast.h: predicts when a disk will be full, from the free space in the last hour. Not
 * thread-safe. A zero-initialised forecast is empty. */
#ifndef REPLICA_WORKERS_FORECAST_H
#define REPLICA_WORKERS_FORECAST_H

#include <stdbool.h>
#include <stdint.h>

enum { FORECAST_SAMPLES = 60 };

struct forecast {
    unsigned n;
    uint64_t free_bytes[FORECAST_SAMPLES]; /* one a minute, oldest first */
    uint64_t noted_ms;
    unsigned n_warnings; /* of forecast_warns, since there was enough time */
};

/* Notes the free space. Ignores calls within a minute of the last one. */
void forecast_note(struct forecast *f, uint64_t free_bytes, uint64_t now_ms);
/* Returns the time in minutes until only reserve_bytes are free, if the trend continues. Returns
 * UINT64_MAX if the space does not shrink, or if the history is shorter than ten minutes. */
uint64_t forecast_minutes(const struct forecast *f, uint64_t reserve_bytes);
/* Returns true if somebody should be warned now: when a day is left, then four hours, one hour, and
 * ten minutes. */
bool forecast_warns(struct forecast *f, uint64_t minutes);

#endif
