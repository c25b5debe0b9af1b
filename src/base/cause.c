#include "base/cause.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const names[] = {
#define NAME(name, code, text) [code] = (text),
    REPLOG_CAUSE_TABLE(NAME)
#undef NAME
};
enum { N_NAMES = sizeof names / sizeof names[0] };

const char *replog_cause_name(replog_cause cause) {
    return names[(unsigned)cause < N_NAMES ? cause : REPLOG_CAUSE_NONE];
}

/* Returns the name in the trailer; empty if the cause is never sent. */
static const char *name_of(replog_cause code) {
    if (code == CAUSE_LEADER_LACKS) return "leader-lacks";
    return code == CAUSE_CLUSTER_REPLACED ? "cluster-replaced" : replog_cause_name(code);
}

bool cause_format(struct cause cause, char value[CAUSE_BYTES]) {
    int n = snprintf(value, CAUSE_BYTES, "%s", name_of(cause.code));
    if (cause.number) (void)snprintf(value + n, CAUSE_BYTES - (size_t)n, " %" PRIu64, cause.number);
    return n > 0;
}

struct cause cause_parse(const char *value) {
    size_t n = strcspn(value, " ");
    for (unsigned i = 1; n > 0 && i <= CAUSE_CLUSTER_REPLACED; i++) {
        const char *name = name_of((replog_cause)i);
        if (strlen(name) == n && memcmp(name, value, n) == 0)
            return (struct cause){(replog_cause)i, strtoull(value + n, NULL, 10)};
    }
    return CAUSE(NONE);
}
