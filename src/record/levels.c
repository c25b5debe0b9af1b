#include "record/levels.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "base/error.h"
#include "record/block.h"

enum {
    FIRST_FLAGS = BLOCK_BATCH | BLOCK_KEYED | BLOCK_CONTROL,
    LOGS_FLAGS = FIRST_FLAGS | BLOCK_LOG,
    WORK_FLAGS = LOGS_FLAGS | BLOCK_JOB,
    EXTRAS_FLAGS = WORK_FLAGS | BLOCK_EXTRAS | BLOCK_PARTS | BLOCK_TTL,
    TOPICS_FLAGS = EXTRAS_FLAGS | BLOCK_PRODUCER,
    TXNS_FLAGS = TOPICS_FLAGS | BLOCK_TXN
};

static const struct level levels[] = {
    [LEVEL_MEMBERS] = {"0.3.0", REPLOG_OP_SESSION, FIRST_FLAGS, SESSION_MAX, REPLOG_MAX_INFLIGHT,
                       false, false, "changes of the members"},
    [LEVEL_NAMES] = {"0.3.0", REPLOG_OP_REJECTED, FIRST_FLAGS, SESSION_MAX, REPLOG_MAX_INFLIGHT,
                     false, false, "consumers, conditions, and sessions with a name"},
    [LEVEL_PROOFS] = {"0.4.0", REPLOG_OP_REJECTED, FIRST_FLAGS, SESSION_MAX_LARGE, 32, true, false,
                      "more sessions, and checks of repeated appends"},
    [LEVEL_LOGS] = {"0.4.0", REPLOG_OP_CARRY, LOGS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                    "named logs; old records of the default log can move into the store"},
    [LEVEL_RUNS] = {"0.5.0", REPLOG_OP_CARRY, LOGS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                    "records of named logs in files of their own"},
    [LEVEL_WORK] = {"0.5.0", REPLOG_OP_WORK, WORK_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                    "shared consumers"},
    [LEVEL_ARCHIVE] = {"0.5.0", REPLOG_OP_ARCHIVE, WORK_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                       "the archive"},
    [LEVEL_REWRITES] = {"0.6.0", REPLOG_OP_ARCHIVE, WORK_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                        "policies of jobs, and erasure within archived objects"},
    [LEVEL_EXTRAS] = {"0.6.0", REPLOG_OP_ARCHIVE, EXTRAS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                      "headers, event times, timers, and batches over several logs"},
    [LEVEL_TOPICS] = {"0.6.0", REPLOG_OP_ARCHIVE, TOPICS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                      "topics and groups of the Kafka port"},
    [LEVEL_IMPORTS] = {"0.7.0", REPLOG_OP_ARCHIVE, TOPICS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                       "copies of compacted partitions"},
    [LEVEL_EXPIRIES] = {"0.7.0", REPLOG_OP_ARCHIVE, TOPICS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                        "keys show their expiry, and dead letters are counted and can run again"},
    [LEVEL_PACKS] = {"0.7.0", REPLOG_OP_ARCHIVE, TOPICS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                     "compressed batches stay compressed, and event times have an index"},
    [LEVEL_EPOCHS] = {"0.7.0", REPLOG_OP_ARCHIVE, TOPICS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                      "leader epochs, settings of topics as given, and groups of KIP-848"},
    [LEVEL_TXNS] = {"0.7.0", REPLOG_OP_ARCHIVE, TXNS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                    "transactions of the Kafka port"},
    [LEVEL_0_8] = {"0.8.0", REPLOG_OP_ARCHIVE, TXNS_FLAGS, SESSION_MAX_LARGE, 32, true, true,
                   "the features of version 0.8"},
#ifdef REPLOG_TEST_LEVEL
    [LEVEL_TEST] = {"99.0.0", (replog_op)LEVEL_TEST_OP, TXNS_FLAGS, 8, REPLOG_MAX_INFLIGHT, false,
                    false, "test records"},
#endif
};

uint32_t level_newest(void) {
    return sizeof levels / sizeof levels[0] - 1;
}

const struct level *level_info(uint32_t level) {
    CHECK(level <= level_newest());
    return &levels[level ? level : LEVEL_MEMBERS];
}

uint32_t level_automatic(uint32_t level) {
    if (level > level_newest()) level = level_newest();
    while (level_info(level)->is_on_demand) level--;
    return level;
}

bool level_has_same_blocks(const struct level *a, const struct level *b) {
    return a->last_op == b->last_op && a->block_flags == b->block_flags;
}

uint32_t level_to_copy(uint32_t level, bool packs) {
    while (level > 1 && level_has_same_blocks(level_info(level - 1), level_info(level))) level--;
    return packs && level < LEVEL_PACKS ? LEVEL_PACKS : level;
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
