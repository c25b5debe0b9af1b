/* sim_kafka.h: the client that speaks Kafka's protocol. Its topics are named logs that other
 * clients use, too. sim_kafka.c reads and manages them, sim_kafka_produce.c writes,
 * sim_kafka_session.c has fetch sessions, and sim_kafka_groups.c has the members of groups. */
#ifndef SIM_KAFKA_H
#define SIM_KAFKA_H

#include "sim_kafka_call.h"

/* Runs the main thread of that client. `arg` is its struct sim_client. */
void sim_kafka_main(void *arg);

/* ---- For sim_kafka*.c */

/* The logs whose names are valid for topics. The first one is never deleted. */
enum { SIM_LASTING_TOPIC = 1, SIM_OTHER_TOPIC = 3 };
#define SIM_ADMIN       "admin\n"
#define SIM_MIXED_GROUP "mixed"

unsigned sim_kafka_draw_topic(struct sim_tenant *t);
/* Returns an offset. Most are at or near the end, where the store lags. */
int64_t sim_kafka_draw_offset(struct sim_tenant *t, unsigned log);
/* Connects to the leader that Metadata names, unless the connection is open. */
bool sim_kafka_find_leader(struct sim_kafka *k);

/* Draws a batch of n records. */
struct sim_append sim_kafka_plan(struct sim_tenant *t, unsigned log, uint32_t n);
/* Encodes that batch for a producer. The caller frees the result. */
struct buffer sim_kafka_encode(struct sim *sim, uint32_t append, int64_t id, int64_t epoch,
                               uint32_t sequence);
/* Returns the offset after fetched batches, or `offset` if there are none. */
int64_t sim_kafka_offset_after(struct slice batches, int64_t offset);

/* Runs one producer, until it gives up or the run ends. */
void sim_kafka_produce(struct sim_tenant *t);
/* Sends one batch without a producer id. Returns its error; TIMED_OUT without a reply. */
enum kafka_error sim_kafka_produce_one(struct sim_kafka *k, unsigned log);

/* Runs one consumer with a fetch session and a rack, for some time. */
void sim_kafka_follow(struct sim_tenant *t);
/* Checks that a batch wakes an idle partition of such a consumer. */
void sim_kafka_verify_session(struct sim_tenant *t);
/* Fetches once with the rack of a member, if the leader misses that member. */
void sim_kafka_seek_absent(struct sim_tenant *t);

/* Runs a consumer that validates its position by leader epochs (sim_kafka_epochs.c). */
void sim_kafka_validate(struct sim_tenant *t);
/* Starts the threads that change and describe settings (sim_kafka_settings.c). */
void sim_kafka_start_administrators(struct sim_client *c);

/* Starts the threads that manage users and ACLs, and log in (sim_kafka_users.c). */
void sim_kafka_start_users(struct sim_client *c);

/* Runs one member of a group, until it leaves or falls silent. */
void sim_kafka_consume(struct sim_tenant *t);
/* Runs the only member of another group, which must never have to join again. */
void sim_kafka_consume_alone(struct sim_tenant *t);
/* Runs those two with the protocol of KIP-848 (sim_kafka_consumers.c). */
void sim_kafka_beat(struct sim_tenant *t);
void sim_kafka_beat_alone(struct sim_tenant *t);
/* Runs one member of SIM_MIXED_GROUP, with either protocol. The second has that of KIP-848. */
void sim_kafka_mix(struct sim_tenant *t);
void sim_kafka_beat_mixed(struct sim_tenant *t);
/* Checks that a new member gets an assignment, and can commit. */
void sim_kafka_verify_group(struct sim_tenant *t);

/* Starts the consumers of a share group (sim_kafka_shares.c). */
void sim_kafka_start_sharers(struct sim_client *c);
/* Checks that they finish every record. */
void sim_kafka_verify_shares(struct sim_tenant *t);

enum { SIM_TXN_IDS = 3 };
/* Runs one transactional producer, until it is fenced or stops (sim_kafka_txns.c). */
void sim_kafka_transact(struct sim_tenant *t);
/* Checks that all transactions end, and that a new one commits. */
void sim_kafka_verify_txns(struct sim_tenant *t);
/* Checks the outcome of one aborted block in a store (sim_kafka_outcomes.c). */
void sim_kafka_look_up_late(struct sim_tenant *t);

#endif
