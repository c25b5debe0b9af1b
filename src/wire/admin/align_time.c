#include "wire/admin/align_time.h"

#include <stdio.h>

#include "replog.pb-c.h"
#include "wire/message.h"

struct offset_text time_offset_text(int64_t offset_ms) {
    struct offset_text out;
    double s = (offset_ms < 0 ? -(double)offset_ms : (double)offset_ms) / 1000;
    if (s < 120)
        (void)snprintf(out.text, sizeof out.text, "%.1f s", s);
    else if (s < 2 * 3600)
        (void)snprintf(out.text, sizeof out.text, "%.0f min", s / 60);
    else if (s < 2 * 86400)
        (void)snprintf(out.text, sizeof out.text, "%.1f h", s / 3600);
    else
        (void)snprintf(out.text, sizeof out.text, "%.0f days", s / 86400);
    return out;
}

void align_time_encode_request(struct buffer *out, struct align_time_request request) {
    MESSAGE_PACK(out, align_time_request, .dry_run = request.is_dry_run,
                 .offset_ms = request.offset_ms, .stop = request.stops);
}

bool align_time_decode_request(const uint8_t *bytes, size_t size_bytes,
                               struct align_time_request *request) {
    struct unpacked u = {0};
    const Replog__V1__AlignTimeRequest *m =
        MESSAGE_UNPACK(&u, align_time_request, bytes, size_bytes);
    *request = (struct align_time_request){m->dry_run, m->stop, m->offset_ms};
    return message_finish(&u);
}

void align_time_encode_reply(struct buffer *out, const struct align_time_reply *reply) {
    const struct time_users *users = &reply->users;
    MESSAGE_PACK(out, align_time_reply, .offset_ms = reply->offset_ms, .is_slow = reply->is_slow,
                 .timers = users->n_timers, .jobs = users->n_jobs, .transactions = users->n_txns,
                 .has_producers = users->has_producers);
}

bool align_time_decode_reply(const uint8_t *bytes, size_t size_bytes,
                             struct align_time_reply *reply) {
    struct unpacked u = {0};
    const Replog__V1__AlignTimeReply *m = MESSAGE_UNPACK(&u, align_time_reply, bytes, size_bytes);
    *reply = (struct align_time_reply){
        m->offset_ms, m->is_slow, {m->timers, m->jobs, m->transactions, m->has_producers}};
    return message_finish(&u);
}
