/* levels.h: the feature levels of a cluster. A level permits record types, messages and rules that
 * earlier versions do not know. It is in force once a CONFIG record has it (config.h), so that all
 * members change at the same seq. It never falls. A new cluster begins with the highest level that
 * all its members support.
 *
 * The leader raises the level by itself, when every member supports the next one
 * (core/cluster/upgrade.c). Before that, every member has stored the level in its manifest, so that
 * an older version refuses to start with the directory. A level that older clients or backups could
 * not follow waits for the first use of its feature, or for `replog upgrade`.
 *
 * To add a feature that earlier versions cannot read:
 *   1. Add a row to the table in levels.c, unless the last one is not released yet.
 *   2. Ask upgrade_has_level() before you write such a record or send such a message. A client's
 *      request passes upgrade_gate() instead.
 *   3. Let rules and limits that shape the store follow the CONFIG before the record (apply.c).
 *      Members would disagree if they followed the program's version.
 *
 * A build with REPLOG_TEST_LEVEL has one more level and record type. Tests run it next to the
 * normal one, as the next version. */
#ifndef RECORD_LEVELS_H
#define RECORD_LEVELS_H

#include "base/bytes.h"
#include "replog/limits.h"
#include "replog/status.h"

enum {
    LEVEL_MEMBERS = 1,  /* changes of the members. Every cluster has this level from the beginning.
                          Versions up to 0.2 have level 0: the leader refuses to change the members
                          while one of them is connected */
    LEVEL_NAMES = 2,    /* consumers, conditions, and sessions with a name */
    LEVEL_PROOFS = 3,   /* sessions keep a proof of the content of their appends. There are more
                          of them, and those in use are not evicted. The store keeps the seq
                          of the last seek of each consumer */
    LEVEL_LOGS = 4,     /* named logs. It is raised when the first one is created */
    LEVEL_RUNS = 5,     /* stores keep their blocks in runs (runs/runs.h). It follows LEVEL_LOGS */
    LEVEL_WORK = 6,     /* shared consumers; when the first one is created */
    LEVEL_ARCHIVE = 7,  /* the archive; when it is enabled */
    LEVEL_REWRITES = 8, /* objects in the archive lose their dropped blocks; at the first one */
    LEVEL_JOBS = 8,     /* also the policies of consumers, and the details of jobs; at the first
                           policy, or the first worker with a name in a named log */
    LEVEL_EXTRAS = 9,   /* extras of records, parts of blocks, timers, and a first offset; at the
                           first use of any */
    LEVEL_TOPICS = 10,  /* the settings of topics, producers and compaction; at the first write
                           through the Kafka port */
    LEVEL_IMPORTS = 11, /* LOG_IMPORT; at the first copy of a compacted log's kept records */
    LEVEL_PLEDGES = 11, /* the lowest pledge (pledges.h): older programs cannot read one */

    LEVEL_EXPIRIES = 12, /* the entry of a key has its expiry; if pledged, at the first TTL */
    LEVEL_LETTERS = 12,  /* also dead letters are counted, and can return; at the first return, or
                            if pledged, at the first letter */
    LEVEL_PACKS = 13,    /* a CONFIG may have `packs`; if pledged, at the first Produce. No level
                            implies that flag, so the backups of version 0.6 go on without it */
    LEVEL_EPOCHS = 14,   /* leader epochs, given settings, and groups of KIP-848; at the first such
                            group, or if pledged, at the first write through the Kafka port */
    LEVEL_TXNS = 15,     /* transactions; at the first transactional id, or the first PART_VOID */
    LEVEL_0_8 = 16,      /* all formats of version 0.8; never by a use that worked with 0.7 */
    LEVEL_LAST = LEVEL_0_8,
    LEVEL_TEST = LEVEL_LAST + 1 /* only with REPLOG_TEST_LEVEL */
};

enum { LEVEL_TEST_OP = REPLOG_OP_ARCHIVE + 1 }; /* the record type that LEVEL_TEST permits */

enum { SESSION_MAX = 1024, SESSION_MAX_LARGE = 32768 }; /* `max_sessions` below and at level 3 */

struct level {
    const char *since;         /* the first version of replog that supports it */
    replog_op last_op;         /* the highest record type that it permits */
    uint16_t block_flags;      /* that it permits (block.h). BLOCK_PACKED needs `packs` instead */
    size_t max_sessions;       /* sessions without a name that the store keeps */
    size_t mean_results;       /* it keeps up to max_sessions times this number of their results */
    bool spares_used_sessions; /* a leader refuses requests that would evict a session in use */
    bool is_on_demand;         /* it is not raised before its feature is used */
    const char *features;      /* what it permits, for `replog upgrade` */
};

/* Returns the highest level that this program supports. */
uint32_t level_newest(void);
/* Returns the highest level up to `level` that a cluster takes by itself. */
uint32_t level_automatic(uint32_t level);
/* Returns the description of a level: 0 and 1 mean the first one. `level` must not be above
 * level_newest(). */
const struct level *level_info(uint32_t level);

/* Returns true if two levels permit the same record types and block flags. */
bool level_has_same_blocks(const struct level *a, const struct level *b);
/* Returns the lowest level whose programs can check and copy the blocks of `level`: the first one
 * with the same blocks. `packs` is that of the CONFIG. */
uint32_t level_to_copy(uint32_t level, bool packs);

/* The form in files: the level (4), and the first version of replog that supports it, padded with
 * zeros (20). So an older version can report which one is necessary. */
enum { LEVEL_BYTES = 24 };
void level_encode(uint32_t level, struct buffer *out);
/* Returns FAILED_PRECONDITION if this program does not support the level in LEVEL_BYTES. `what`
 * names the file. */
replog_status level_check(const uint8_t *bytes, const char *what, replog_error *err);

#endif
