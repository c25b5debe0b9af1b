/* Tests the decoders of messages with many items: bundles (src/wire/bundle.c), and both messages of
 * GetMany (src/wire/get_many.c). Each gets the whole input, and must agree with protobuf-c. */
#include "fuzz.h"
#include "replog.pb-c.h"
#include "wire/bundle.h"
#include "wire/get_many.h"

static bool is_same(struct slice a, ProtobufCBinaryData b) {
    return a.size_bytes == b.len && (!b.len || memcmp(a.data, b.data, b.len) == 0);
}

static void check_bundle(struct slice message) {
    struct bundle at;
    if (!bundle_open(message, &at)) return;
    Replog__V1__AppendRequest *q =
        replog__v1__append_request__unpack(NULL, message.size_bytes, message.data);
    struct buffer request = {0};
    CHECK(!q || (q->n_bundle == at.n_left && q->sequence == at.numbers.sequence && !q->n_records));
    for (size_t i = 0; at.n_left > 0; i++) {
        bundle_take(message, &at, &request);
        size_t n = q ? q->bundle[i].len : 0;
        CHECK(n <= request.size_bytes);
        CHECK(!n ||
              is_same((struct slice){request.data + request.size_bytes - n, n}, q->bundle[i]));
    }
    buffer_free(&request);
    if (q) replog__v1__append_request__free_unpacked(q, NULL);
}

static void check_keys(struct slice message) {
    struct get_many_request request;
    if (get_many_decode_request(message, &request, NULL) != REPLOG_OK) return;
    Replog__V1__GetManyRequest *q =
        replog__v1__get_many_request__unpack(NULL, message.size_bytes, message.data);
    struct pb_reader at = pb_read(message.data, message.size_bytes);
    size_t n = 0;
    CHECK(!q || q->n_keys == request.n_keys);
    for (struct slice key; get_many_next_key(&at, &key); n++)
        CHECK(key.size_bytes > 0 && (!q || is_same(key, q->keys[n])));
    CHECK(n == request.n_keys);
    if (q) replog__v1__get_many_request__free_unpacked(q, NULL);
}

static void check_values(struct slice message) {
    enum { N = 2 };
    struct slice values[N];
    uint64_t seqs[N], as_of_seq;
    if (!get_many_decode_reply(message, N, values, seqs, (uint64_t[N]){0}, &as_of_seq)) return;
    Replog__V1__GetManyReply *q =
        replog__v1__get_many_reply__unpack(NULL, message.size_bytes, message.data);
    if (!q) return;
    CHECK(q->n_values == N && q->n_seqs >= N && q->as_of_seq == as_of_seq);
    for (size_t i = 0; i < N; i++) CHECK(is_same(values[i], q->values[i]) && seqs[i] == q->seqs[i]);
    replog__v1__get_many_reply__free_unpacked(q, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    const struct slice message = {data, size_bytes};
    check_bundle(message);
    check_keys(message);
    check_values(message);
    return 0;
}
