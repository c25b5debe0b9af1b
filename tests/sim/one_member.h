/* one_member.h: replogd without sockets, threads and RocksDB: a cluster of one member that leads,
 * and its client services, in one thread and in virtual time (one_thread.h). Clients connect with
 * transport_mem.h. Replica, services and rpc/ are those of replogd. One at a time. */
#ifndef TESTS_SIM_ONE_MEMBER_H
#define TESTS_SIM_ONE_MEMBER_H

#include "rpc/net/transport.h"
#include "server/server.h"

/* Starts the member, and returns when it leads. With `trims`, it keeps only the newest MiB of its
 * log. */
struct server *one_member_begin(const char *dir, const struct disk *disk, bool trims);
/* Lets the next member open the port for Kafka's clients, which then is its newest listener. */
void one_member_offer_kafka(void);
/* Runs the workers until none has anything to do. */
void one_member_run(void);
/* Lets time pass, and handles what becomes due. */
void one_member_pass(uint64_t ms);
/* Stops all workers of a kind, or lets them continue. */
void one_member_hold(enum worker_kind kind, bool held);
/* Ends all connections, and checks that none of their state remains. */
void one_member_end_calls(void);
/* Does the same, then frees the replica. */
void one_member_end(void);

/* Reads what the server sends on a stream, in pieces of at most `max` bytes (0: any), and checks
 * that these are HTTP/2 frames. Returns the number of bytes. The first out_bytes are copied to
 * `out`, which may be NULL. */
size_t one_member_take(struct byte_stream *stream, size_t max, uint8_t *out, size_t out_bytes);

#endif
