/* lookup.h: finds a topic and the partition of a key, for the commands that move records. */
#ifndef CLIENT_CLI_TOPICS_LOOKUP_H
#define CLIENT_CLI_TOPICS_LOOKUP_H

#include "client/cli/common/cli.h"
#include "client/lib/logs.h"
#include "record/topic_names.h"

#define ALL_PARTITIONS UINT64_MAX

/* Set the first two fields, and leave the rest zero. */
struct lookup {
    const char *name;
    uint64_t partition;      /* of --partition, or ALL_PARTITIONS */
    struct listed_log first; /* partition 0 */
    uint64_t n_partitions;
};

/* Takes the next argument as the name, which at most max_further ones may follow. Returns false
 * after an error message. */
bool lookup_take_name(struct lookup *t, int argc, char **argv, int max_further);
/* Takes the value of --partition, likewise. */
bool lookup_take_partition(struct lookup *t, const char *text);
/* Finds the topic, or renews its state. Fails if it lacks t->partition, is an unfinished copy, or
 * was deleted since the last call. */
replog_status lookup_topic(replog_client *client, struct lookup *t, replog_error *err);
/* Returns the id of a topic's TOPICS_COPY_MARK in *id; 0: it has none. */
replog_status lookup_mark(replog_client *client, const char *topic, uint64_t *id,
                          replog_error *err);
/* Creates that mark, and returns its id. ALREADY_EXISTS: a plain log has its name. */
replog_status lookup_set_mark(replog_client *client, const char *topic, uint64_t *id,
                              replog_error *err);

static inline struct log_name lookup_log(const char *topic, uint64_t index) {
    return topics_log_name(slice_of_text(topic), index);
}
static inline bool lookup_includes(const struct lookup *t, uint64_t index) {
    return t->partition == ALL_PARTITIONS || t->partition == index;
}

#endif
