/* callers.h: the load of users or client ids, and the messages of Admin.ListCallers
 * (proto/replog.proto). */
#ifndef WIRE_ADMIN_CALLERS_H
#define WIRE_ADMIN_CALLERS_H

#include <protobuf-c/protobuf-c.h>

#include "base/bytes.h"

enum {
    CALLERS_MAX_ROWS = 1000, /* of a reply */
    CALLERS_NAME_BYTES = 256,
    CALLERS_REQUEST_BYTES = 100 /* the weight of a request in the order of the rows */
};
enum { CALLERS_PRODUCE, CALLERS_CONSUME, CALLERS_FLOWS };
enum callers_scope { CALLERS_OF_PAIR, CALLERS_OF_USER, CALLERS_OF_CLIENT };

struct callers_flow {
    double bytes_per_s, requests_per_s, throttled_ms_per_s;
    uint64_t quota;           /* in bytes a second; 0: none */
    enum callers_scope scope; /* the callers that share it */
};
struct callers_row {
    char name[CALLERS_NAME_BYTES]; /* may have any bytes */
    struct callers_flow flows[CALLERS_FLOWS];
    double other_requests_per_s;
};
/* All zero: empty. The owner frees `rows`. */
struct callers {
    struct callers_row *rows;
    size_t n;
    uint64_t n_omitted; /* less busy rows that replies had no room for */
    bool is_own_user;   /* the rows cover only the user of the caller */
};

/* Adds up the rows with the same name, drops idle ones, and puts the busiest first. A sum has the
 * quota of its busiest row with one. */
void callers_sum(struct callers *c);

/* Returns false for a malformed message. */
bool callers_decode_request(const uint8_t *bytes, size_t size_bytes, bool *by_client);
/* Appends a reply with the first CALLERS_MAX_ROWS rows. */
void callers_encode_reply(struct buffer *out, uint64_t member, const struct callers *c);
/* Appends the rows of an unpacked ListCallersReply. Returns false if out of memory. */
bool callers_add_reply(struct callers *c, const ProtobufCMessage *reply);

#endif
