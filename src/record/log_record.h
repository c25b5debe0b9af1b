/* log_record.h: encodes and decodes the values of LOG and CARRY records. Their blocks have
 * BLOCK_LOG, with the name of the log that they concern. An empty name means the default log.
 *
 *   LOG    enum log_change (1), enum log_flag (1), then 8 bytes each: id, retain_ms, retain_bytes,
 *          seq, and the three numbers of a struct log_mark
 *          with LOG_OF_TOPIC: topic_mask (2), 8 bytes for each setting in it, and `given`
 *          with LOG_KEEP, for each entry: its last offset (8), size of the rest (4), and then
 *            for a removal: nothing
 *            for a single record: seq (8), time_us (8), and the record as in its block
 *            for a slab, only with config.packs: all ones (8), first_offset (8), latest_ms (8),
 *            codec (1), size of the rows (4), rows, batches (state/compaction/kept_slab.h)
 *          with LOG_IMPORT: from_offset (8), and single records as with LOG_KEEP
 *          with LOG_TRIM, optionally: from_offset (8), and the aborted transactions (8 each) that
 *          lose their last blocks if the log begins at that offset before the TRIM
 *          with LOG_SETTLE: blocks, as in the store
 *          with LOG_EXPIRE, for each key: the offset of its record (8), its size (4), the key
 *          with LOG_ACCESS, for each change: size of the key (4), key, size of the value (4), value
 *   CARRY  after_seq (8), upto_seq (8), data_seq (8), then unchanged blocks
 *
 * All integers are little-endian. */
#ifndef RECORD_LOG_RECORD_H
#define RECORD_LOG_RECORD_H

#include "record/block.h"

/* A place between two blocks of a log, described by all that the log has ever had before it.
 * The struct also describes the growth between two such places. */
struct log_mark {
    uint64_t data_seq; /* of the last PUT or DELETE; 0: there is none */
    uint64_t bytes;    /* of the blocks */
    uint64_t records;  /* number of PUT and DELETE records */
};
/* Returns the part that one block adds. */
static inline struct log_mark log_mark_of(const struct block_header *h) {
    return (struct log_mark){block_data_seq(h), h->length, block_data_count(h)};
}
/* Moves a mark over a part. */
static inline void log_mark_add(struct log_mark *mark, struct log_mark part) {
    if (part.data_seq) mark->data_seq = part.data_seq;
    mark->bytes += part.bytes;
    mark->records += part.records;
}

enum log_change {
    LOG_CREATE = 1,   /* its seq becomes the id, and mark.records the first offset */
    LOG_SET = 2,      /* changes the retention */
    LOG_DELETE = 3,   /* the log with `id` */
    LOG_TRUNCATE = 4, /* a user requests that the log be dropped up to `seq` */
    LOG_TRIM = 5,     /* by the leader: the log with `id` begins at `seq`, after `mark` */
    /* By the leader: changes the kept records of the log with `id`. mark.records is its new clean
     * offset, unless that is 0. */
    LOG_KEEP = 6,
    /* The compacted log with `id` gets the offsets from from_offset up to mark.records, as if it
     * had compacted them already. `kept` has their records, whose seqs are not used. */
    LOG_IMPORT = 7,
    /* By the leader: the view of the log with `id` moves from mark.data_seq to `seq`. `kept` has
     * the blocks in between, without the aborted ones. From LEVEL_POLICIES on, a record below the
     * seq mark.records deletes its key, and mark.bytes is 1 while the view is being built. */
    LOG_SETTLE = 8,
    /* Changes users and ACLs (state/tables/rights.h), and concerns no log. `kept` has the changes
     * in the order of their keys. It also confirms the anonymous changes up to `seq`. */
    LOG_ACCESS = 9,
    /* By the leader: raises the start offset of the log with `id` to mark.records, and deletes the
     * keys in `kept` from its view (state/compaction/kept_expiry.h). */
    LOG_EXPIRE = 10
};
enum log_flag {
    LOG_NO_KV = 1,      /* CREATE: keyed records stay out of the key-value view */
    LOG_SETS_MS = 2,    /* SET changes retain_ms */
    LOG_SETS_BYTES = 4, /* SET changes retain_bytes */
    /* CREATE and SET have settings of a topic. Such a SET concerns only the log with `id`, and also
     * requests that it be dropped up to `seq`. */
    LOG_OF_TOPIC = 8,
    /* Such a SET gives an existing log TOPIC_COMPACTS. Without LOG_NO_KV,
     * a log without a view gets one, which SETTLE records fill. */
    LOG_BEGINS_COMPACTION = 16,
    LOG_ANONYMOUS = 32, /* ACCESS: it has passed a member without TLS, and confirms nothing */
    /* A SET from LEVEL_POLICIES on: kept records outlast the new policy, and a new view lags only
     * until it is built. */
    LOG_POLICY_RULES = 64
};

/* The settings of a log as a partition of a topic (server/kafka). 0 is the default of each. */
enum topic_setting {
    /* In partition 0, the index of the last partition; it never falls. Any other partition has its
     * own index, unlike a plain log with such a name. Version 0.6 wrote 0 there. */
    TOPIC_LAST_PARTITION,
    TOPIC_START_OFFSET,    /* the records before it count as deleted. It never falls */
    TOPIC_POLICY,          /* enum topic_policy */
    TOPIC_APPEND_TIME,     /* 1: the producer's times are not kept */
    TOPIC_MAX_BATCH_BYTES, /* of a batch as it arrives, plus 1 */
    TOPIC_TOMBSTONE_MS,    /* compaction keeps a DELETE for this time, plus 1 */
    TOPIC_MIN_LAG_MS,      /* compaction keeps all records for this time, plus 1 */
    TOPIC_MAX_LAG_MS,      /* and for at most this time, plus 1 */
    TOPIC_COMPRESSION,     /* enum topic_compression; needs `packs` (config.h) */
    TOPIC_SETTINGS
};
enum { TOPIC_USUAL_TOMBSTONE_MS = 86400000 };
#define TOPIC_VIEW_SETTING "replog.kv.view"      /* false gives a compacted topic LOG_NO_KV */
#define TOPIC_TXNS_SETTING "replog.transactions" /* see settings_take_txns */
/* How the leader stores the batches of a log, also of one that is no partition. The last two are
 * stored as TOPIC_AS_SENT, and follow from the given settings (kafka/settings.h). */
enum topic_compression {
    TOPIC_AS_SENT,
    TOPIC_UNCOMPRESSED,
    TOPIC_LZ4,
    TOPIC_ZSTD,
    TOPIC_GZIP,
    TOPIC_SNAPPY
};
enum topic_policy {
    TOPIC_DELETES,
    TOPIC_COMPACTS, /* see state/compaction/compaction.h */
    /* As requested. It only deletes, and from LEVEL_POLICIES on becomes TOPIC_EXPIRES. */
    TOPIC_DOES_BOTH,
    TOPIC_HAS_GROUPS, /* it is no partition, but has Kafka's groups (kafka/groups/group_record.h) */
    TOPIC_EXPIRES,    /* it compacts, and its retention also drops kept records */
    TOPIC_HAS_COMPACTED /* it only deletes, but may have kept records from an earlier policy */
};
static inline bool topic_compacts(const uint64_t topic[TOPIC_SETTINGS]) {
    return topic[TOPIC_POLICY] == TOPIC_COMPACTS || topic[TOPIC_POLICY] == TOPIC_EXPIRES;
}
/* Returns true if kept records may precede the first block. */
static inline bool topic_has_kept(const uint64_t topic[TOPIC_SETTINGS]) {
    return topic_compacts(topic) || topic[TOPIC_POLICY] == TOPIC_HAS_COMPACTED;
}
/* Returns the policy that a request would name for such a log. */
static inline enum topic_policy topic_policy_of(const uint64_t topic[TOPIC_SETTINGS]) {
    if (topic[TOPIC_POLICY] == TOPIC_HAS_COMPACTED) return TOPIC_DELETES;
    return topic[TOPIC_POLICY] == TOPIC_EXPIRES ? TOPIC_DOES_BOTH
                                                : (enum topic_policy)topic[TOPIC_POLICY];
}
/* The *history* of a compacted log is its uncompacted end. With a minimum lag, its size is free. */
enum { TOPIC_HISTORY_MS = 3600000, TOPIC_HISTORY_BYTES = 128 << 20 };
static inline uint64_t topic_history_ms(uint64_t min_lag_ms, uint64_t max_lag_ms) {
    return max_u64(min_u64(TOPIC_HISTORY_MS, max_lag_ms), min_lag_ms);
}

/* Returns true for the settings of a log that only the server writes. */
static inline bool log_is_internal(const uint64_t topic[TOPIC_SETTINGS]) {
    return topic[TOPIC_POLICY] == TOPIC_HAS_GROUPS;
}

/* Fields that a change does not use are 0. */
struct log_record {
    enum log_change change;
    unsigned flags;
    uint64_t id, retain_ms, retain_bytes, seq;
    struct log_mark mark;
    unsigned topic_mask;        /* has the bit 1 << setting for each one that the record sets */
    bool marks_replaced;        /* only in a request of ExportKept */
    uint32_t max_message_bytes; /* only in a request of CreateLog or SetLog */
    uint64_t topic[TOPIC_SETTINGS];
    uint64_t from_offset;
    uint64_t n_forgotten; /* the number of transactions in a TRIM; set by the decoder */
    uint64_t term;        /* of its block, for log_table_apply; not encoded */
    struct slice kept;    /* points into the decoded value. The encoder's caller adds it */
    struct slice given;   /* likewise: changes of the given settings (given.h) */
};
enum { LOG_RECORD_BYTES = 58, LOG_RECORD_MAX_BYTES = LOG_RECORD_BYTES + 2 + 8 * TOPIC_SETTINGS };
static inline void log_record_set_topic(struct log_record *record, enum topic_setting setting,
                                        uint64_t value) {
    record->flags |= LOG_OF_TOPIC;
    record->topic_mask |= 1u << setting;
    record->topic[setting] = value;
}
/* Returns the size of the value. */
size_t log_record_encode(const struct log_record *record, uint8_t out[LOG_RECORD_MAX_BYTES]);
/* Decodes the first LOG_RECORD_BYTES of a value, without checks. */
struct log_record log_record_peek(const uint8_t *value);
/* Returns DATA_LOSS if the value is malformed. */
replog_status log_record_decode(struct slice value, struct log_record *record, replog_error *err);

enum { ACCESS_MAX_ENTRY_BYTES = 1024 }; /* of a key, and of a value */
/* Appends a change to the `kept` of an ACCESS. An empty value deletes the key. */
void access_change_encode(struct slice key, struct slice value, struct buffer *out);
/* Takes the next change from such a list. Returns false at its end. */
bool access_change_next(struct slice *changes, struct slice *key, struct slice *value);

/* A record of a compacted log that outlasts its block. */
struct kept_record {
    uint64_t offset, seq, time_us; /* time_us: of its block */
    struct slice bytes;            /* as in its block; empty: it is no longer kept */
    /* From LEVEL_KEPT_CODECS on, an IMPORT may have its producer's enum kafka_codec, for the slab
     * that takes the record. It is a further byte after the record, unless it is 0. */
    uint8_t codec;
};
enum { KEPT_HEAD_BYTES = 12, KEPT_LAST_CODEC = 4 };
void kept_record_encode(const struct kept_record *record, struct buffer *out);
/* Appends a key to the `kept` of an EXPIRE. */
void expired_key_encode(uint64_t offset, struct slice key, struct buffer *out);
/* Takes the next entry from the `kept` of a valid KEEP or EXPIRE, and sets *stored to its bytes
 * after the size. Returns false at the end. */
bool kept_record_next(struct slice *kept, uint64_t *offset, struct slice *stored);
/* Decodes a single record from these bytes, except for its offset. Returns false otherwise. */
bool kept_record_decode(struct slice stored, struct kept_record *record);
/* Does both for a list without removals. Returns false at its end, or at a malformed record. */
bool kept_record_take(struct slice *kept, struct kept_record *record);
/* Returns true if a record in such a list has a codec. */
bool kept_has_codecs(struct slice kept);
/* Returns the size of the largest value in such a list. */
size_t kept_largest_value(struct slice kept);
/* Returns true if the records of an IMPORT are valid, and ascend within its offsets. */
bool log_record_is_import(const struct log_record *record);

/* A single record, or a slab. A slab has all kept records of a range of offsets. Any offset of
 * that range may lack a record, also the last one, and the slab may be empty. */
struct kept_entry {
    uint64_t first_offset, last_offset;
    uint64_t keep_seq; /* of the KEEP that has stored it; not encoded */
    bool is_slab;
    struct kept_record single;
    int64_t latest_ms; /* of a slab's records */
    uint8_t codec;
    struct slice rows, batches;
};
void kept_entry_encode_slab(const struct kept_entry *slab, struct buffer *out);
/* Decodes the results of kept_record_next. Returns false for a removal or a malformed entry. Does
 * not check rows and batches. */
bool kept_entry_decode(uint64_t offset, struct slice stored, struct kept_entry *entry);
/* Takes the entries for one KEEP from a longer list: size_bytes, or a little more. The removals
 * after a slab that lie in its range stay with it, so that entries never overlap in the store. */
struct slice kept_entries_cut(struct slice *kept, size_t size_bytes);

/* All blocks of the default log after after_seq, up to upto_seq. There may be none. If the last
 * CARRY has ended before after_seq, the records up to there were dropped. */
struct carry_record {
    uint64_t after_seq, upto_seq;
    uint64_t data_seq;    /* of the default log's last PUT or DELETE up to after_seq */
    struct slice blocks;  /* points into the decoded value */
    struct log_mark part; /* that the blocks add; set by the decoder */
};
enum { CARRY_HEADER_BYTES = 24 };
/* Writes the bytes that precede the blocks. */
void carry_record_encode(const struct carry_record *record, uint8_t out[CARRY_HEADER_BYTES]);
/* Decodes a value that is known to be valid, except for `part`. */
void carry_record_peek(struct slice value, struct carry_record *record);
/* Returns DATA_LOSS if the value is malformed, or has a block that is invalid, out of order or of
 * another log. */
replog_status carry_record_decode(struct slice value, struct carry_record *record,
                                  replog_error *err);

#endif
