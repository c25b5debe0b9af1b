/* Tests a whole connection to the port for Kafka's clients. The input chooses requests with their
 * fields, bytes that damage them, the pieces in which they travel, and the time between these. The
 * replies must be whole frames in the order of the requests, and nothing may be left at the end. */
#include "fuzz.h"
#include "tests/unit/kafka_stage.h"
#include "server/kafka/apis.h"
#include "server/kafka/port.h"
#include "server_stage.h"
#include "tests/sim/transport_mem.h"

static struct {
    struct byte_stream stream;
    struct buffer in, out;
    size_t read_bytes, piece_bytes;
    int64_t last_fetch, last_init; /* the numbers of these requests */
    size_t session_at, pair_at;    /* the places in their replies */
    bool has_ended, is_closed;
} client;

static ssize_t on_read(struct byte_stream *stream, void *bytes, size_t capacity) {
    (void)stream;
    size_t n = min_u64(client.in.size_bytes - client.read_bytes, capacity);
    if (n == 0) return client.has_ended ? STREAM_FAILED : STREAM_AGAIN;
    n = min_u64(n, client.piece_bytes);
    memcpy(bytes, client.in.data + client.read_bytes, n);
    client.read_bytes += n;
    return (ssize_t)n;
}

static ssize_t on_write(struct byte_stream *stream, const struct iovec *iov, unsigned n) {
    (void)stream, (void)n;
    size_t size_bytes = min_u64(iov->iov_len, 64 * client.piece_bytes);
    buffer_append(&client.out, iov->iov_base, size_bytes);
    return (ssize_t)size_bytes;
}

static void on_wait(struct byte_stream *stream, unsigned events) {
    (void)stream, (void)events;
}

static void on_close(struct byte_stream *stream) {
    (void)stream;
    CHECK(!client.is_closed);
    client.is_closed = true;
}

static void pass(uint64_t ms) {
    if (!client.is_closed) client.stream.ready(client.stream.user, STREAM_READABLE);
    stage_step();
    one_member_pass(ms);
}

/* Returns a field of the reply to a request, or 0. No input could know the ids in replies. */
static int64_t replied(int64_t number, size_t field_at, unsigned width) {
    const struct buffer *out = &client.out;
    for (size_t at = 0; at + field_at + width <= out->size_bytes;
         at += 4 + (size_t)kafka_get(out->data + at, 4))
        if (kafka_get(out->data + at + 4, 4) == number)
            return kafka_get(out->data + at + field_at, width);
    return 0;
}

/* Gives a request of a transaction the pair from the last InitProducerId. */
static void continue_producer(const struct kafka_type *type, void *message) {
#define SET_PAIR(name)                                                                             \
    if (type == &kafka_##name##_request_type) {                                                    \
        struct kafka_##name##_request *m = message;                                                \
        m->producer_id = replied(client.last_init, client.pair_at, 8);                             \
        m->producer_epoch = replied(client.last_init, client.pair_at + 8, 2);                      \
    }
    SET_PAIR(add_partitions_to_txn)
    SET_PAIR(add_offsets_to_txn)
    SET_PAIR(txn_offset_commit)
    SET_PAIR(end_txn)
}

/* Makes a heartbeat valid. Few inputs would meet all conditions of a join by themselves. */
static void mend_heartbeat(struct kafka_consumer_group_heartbeat_request *h) {
    static struct kafka_topic_partitions none;
    h->group_id = slice_of_text("a");
    if (h->server_assignor.data) h->server_assignor = slice_of_text("range");
    if (h->member_epoch != 0) return;
    h->topic_partitions.items = &none;
    h->topic_partitions.n = 0;
}

static void add_request(struct fuzz *f, int64_t number) {
    size_t n_apis = 1;
    while (apis_at(n_apis)) n_apis++;
    const struct api *api = apis_at(fuzz_u8(f) % n_apis);
    uint8_t how = fuzz_u8(f);
    struct kafka_header header = {api->key, api->highest_version, number, {0}};
    if (how & 1) header.version = fuzz_u8(f) % (api->highest_version + 2);
    struct kafka_arena arena = {.limit_bytes = 1 << 22};
    struct cursor choices = {.data = f->data, .size_bytes = f->left};
    size_t begin = client.in.size_bytes;
    buffer_u32(&client.in, 0);
    kafka_encode(&kafka_header_type, 0, &header, &client.in);
    if (kafka_is_flexible(api->request, (int)header.version)) buffer_u8(&client.in, 0);
    void *message = kafka_stage_message(api->request, &choices, &arena);
    if (api->request == &kafka_fetch_request_type) {
        if (!(how & 2))
            ((struct kafka_fetch_request *)message)->session_id =
                replied(client.last_fetch, client.session_at, 4);
        client.last_fetch = number;
        client.session_at = apis_reply_has_tags(api, (int)header.version) ? 15 : 14;
    }
    if (api->request == &kafka_init_producer_id_request_type) {
        client.last_init = number;
        client.pair_at = apis_reply_has_tags(api, (int)header.version) ? 15 : 14;
    }
    if (!(how & 2)) continue_producer(api->request, message);
    if (api->request == &kafka_consumer_group_heartbeat_request_type && !(how & 2))
        mend_heartbeat(message);
    kafka_encode(api->request, (int)header.version, message, &client.in);
    kafka_arena_free(&arena);
    (void)fuzz_bytes(f, choices.offset);
    size_t size_bytes = client.in.size_bytes - begin;
    kafka_put(client.in.data + begin, 4, (int64_t)size_bytes - 4);
    if (how >= 240) client.in.data[begin + fuzz_u8(f) % size_bytes] ^= 0x80;
}

static void check_replies(void) {
    int64_t last = -1;
    for (size_t at = 0; at < client.out.size_bytes;) {
        CHECK(client.out.size_bytes - at >= 8);
        int64_t number = kafka_get(client.out.data + at + 4, 4) & 0x7f;
        at += 4 + (size_t)kafka_get(client.out.data + at, 4);
        CHECK(at <= client.out.size_bytes && number > last);
        last = number;
    }
}

static struct server *server;

int LLVMFuzzerInitialize(int *argc, char ***argv) {
    (void)argc, (void)argv;
    one_member_offer_kafka();
    server = stage_start();
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    static const struct byte_stream_ops ops = {on_read, on_write, on_wait, on_close};
    static const uint16_t passes[] = {0, 0, 0, 1, 15, 15, 400, 7000};
    struct fuzz f = {data, size_bytes};
    uint8_t faults = fuzz_u8(&f), pieces = fuzz_u8(&f);
    stage_begin(faults < 128 ? 0 : faults);
    memset(&client, 0, sizeof client);
    client.stream = (struct byte_stream){.ops = &ops, .peer = "127.0.0.1:1"};
    client.piece_bytes = pieces < 240 ? 1 << 20 : pieces % 16 + 1;
    transport_mem_accept(&client.stream);
    for (int64_t i = 0; i < 16 && f.left > 0 && !client.is_closed; i++) {
        add_request(&f, i);
        pass(passes[fuzz_u8(&f) % 8]);
    }
    client.has_ended = true;
    stage_end();
    for (int i = 0; kafka_figures(server).connections > 0; i++) {
        CHECK(i < 2000);
        pass(100);
    }
    CHECK(client.is_closed && kafka_figures(server).held_bytes == 0);
    CHECK(kafka_figures(server).sessions == 0 && kafka_figures(server).session_bytes == 0);
    check_replies();
    buffer_free(&client.in);
    buffer_free(&client.out);
    return 0;
}
