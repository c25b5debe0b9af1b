/* rpc_raw.h: an HTTP/2 client that sends raw frames, for tests with faulty and hostile clients. */
#ifndef RPC_RAW_H
#define RPC_RAW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    DATA,
    HEADERS,
    PRIORITY,
    RST_STREAM,
    SETTINGS,
    PUSH_PROMISE,
    PING,
    GOAWAY,
    WINDOW_UPDATE,
    CONTINUATION,
    UNKNOWN = 0xee
};
enum { END_STREAM = 1, ACK = 1, END_HEADERS = 4 };

struct bytes {
    uint8_t data[65536];
    size_t size;
};

/* Appends to `b`, as all functions put_... do, and fails the test if it is full. */
void put(struct bytes *b, const void *data, size_t n);
void put_frame(struct bytes *b, uint8_t type, uint8_t flags, uint32_t stream, const void *payload,
               size_t n);
void put_preface(struct bytes *b); /* with SETTINGS */
void put_field(struct bytes *b, const char *name, const char *value);
/* Appends the HEADERS frame of a call. Without END_HEADERS in `flags`, CONTINUATION has to
 * follow. */
void put_request(struct bytes *b, uint32_t stream, const char *path, uint8_t flags);

/* Returns a socket that is connected to a port of this machine. */
int raw_dial(uint16_t port);
/* Returns false if the server has closed the connection, or reads nothing for 3 s. */
bool send_all(int fd, const void *data, size_t n);
/* Reads and drops everything until the server hangs up. Returns false if that takes longer than
 * wait_ms. */
bool hung_up(int fd, uint64_t wait_ms);
/* Sends a PING, and drops all frames up to its answer: the server has then handled everything that
 * was sent before. Returns false if the server hangs up, or sends nothing for wait_ms. */
bool ping_is_answered(int fd, int wait_ms);

#endif
