/* transport_mem.h: rpc/net/transport.h in memory. The program is the peer of each stream, and
 * decides when `ready` is called. Deterministic, for programs with one thread. Link transport_mem.c
 * before the product: it defines transport_tcp, and nng is not needed. */
#ifndef TESTS_SIM_TRANSPORT_MEM_H
#define TESTS_SIM_TRANSPORT_MEM_H

#include <stdbool.h>
#include <stddef.h>

#include "rpc/net/transport.h"

/* Calls one `ready` that is due. Returns false if there is none. */
bool transport_mem_turn(void);
/* Frees the streams; all must have been closed. */
void transport_mem_free_all(void);

/* ---- The peer's side. Streams stay valid until transport_mem_free_all. Functions that give the
 * product something to do also run it (one_thread_run). */

/* Connects to the listener. Returns NULL if out of memory. */
struct byte_stream *transport_mem_connect(void);
/* Passes a stream of the program's own to the newest listener. */
void transport_mem_accept(struct byte_stream *stream);
/* Answers the newest pending dial with a connection or an error. Returns NULL after an error, or if
 * no dial is pending. */
struct byte_stream *transport_mem_answer_dial(const char *error);
/* Returns how many of the bytes were read. */
size_t transport_mem_feed(struct byte_stream *stream, const uint8_t *bytes, size_t size_bytes);
/* Sets how many written bytes the stream buffers. Initially 0: then it accepts bytes only during
 * transport_mem_take. */
void transport_mem_set_room(struct byte_stream *stream, size_t room_bytes);
/* Reads up to `max` written bytes. Returns their number. */
size_t transport_mem_take(struct byte_stream *stream, uint8_t *bytes, size_t max);
void transport_mem_hang_up(struct byte_stream *stream);
/* Closes every stream from the peer's side, and refuses every pending dial. */
void transport_mem_hang_up_all(void);
/* Returns true if the product has closed the stream. */
bool transport_mem_is_closed(const struct byte_stream *stream);

#endif
