#include "record/levels.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/error.h"

static const struct level levels[] = {
    {"0.3.0", REPLOG_OP_SESSION, SESSION_MAX, REPLOG_MAX_INFLIGHT, false,
     false}, /* LEVEL_MEMBERS */
    {"0.3.0", REPLOG_OP_REJECTED, SESSION_MAX, REPLOG_MAX_INFLIGHT, false, false}, /* LEVEL_NAMES */
    {"0.4.0", REPLOG_OP_REJECTED, SESSION_MAX_LARGE, 32, true, false}, /* LEVEL_PROOFS */
    {"0.4.0", REPLOG_OP_CARRY, SESSION_MAX_LARGE, 32, true, true},     /* LEVEL_LOGS */
    {"0.5.0", REPLOG_OP_CARRY, SESSION_MAX_LARGE, 32, true, true},     /* LEVEL_RUNS */
    {"0.5.0", REPLOG_OP_WORK, SESSION_MAX_LARGE, 32, true, true},      /* LEVEL_WORK */
    {"0.5.0", REPLOG_OP_ARCHIVE, SESSION_MAX_LARGE, 32, true, true},   /* LEVEL_ARCHIVE */
#ifdef REPLOG_TEST_LEVEL
    {"99.0.0", (replog_op)LEVEL_TEST_OP, 8, REPLOG_MAX_INFLIGHT, false, false},
#endif
};

uint32_t level_newest(void) {
    return sizeof levels / sizeof levels[0];
}

const struct level *level_info(uint32_t level) {
    CHECK(level <= level_newest());
    return &levels[level ? level - 1 : 0];
}

uint32_t level_automatic(uint32_t level) {
    if (level > level_newest()) level = level_newest();
    while (level_info(level)->is_on_demand) level--;
    return level;
}

uint32_t level_to_copy(uint32_t level) {
    while (level > 1 && level_info(level - 1)->last_op == level_info(level)->last_op) level--;
    return level;
}

void level_encode(uint32_t level, struct buffer *out) {
    char since[LEVEL_BYTES - 4 + 1] = "";
    (void)snprintf(since, sizeof since, "%s", level_info(level)->since);
    buffer_u32(out, level);
    buffer_append(out, since, sizeof since - 1);
}

replog_status level_check(const uint8_t *bytes, const char *what, replog_error *err) {
    uint32_t level = get_u32(bytes), newest = level_newest();
    if (level <= newest) return REPLOG_OK;
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "%s has feature level %" PRIu32 ", and this program supports levels up to "
                     "%" PRIu32 ": use replog %.*s or later",
                     what, level, newest, LEVEL_BYTES - 4, (const char *)bytes + 4);
}
