#include "wire/bundle.h"

#include "base/check.h"
#include "base/protobuf.h"
#include "replog.fields.h"

static bool take_field(const struct pb_field *f, struct bundle *at) {
    switch (f->number) {
    case PB_APPEND_REQUEST_SESSION:
        return pb_get_u64(f, &at->numbers.session);
    case PB_APPEND_REQUEST_SEQUENCE:
        return pb_get_u64(f, &at->numbers.sequence);
    case PB_APPEND_REQUEST_ACKED_BELOW:
        return pb_get_u64(f, &at->numbers.acked_below);
    case PB_APPEND_REQUEST_CLUSTER_ID:
        return pb_get_u64(f, &at->numbers.cluster_id);
    case PB_APPEND_REQUEST_BUNDLE:
        return f->wire_type == PB_BYTES && ++at->n_left <= BUNDLE_MAX_APPENDS;
    default:
        return false;
    }
}

bool bundle_open(struct slice message, struct bundle *at) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    struct bundle first = {0};
    if (message.size_bytes > BUNDLE_MAX_BYTES) return false;
    for (struct pb_field f; pb_next(&r, &f);)
        if (!take_field(&f, &first)) return false;
    if (r.failed || first.n_left == 0) return false;
    *at = first;
    return true;
}

void bundle_take(struct slice message, struct bundle *at, struct buffer *request) {
    struct pb_reader r = pb_read(message.data + at->offset, message.size_bytes - at->offset);
    struct pb_field f = {0};
    while (f.number != PB_APPEND_REQUEST_BUNDLE) CHECK(pb_next(&r, &f));
    buffer_clear(request);
    /* The numbers come first, so that they cannot complete an append that was cut off. */
    append_encode_request(request, &at->numbers);
    buffer_append(request, f.bytes.data, f.bytes.size_bytes);
    if (at->numbers.sequence) at->numbers.sequence++;
    at->offset = (size_t)(r.data - message.data);
    at->n_left--;
}

void bundle_encode_reply(struct buffer *out, uint32_t bundle_bytes, const uint64_t *further_seqs,
                         size_t n_seqs) {
    pb_put_varint(out, PB_APPEND_REPLY_BUNDLE_BYTES, bundle_bytes);
    pb_put_u64_list(out, PB_APPEND_REPLY_FURTHER_SEQS, further_seqs, n_seqs);
}
