/* members.h: the common parts of the requests of members. */
#ifndef SERVER_KAFKA_GROUPS_MEMBERS_H
#define SERVER_KAFKA_GROUPS_MEMBERS_H

#include "server/kafka/groups/tables.h"

/* Returns the client's address as Kafka's tools show it. */
struct slice members_host(struct request *r);
/* Returns true if the table has room for the contents of the request. */
bool members_have_room(const struct request *r, const struct group_table *t);
/* Returns a copy of the partitions for which a member of KIP-848 has that role. */
struct kafka_described_assignment members_partitions(struct request *r,
                                                     const struct kafka_stored_consumer *m,
                                                     enum partition_role role);

/* Sets *names to the subscription_names of the topics, if the client may know them all. */
enum kafka_error members_take_names(struct request *r, struct kafka_name *topics, size_t n,
                                    struct slice *names);
/* Returns a copy of the buffer, and frees the buffer. */
struct slice members_take_bytes(struct request *r, struct buffer *b);

#define MEMBERS_CANNOT_MIX(protocol)                                                               \
    "the group has members with group.protocol=" protocol ", and version 0.8 cannot read a group " \
    "with both kinds: run 'replog upgrade', or stop them all first"

/* ---- Classic groups */

/* Both log the reason for an error, and return the error. */
enum kafka_error members_explain(struct request *r, enum kafka_error error);
enum kafka_error members_refuse_as_full(struct request *r);
/* Clients do not expect COORDINATOR_LOADING from SyncGroup and Heartbeat, and some give up. */
static inline enum kafka_error members_without_loading(enum kafka_error error) {
    return error == KAFKA_COORDINATOR_LOADING ? KAFKA_COORDINATOR_NOT_AVAILABLE : error;
}

/* The member for which a request waits. The next functions need it in r->state. */
struct waiting {
    struct slice group, id, instance;
    bool has_resumed; /* a static member has got its old assignment back */
};
enum kafka_error members_find(const struct request *r, struct group_table *t,
                              struct named_group **g, struct group_member **m);
enum step members_wait(struct request *r);
/* Checks the rights of a request that has waited. If they were revoked, removes its member. */
enum kafka_error members_review_rights(struct request *r, struct group_table *t);
/* Serves as `leave` of a handler. */
void members_abandon(struct request *r, struct tables *all);

/* ---- Members from before a restore or a recovery
 *
 * Clients drop their positions when Heartbeat reports UNKNOWN_MEMBER_ID. If JoinGroup reports that
 * error, several clients keep their positions for the partitions that they get again. So such a
 * JoinGroup succeeds with INTERIM_ID, which belongs to no group, and gets an empty assignment. All
 * further requests with that id fail, and the client joins as a new member. */

#define INTERIM_ID "restored"

#endif
