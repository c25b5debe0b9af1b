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
    TXNS_FLAGS = TOPICS_FLAGS | BLOCK_TXN,
    LAST_FLAGS = TXNS_FLAGS /* of LEVEL_LAST */
};

/* The three fields about sessions. */
#define FEW_SESSIONS  SESSION_MAX, REPLOG_MAX_INFLIGHT, false
#define MANY_SESSIONS SESSION_MAX_LARGE, 32, true

static const struct level levels[] = {
    [LEVEL_MEMBERS] = {"0.3.0", RISES_AT_ONCE, REPLOG_OP_SESSION, FIRST_FLAGS, FEW_SESSIONS,
                       "changes of the members", "the creation of the cluster"},
    [LEVEL_NAMES] = {"0.3.0", RISES_AT_ONCE, REPLOG_OP_REJECTED, FIRST_FLAGS, FEW_SESSIONS,
                     "consumers, conditions, and sessions with a name",
                     "the upgrade of the last member"},
    [LEVEL_PROOFS] = {"0.4.0", RISES_AT_ONCE, REPLOG_OP_REJECTED, FIRST_FLAGS, MANY_SESSIONS,
                      "more sessions, and checks of repeated appends",
                      "the upgrade of the last member"},
    [LEVEL_LOGS] = {"0.4.0", RISES_ON_DEMAND, REPLOG_OP_CARRY, LOGS_FLAGS, MANY_SESSIONS,
                    "named logs; old records of the default log can move into the store",
                    "the first named log"},
    [LEVEL_RUNS] = {"0.5.0", RISES_AFTER_PREVIOUS, REPLOG_OP_CARRY, LOGS_FLAGS, MANY_SESSIONS,
                    "records of named logs in files of their own", "level 4"},
    [LEVEL_WORK] = {"0.5.0", RISES_ON_DEMAND, REPLOG_OP_WORK, WORK_FLAGS, MANY_SESSIONS,
                    "shared consumers", "the first shared consumer"},
    [LEVEL_ARCHIVE] = {"0.5.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, WORK_FLAGS, MANY_SESSIONS,
                       "the archive", "enabling the archive"},
    [LEVEL_REWRITES] = {"0.6.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, WORK_FLAGS, MANY_SESSIONS,
                        "policies of jobs, and erasure within archived objects",
                        "the first policy of jobs, worker of 0.6 or later in a named log, or "
                        "erasure within an archived object"},
    [LEVEL_EXTRAS] = {"0.6.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, EXTRAS_FLAGS, MANY_SESSIONS,
                      "headers, event times, timers, and batches over several logs",
                      "the first use of any of these, the first dead-letter log, or the first "
                      "`log copy` of a truncated log"},
    [LEVEL_TOPICS] = {"0.6.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TOPICS_FLAGS, MANY_SESSIONS,
                      "topics and groups of the Kafka port",
                      "the first topic, write or group at the Kafka port or with `replog topic`"},
    [LEVEL_IMPORTS] = {"0.7.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TOPICS_FLAGS, MANY_SESSIONS,
                       "copies of compacted partitions",
                       "the first `log copy` of a partition whose compaction has begun"},
    [LEVEL_EXPIRIES] = {"0.7.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TOPICS_FLAGS, MANY_SESSIONS,
                        "keys show their expiry, and dead letters are counted and can run again",
                        "the first retry of dead letters. If pledged, also the first TTL or dead "
                        "letter"},
    [LEVEL_PACKS] = {"0.7.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TOPICS_FLAGS, MANY_SESSIONS,
                     "compressed batches stay compressed, and event times have an index",
                     "the first compressed log. If pledged, also the first write at the Kafka "
                     "port"},
    [LEVEL_EPOCHS] = {"0.7.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TOPICS_FLAGS, MANY_SESSIONS,
                      "leader epochs, settings of topics as given, and groups of KIP-848",
                      "the first group of KIP-848. If pledged, also any cause of level 10, or a "
                      "`log copy` of a topic"},
    [LEVEL_TXNS] = {"0.7.0", RISES_ON_DEMAND, REPLOG_OP_ARCHIVE, TXNS_FLAGS, MANY_SESSIONS,
                    "transactions of the Kafka port",
                    "the first transactional id, or copy of a partition with aborted records"},
    [LEVEL_0_8] =
        {"0.8.0", RISES_ON_DEMAND, (replog_op)LEVEL_LAST_OP, LAST_FLAGS, MANY_SESSIONS,
         "users and ACLs, compacted topics without a view, a change to `compact`, large records, and faster moves to the archive",
         "the first user or ACL, or such topic, change or record"},
#ifdef REPLOG_TEST_LEVEL
    [LEVEL_TEST] = {"99.0.0", RISES_AT_ONCE, (replog_op)LEVEL_TEST_OP, LAST_FLAGS, 8,
                    REPLOG_MAX_INFLIGHT, false, "test records", "the upgrade of the last member"},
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
    while (level_info(level)->trigger != RISES_AT_ONCE) level--;
    return level;
}

static bool has_trigger(uint32_t level, enum level_trigger trigger) {
    return level <= level_newest() && levels[level].trigger == trigger;
}

uint32_t level_next(uint32_t level, uint32_t demanded) {
    uint32_t next = level + 1;
    if (next <= demanded || has_trigger(next, RISES_AFTER_PREVIOUS)) return next;
    while (next <= level_newest() && !has_trigger(next, RISES_AT_ONCE)) next++;
    return next;
}

uint32_t level_shortcut(uint32_t next, uint32_t demanded) {
    if (has_trigger(next + 1, RISES_AFTER_PREVIOUS)) return next + 1;
    return has_trigger(next, RISES_ON_DEMAND) && demanded > next ? demanded : next;
}

bool level_has_same_blocks(const struct level *a, const struct level *b) {
    return a->last_op == b->last_op && a->block_flags == b->block_flags;
}

uint32_t level_to_copy(uint32_t level, bool packs, bool large) {
    while (level > 1 && level_has_same_blocks(level_info(level - 1), level_info(level))) level--;
    if (large && level < LEVEL_LARGE) return LEVEL_LARGE;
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
