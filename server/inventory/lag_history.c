#include "server/inventory/lag_history.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/json.h"
#include "server/inventory/inventory.h"

struct lag_series {
    uint64_t id; /* must be the first field */
    uint64_t first_sample;
    float *lags; /* like times_ms; NULL: all are 0 */
};

static struct lag_series *find(const struct lag_history *h, uint64_t id) {
    return h->n ? bsearch(&id, h->series, h->n, sizeof *h->series, array_compare_u64) : NULL;
}

void lag_history_add(struct lag_history *h, const void *rows, size_t n, size_t row_bytes,
                     uint64_t now_ms) {
    size_t at = h->n_samples % LAG_HISTORY_STEPS;
    if (h->n && now_ms < h->times_ms[(h->n_samples - 1) % LAG_HISTORY_STEPS] + LAG_HISTORY_STEP_MS)
        return;
    struct lag_series *fresh = n ? calloc(n, sizeof *fresh) : NULL;
    if (n && !fresh) return;
    for (size_t i = 0; i < n; i++) {
        const struct inventory_row *row = (const void *)((const char *)rows + i * row_bytes);
        struct lag_series *old = find(h, row->id), *s = &fresh[i];
        *s = old ? *old : (struct lag_series){row->id, h->n_samples, NULL};
        if (old) old->lags = NULL;
        if (row->lag && !s->lags && !(s->lags = calloc(LAG_HISTORY_STEPS, sizeof *s->lags)))
            s->first_sample = h->n_samples + 1;
        if (s->lags) s->lags[at] = (float)row->lag;
    }
    if (n) qsort(fresh, n, sizeof *fresh, array_compare_u64);
    for (size_t i = 0; i < h->n; i++) free(h->series[i].lags);
    free(h->series);
    h->series = fresh;
    h->n = n;
    h->times_ms[at] = now_ms;
    h->n_samples++;
}

void lag_history_json(const struct lag_history *h, uint64_t id, uint64_t now_ms, const char *name,
                      struct buffer *out) {
    const struct lag_series *s = find(h, id);
    uint64_t first =
        h->n_samples - min_u64(s ? h->n_samples - s->first_sample : 0, LAG_HISTORY_STEPS);
    json_open_array(out, name);
    for (uint64_t i = first; s && i < h->n_samples; i++) {
        size_t at = i % LAG_HISTORY_STEPS;
        json_open_array(out, NULL);
        json_number_member(out, NULL, now_ms - h->times_ms[at]);
        json_member(out, NULL);
        buffer_printf(out, "%.0f", s->lags ? (double)s->lags[at] : 0.0);
        json_close_array(out);
    }
    json_close_array(out);
}
