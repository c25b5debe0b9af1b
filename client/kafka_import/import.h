/* import.h: the state of replog-import, which moves topics from Kafka with their offsets.
 *
 * A target partition always has a prefix of its source's committed records, and hidden records take
 * the other offsets. So its end is the place to continue, and an interruption needs no cleaning up.
 * Only the progress of the comparison is saved. The topic keeps its TOPICS_COPY_MARK, and has no
 * retention, until `finish` has proved it. Everything runs on one thread. */
#ifndef CLIENT_KAFKA_IMPORT_IMPORT_H
#define CLIENT_KAFKA_IMPORT_IMPORT_H

#include <librdkafka/rdkafka.h>

#include "client/cli/copy/copy_window.h"
#include "client/cli/topics/positions.h"
#include "client/cli/topics/topic.h"
#include "client/kafka_import/net/brokers.h"
#include "client/kafka_import/selection.h"
#include "replog/records.h"
#include "server/kafka/patterns/pattern.h"

#define IMPORT_LOG    TOPICS_IMPORT_SESSION /* has the saved state of each topic */
#define IMPORT_LAG_MS (INT64_MAX - 1) /* delays the compaction of compact,delete until `finish` */
#define IMPORT_AGAIN  "delete the topic with 'replog topic delete', and import it again"

/* The saved state of a partition in IMPORT_LOG. */
struct receipt {
    uint64_t log_id;
    /* The last record that was compared. Each comparison begins there, and so notices a source that
     * was truncated. It is 0 again once the topic has another id in Kafka. */
    uint64_t anchor;
    uint64_t reached_ms; /* the last time, since 1970, whose end of the source was copied */
    uint64_t needs_keys; /* 1: only the last records of all keys can prove a compacted partition */
    uint64_t end;        /* of the source, when this was saved */
};

/* One partition on its way. */
struct import_partition {
    struct import_topic *topic;
    int32_t index;
    uint64_t low, end, high; /* of the source: first offset, last stable offset, high watermark */
    int64_t leader, leader_epoch; /* in the source; the leader -1: none is known */
    uint64_t fetched_high;        /* the high watermark in the last fetch */
    uint64_t start, next; /* of the target: first offset, and end with the appends in flight */
    uint64_t unread;      /* the lowest offset that a group has yet to read; see unread.h */
    uint32_t max_value_bytes;
    bool has_appends; /* so the target takes no more kept records */
    bool is_stopped;  /* by a problem that was reported */
    struct receipt receipt;
    uint64_t compared;   /* the end of this process's last comparison; 0: there was none */
    bool has_tried_keys; /* this process has compared all keys, without a result */

    uint64_t from, to;           /* the offsets that source_read has left to read */
    uint64_t tally, last_record; /* for the present visitor */
};

enum topic_stage { STAGE_NEW, STAGE_BEGUN, STAGE_FINISHED, STAGE_REFUSED };
struct import_topic {
    char *name;
    enum topic_stage stage;
    struct kafka_uuid id; /* in Kafka; zeros before 2.8 */
    bool is_replaced; /* it is finished, and Kafka has since created another one with its name */
    struct import_partition *partitions;
    size_t n_partitions;
    struct settings settings; /* the values in effect; `own` has those that the topic overrides */
    uint64_t source_tombstone_ms; /* Kafka's delete.retention.ms, whatever --config gives */
    uint64_t mark_id;
    uint64_t saved_hash; /* of its state in IMPORT_LOG */
    struct positions positions;
};

/* One --config. */
struct override {
    struct slice topic; /* null: all topics */
    enum setting setting;
    struct setting_text value;
};

/* When the checks run: in `plan`, before `run` copies a topic, and twice in `finish`. */
enum moment { AT_PLAN, AT_RUN, BEFORE_COPY, BEFORE_RELEASE };

enum acl_choice { ACLS_NARROW, ACLS_ALL, ACLS_NONE };
struct import {
    /* The options */
    struct cli cli;
    const char *from, *servers;
    struct pattern *pattern;    /* NULL: all topics whose names do not begin with "__" */
    struct selection selection; /* of the pattern, or of ".*" */
    struct {
        struct override *items;
        size_t n, capacity;
    } overrides;
    struct {
        const char **items; /* the values of --without */
        size_t n, capacity;
    } omissions;
    enum acl_choice acls;
    uint64_t still_ms;
    bool explains; /* reports the settings that will differ, too */
    bool lists;    /* the present checks also report findings that are no refusals */

    struct brokers brokers;
    uint64_t source_id;                   /* the hash of Kafka's cluster id */
    struct kafka_metadata_reply metadata; /* of all topics; a NUL follows each name */
    struct broker_answer metadata_memory;
    uint64_t surveyed_ms; /* since 1970, before the partitions got their `end` */
    struct catalog catalog;
    uint64_t session;
    struct window window;

    struct import_topic *topics; /* in the order of their names */
    struct import_partition *partitions;
    size_t n_topics, n_partitions;
    size_t turn; /* the partition with which the next limited read begins */
    size_t n_problems;
    size_t n_new_acls;
    uint64_t n_copied, n_compared, copied_bytes; /* by this process */
};

static inline bool partition_is_open(const struct import_partition *p) {
    return p->topic->stage == STAGE_BEGUN && !p->is_stopped;
}
static inline bool partition_compacts(const struct import_partition *p) {
    return strstr(p->topic->settings.texts[SETTING_POLICY].text, "compact");
}
static inline struct log_name partition_log(const struct import_partition *p) {
    return topics_log_name(slice_of_text(p->topic->name), (uint64_t)p->index);
}
#define EACH_TOPIC(im, t)                                                                          \
    for (struct import_topic *t = (im)->topics; t < (im)->topics + (im)->n_topics; t++)
#define EACH_PARTITION(owner, p)                                                                   \
    for (struct import_partition *p = (owner)->partitions;                                         \
         p < (owner)->partitions + (owner)->n_partitions; p++)
/* Visits the `n` `items` of an array. */
#define EACH_ITEM(array, item)                                                                     \
    for (__typeof__(*(array).items) *item = (array).items;                                         \
         item && item < (array).items + (array).n; item++)

/* A name from Kafka as a string. It has \0 in the place of a NUL, and may be cut. */
struct import_name {
    char text[512];
};
struct import_name import_name_of(struct slice name);

/* Returns the selected topic with that name, or NULL. */
struct import_topic *import_find(const struct import *im, const char *name);
/* Returns true for the topics in which Kafka keeps its groups and transactions. */
bool import_is_internal(const char *name);
/* Returns false if a topic stays in Kafka, whether or not it matches the pattern. */
bool import_may_select(const struct import *im, const char *name);
bool import_selects(const struct import *im, const char *name);
/* Returns true if all topics are finished or refused. */
bool import_is_over(const struct import *im);
/* Returns true if --without has KIND:NAME, or just KIND if the name is NULL. For topics and groups,
 * it may also have a prefix of the name, followed by '*'. */
bool import_omits(const struct import *im, const char *kind, const char *name);
/* Frees the topics and their partitions. */
void import_forget(struct import *im);

/* Prints one finding, as a line or a JSON object. The kind "refused" counts as a problem. */
void import_say(struct import *im, const char *kind, const char *subject, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Refuses something that cannot move, and names the --without that accepts this. If that was given,
 * only reports it as omitted. */
void import_refuse(struct import *im, const char *kind, const char *name, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Reports a problem of a partition, and leaves that partition alone from then on. */
void import_stop(struct import *im, struct import_partition *p, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Returns CANCELLED after a signal. */
replog_status import_check_signal(replog_error *err);
/* Fails for an error code in Kafka's reply about `what`: with PERMISSION_DENIED, or else with
 * UNAVAILABLE. */
replog_status import_fail(int64_t code, const char *what, replog_error *err);
/* Returns a caller for requests to replog about `what`. The caller frees its arena. */
static inline struct kafka_caller import_caller(const struct import *im, const char *what) {
    return kafka_caller_of(&im->cli, "target", what);
}

/* The commands. In the functions of this program, `err` must not be NULL. */
typedef replog_status import_command(struct import *im, replog_error *err);
import_command plan_print, run_follow, run_finish;

#endif
