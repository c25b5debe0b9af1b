/* assignment.h: reads the assignments in a group of consumers. The group's leader has written them,
 * so they may have any bytes. */
#ifndef KAFKA_GROUPS_ASSIGNMENT_H
#define KAFKA_GROUPS_ASSIGNMENT_H

#include "kafka/groups/group_record.h"

struct assigned_partition {
    struct slice topic; /* points into an assignment */
    uint64_t index;
    uint32_t member, client_at; /* for the caller, who may note the owner here */
};

/* The partitions of several assignments. Begins as zeros; the owner frees `items`. */
struct assignments {
    struct assigned_partition *items;
    size_t n, capacity;
    bool failed; /* out of memory */
};
/* Adds the partitions of one assignment, except those that no topic can have. Returns false, and
 * adds none, if the assignment is malformed. */
bool assignments_add(struct assignments *all, struct slice assignment);
/* Sorts the partitions, and removes repeated ones. */
void assignments_sort(struct assignments *all);
/* Returns a partition of a sorted list, or NULL. */
const struct assigned_partition *assignments_find(const struct assignments *all,
                                                  struct assigned_partition wanted);

/* Appends the classic form of a member's partitions with that role, or of its topics. */
void assignment_encode(const struct kafka_stored_consumer *member, enum partition_role role,
                       struct buffer *out);
void subscription_encode(const struct kafka_stored_consumer *member, struct buffer *out);

/* Decodes a classic_subscription or a classic_assignment, like kafka_decode. */
bool classic_decode(const struct kafka_type *type, struct slice bytes, struct kafka_arena *arena,
                    void *message);
/* Sorts the topics. Returns them as `names` of a stored_consumer, without the invalid ones. */
struct slice subscription_names(struct kafka_name *topics, size_t n, struct kafka_arena *arena);
/* Returns false if an assignor, such as that of Streams, may need data in each assignment. */
bool classic_is_usual_assignor(struct slice protocol);

struct topic_filter {
    bool (*keeps)(const void *user, struct slice topic);
    const void *user;
};
/* Appends a subscription or an assignment with only the topics that the filter keeps, and without
 * the data of its assignor. A malformed one ends early. Returns true if it has left out a topic. */
bool assignment_filter(struct slice bytes, bool is_subscription, struct topic_filter filter,
                       struct buffer *out);

#endif
