/* top_view.h: the output of `replog top`, computed from two samples. Pure functions. */
#ifndef CLIENT_CLI_ADMIN_TOP_VIEW_H
#define CLIENT_CLI_ADMIN_TOP_VIEW_H

#include "base/bytes.h"
#include "replog/client.h"

struct top_sample {
    uint64_t mono_ms, time_us;
    replog_cluster_status status; /* if no member has replied, only the health is set */
};

/* Appends the health and the time, with which top_text begins. */
void top_heading(struct buffer *b, const struct top_sample *now, unsigned width);
/* Appends lines for people. Wraps text and omits table columns to fit into `width`. */
void top_text(struct buffer *b, const struct top_sample *before, const struct top_sample *now,
              unsigned width);
/* Writes members of an open JSON object. */
void top_json(struct buffer *b, const struct top_sample *before, const struct top_sample *now);

#endif
