/* timers.h: the messages of ListTimers and CancelTimer (proto/replog.proto). The name of the log is
 * added and found with request.h. Decoders accept any bytes, and their slices point into these. */
#ifndef WIRE_TIMERS_H
#define WIRE_TIMERS_H

#include "base/protobuf.h"
#include "record/part.h"

enum { LIST_TIMERS_MAX = 1000 }; /* in one reply */

struct listed_timer {
    uint64_t seq, due_us;
    uint32_t kind; /* TimerKind */
    uint32_t n_records, size_bytes;
    struct slice key;
    struct slice content; /* the flags of its part (1), and its records; empty: not reported */
};
/* Finds the records for later of a timer, as PART_FIRED. Returns false if its content is missing or
 * malformed. */
bool listed_timer_part(const struct listed_timer *timer, struct part *part);

void list_timers_encode_request(struct buffer *out, struct slice page, uint32_t limit);
bool list_timers_decode_request(struct slice request, struct slice *page, uint32_t *limit);
/* Adds with_content to a request, or finds it there. */
void list_timers_ask_content(struct buffer *request);
bool list_timers_wants_content(struct slice request);
void list_timers_encode(struct buffer *out, const struct listed_timer *timer);
void list_timers_encode_page(struct buffer *out, struct slice next_page);
void list_timers_encode_time(struct buffer *out, uint64_t time_us);
/* Returns the cluster's time in a reply; 0: it has none. */
uint64_t list_timers_decode_time(struct slice reply);
/* Finds the next timer of a reply. `at` begins with pb_read. Returns false at the end, or if the
 * reply is malformed; at->failed is then set. Sets *next_page when it passes that field. */
bool list_timers_decode(struct pb_reader *at, struct listed_timer *timer, struct slice *next_page);

void cancel_timer_encode_request(struct buffer *out, uint64_t seq);
/* Returns the seq; 0: the request has none. */
uint64_t cancel_timer_decode_request(struct slice request);

#endif
