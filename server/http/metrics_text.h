/* metrics_text.h: the text format of Prometheus, for the files metrics*.c. Names lack "replog_". */
#ifndef SERVER_HTTP_METRICS_TEXT_H
#define SERVER_HTTP_METRICS_TEXT_H

#include <inttypes.h>

#include "base/bytes.h"

/* A count of records begins at the log's first offset. Above this, a double would hide its rate. */
#define COUNTER_WRAP (UINT64_C(1) << 53)

static inline void head(struct buffer *out, const char *name, const char *type, const char *help) {
    buffer_printf(out, "# HELP replog_%s %s\n# TYPE replog_%s %s\n", name, help, name, type);
}

static inline void gauge(struct buffer *out, const char *name, const char *help, uint64_t value) {
    head(out, name, "gauge", help);
    buffer_printf(out, "replog_%s %" PRIu64 "\n", name, value);
}

#endif
