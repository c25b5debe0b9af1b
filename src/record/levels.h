/* levels.h: the feature levels of a cluster. A level permits record types, messages and rules that
 * earlier versions do not know. It is in force once a CONFIG record has it (config.h), so that all
 * members change at the same seq. It never falls. A new cluster begins with the highest level that
 * all its members support.
 *
 * The leader raises the level when every member supports it (core/cluster/upgrade.c), and when the
 * trigger in its row of levels.c permits that. Before the rise, every member has stored the level
 * in its manifest, so that an older version refuses to start with the directory.
 *
 * Each release adds at most one level, which all its features share. Versions up to 0.7 added
 * several. A released level never changes.
 *
 * To add a feature that earlier versions cannot read:
 *   1. If LEVEL_LAST is released, add a level, and its row in levels.c. Only the last row may use
 *      LEVEL_LAST_OP and LAST_FLAGS, so replace them in the previous row.
 *   2. Give that level a further name for the feature, as LEVEL_JOBS is one for LEVEL_REWRITES.
 *      Add the feature and its first use to the texts of the row. A new record type goes into
 *      LEVEL_LAST_OP, and a new flag of blocks into LAST_FLAGS.
 *   3. Run test_record_levels, and copy the row that it prints into docs/operate/upgrades.md.
 *   4. Ask upgrade_has_level() before you write such a record or send such a message. A client's
 *      request passes upgrade_gate() instead, which raises the level. A request that worked with
 *      the previous release may only call upgrade_invite(), so that the cluster can still go back.
 *   5. Let rules and limits that shape the store follow the CONFIG before the record (apply.c).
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
    LEVEL_LOGS = 4,     /* named logs */
    LEVEL_RUNS = 5,     /* stores keep their blocks in runs (runs/runs.h) */
    LEVEL_WORK = 6,     /* shared consumers */
    LEVEL_ARCHIVE = 7,  /* the archive */
    LEVEL_REWRITES = 8, /* objects in the archive lose their dropped blocks */
    LEVEL_JOBS = 8,     /* also the policies of consumers, and the details of jobs */
    LEVEL_EXTRAS = 9,   /* extras of records, parts of blocks, timers, and a first offset */
    LEVEL_TOPICS = 10,  /* the settings of topics, producers and compaction */
    LEVEL_IMPORTS = 11, /* LOG_IMPORT */
    LEVEL_PLEDGES = 11, /* the lowest pledge (pledges.h): older programs cannot read one */

    LEVEL_EXPIRIES = 12, /* the entry of a key has its expiry */
    LEVEL_LETTERS = 12,  /* also dead letters are counted, and can return */
    LEVEL_PACKS = 13,    /* a CONFIG may have `packs`. No level implies that flag, so the backups of
                         version 0.6 go on without it */
    LEVEL_EPOCHS = 14,   /* leader epochs, given settings, and groups of KIP-848 */
    LEVEL_TXNS = 15,     /* transactions, and PART_VOID */
    LEVEL_0_8 = 16,      /* all formats of version 0.8 */
    LEVEL_NO_VIEW = 16,  /* compacted logs with no_kv */
    LEVEL_PLANS = 16,    /* several PLANs of the archive are open at once */
    LEVEL_NEW_POLICY = 16, /* LOG_BEGINS_COMPACTION */
    LEVEL_LARGE = 16,      /* a CONFIG may have `large`, which no level implies either */
    LEVEL_ACCESS = 16,     /* LOG_ACCESS */
    LEVEL_LAST = LEVEL_0_8,
    LEVEL_TEST = LEVEL_LAST + 1 /* only with REPLOG_TEST_LEVEL */
};

enum {
    LEVEL_LAST_OP = REPLOG_OP_ARCHIVE, /* the highest record type that LEVEL_LAST permits */
    LEVEL_TEST_OP = LEVEL_LAST_OP + 1  /* the record type that LEVEL_TEST permits */
};

enum { SESSION_MAX = 1024, SESSION_MAX_LARGE = 32768 }; /* `max_sessions` below and at level 3 */

/* When the leader raises the cluster to a level that all members support. */
enum level_trigger {
    RISES_AT_ONCE,       /* also past lower levels that were never used */
    RISES_ON_DEMAND,     /* when a request needs it, or a higher level that is on demand */
    RISES_AFTER_PREVIOUS /* together with the previous level, or as soon after it as possible */
};

struct level {
    const char *since; /* the first version of replog that supports it */
    enum level_trigger trigger;
    replog_op last_op; /* the highest record type that it permits */
    /* The flags that it permits (block.h), except for those that need a flag of the CONFIG. */
    uint16_t block_flags;
    size_t max_sessions;       /* sessions without a name that the store keeps */
    size_t mean_results;       /* it keeps up to max_sessions times this number of their results */
    bool spares_used_sessions; /* a leader refuses requests that would evict a session in use */
    const char *features;      /* what it permits, for `replog upgrade` */
    const char *causes;        /* the trigger in words, for docs/operate/upgrades.md */
};

/* Returns the highest level that this program supports. */
uint32_t level_newest(void);
/* Returns the highest level up to `level` that a cluster takes by itself. */
uint32_t level_automatic(uint32_t level);
/* Returns the level that a cluster takes after `level`, while requests wait for `demanded` or 0.
 * The result is above level_newest() if there is no such level. */
uint32_t level_next(uint32_t level, uint32_t demanded);
/* Returns the level that a cluster takes instead of `next` if all members support it, or `next`.
 * This saves the rises between the two. */
uint32_t level_shortcut(uint32_t next, uint32_t demanded);
/* Returns the description of a level: 0 and 1 mean the first one. `level` must not be above
 * level_newest(). */
const struct level *level_info(uint32_t level);

/* Returns true if two levels permit the same record types and block flags. */
bool level_has_same_blocks(const struct level *a, const struct level *b);
/* Returns the lowest level whose programs can check and copy the blocks of `level`: the first one
 * with the same blocks. `packs` and `large` are those of the CONFIG. */
uint32_t level_to_copy(uint32_t level, bool packs, bool large);

/* The form in files: the level (4), and the first version of replog that supports it, padded with
 * zeros (20). So an older version can report which one is necessary. */
enum { LEVEL_BYTES = 24 };
void level_encode(uint32_t level, struct buffer *out);
/* Returns FAILED_PRECONDITION if this program does not support the level in LEVEL_BYTES. `what`
 * names the file. */
replog_status level_check(const uint8_t *bytes, const char *what, replog_error *err);

#endif
