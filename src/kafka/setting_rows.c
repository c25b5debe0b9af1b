/* A default states what replog does. A setting that only tunes Kafka's files has Kafka's
 * default. */
#include "kafka/setting_rows.h"

#define NEVER         "9223372036854775807"
#define NO_OLD_FORMAT "replog serves no client for Kafka before 0.11"
#define NO_THROTTLE   "replog does not throttle the replication of a topic"
#define ONLY_CLEAN    "a leader always needs a majority"

_Static_assert(REPLOG_MAX_BATCH_BYTES == 3145728 && TOPIC_USUAL_TOMBSTONE_MS == 86400000 &&
                   REPLOG_MAX_KEY_BYTES + REPLOG_MAX_LARGE_VALUE_BYTES + REPLOG_MAX_HEADERS_BYTES ==
                       10616832,
               "the defaults below");

const struct setting_row setting_rows[SETTINGS] = {
    {"cleanup.policy", "log.cleanup.policy", "delete", .type = AS_LIST},
    {"retention.ms", "log.retention.ms", "604800000", AS_LONG, .lowest = -1},
    {"retention.bytes", "log.retention.bytes", "-1", AS_LONG, .lowest = -1},
    {"message.timestamp.type", "log.message.timestamp.type", "CreateTime", .type = AS_STRING},
    {"max.message.bytes", "message.max.bytes", "3145728", AS_INT, .stored = TOPIC_MAX_BATCH_BYTES},
    {"delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000", AS_LONG,
     .stored = TOPIC_TOMBSTONE_MS},
    {"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0", AS_LONG,
     .stored = TOPIC_MIN_LAG_MS},
    {"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", NEVER, AS_LONG,
     .stored = TOPIC_MAX_LAG_MS, .lowest = 1},
    {"compression.type", "compression.type", "producer", .type = AS_STRING},
    {"min.insync.replicas", "min.insync.replicas", "1", AS_INT, .lowest = 1},
    {"remote.storage.enable", NULL, "false", .type = AS_BOOLEAN},
    {"compression.gzip.level", "compression.gzip.level", "-1", AS_INT, .lowest = -1},
    {"compression.lz4.level", "compression.lz4.level", "9", .type = AS_INT},
    {"compression.zstd.level", "compression.zstd.level", "3", AS_INT, .lowest = -131072},
    {"errors.deadletterqueue.group.enable", NULL, "false", .type = AS_BOOLEAN},
    {"file.delete.delay.ms", "log.segment.delete.delay.ms", "60000", .type = AS_LONG},
    {"flush.messages", "log.flush.interval.messages", "1", .type = AS_LONG},
    {"flush.ms", "log.flush.interval.ms", "0", .type = AS_LONG},
    {"follower.replication.throttled.replicas", NULL, "", AS_LIST, .caveat = NO_THROTTLE},
    {"index.interval.bytes", "log.index.interval.bytes", "4096", .type = AS_INT},
    {"leader.replication.throttled.replicas", NULL, "", AS_LIST, .caveat = NO_THROTTLE},
    {"local.retention.bytes", "log.local.retention.bytes", "-2", AS_LONG, .lowest = -2},
    {"local.retention.ms", "log.local.retention.ms", "-2", AS_LONG, .lowest = -2},
    {"max.decompressed.message.bytes", "max.decompressed.message.bytes", "10616832", AS_INT,
     .lowest = 1},
    {"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", "3600000",
     .type = AS_LONG},
    {"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", NEVER,
     .type = AS_LONG},
    {"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5", .type = AS_DOUBLE},
    {"preallocate", "log.preallocate", "false", .type = AS_BOOLEAN},
    {"remote.copy.lag.bytes", "log.remote.copy.lag.bytes", "-1", AS_LONG, .lowest = -1},
    {"remote.copy.lag.ms", "log.remote.copy.lag.ms", "0", AS_LONG, .lowest = -1},
    {"remote.log.copy.disable", NULL, "false", .type = AS_BOOLEAN},
    {"remote.log.delete.on.disable", NULL, "false", .type = AS_BOOLEAN},
    {"segment.bytes", "log.segment.bytes", "1073741824", .type = AS_INT},
    {"segment.index.bytes", "log.index.size.max.bytes", "10485760", .type = AS_INT},
    {"segment.jitter.ms", "log.roll.jitter.ms", "0", .type = AS_LONG},
    {"segment.ms", "log.roll.ms", "604800000", .type = AS_LONG},
    {"unclean.leader.election.enable", "unclean.leader.election.enable", "false", AS_BOOLEAN,
     .caveat = ONLY_CLEAN},
    {"message.downconversion.enable", NULL, "false", AS_BOOLEAN, .caveat = NO_OLD_FORMAT},
    {"message.format.version", NULL, "3.0-IV1", .type = AS_STRING},
    {"message.timestamp.difference.max.ms", NULL, NEVER, .type = AS_LONG},
    {TOPIC_VIEW_SETTING, NULL, "true", .type = AS_BOOLEAN},
    {TOPIC_TXNS_SETTING, NULL, "true", .type = AS_BOOLEAN},
};

enum quantity_unit setting_unit(enum setting i) {
    const char *end = i < SETTINGS ? strrchr(setting_rows[i].name, '.') : NULL;
    if (end && strcmp(end, ".ms") == 0) return UNIT_MS;
    return end && strcmp(end, ".bytes") == 0 ? UNIT_BYTES : UNIT_NONE;
}
