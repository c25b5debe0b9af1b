/* Tests appends to a named log (src/wire/write_record.c), blocks with parts and extras, and the
 * messages about timers. Each decoder gets the input after its first three bytes. These change one
 * byte of an accepted block, which is then checked again. */
#include "fuzz.h"
#include "state/tables/timer.h"
#include "wire/append.h"
#include "wire/timers.h"
#include "wire/topics.h"

static const struct slice own = {(const uint8_t *)"own", 3};

/* Returns true if the check of rights would have seen this log. */
static bool is_named(struct slice request, struct slice log) {
    struct pb_reader at = pb_read(request.data, request.size_bytes);
    struct slice name;
    for (bool is_of_condition; append_next_log(&at, &name, &is_of_condition);)
        if (!is_of_condition && slice_compare(name, log) == 0) return true;
    return slice_compare(own, log) == 0;
}

/* Returns false if the block is not valid. `request` may be NULL. */
static bool cut_all(uint8_t *bytes, struct block_header h, const struct slice *request) {
    struct block_header of_part;
    struct part part;
    uint32_t n = 0;
    (void)block_seal(bytes, &h);
    if (block_check(bytes, h.length, &h, NULL) != REPLOG_OK) return false;
    for (struct part_walk at = {0}; parts_next(bytes, &h, &at, &part); n += part.n_records) {
        struct buffer cut = {0};
        CHECK(!request || (is_named(*request, part.log) && !part_ends_timer(&part)));
        CHECK(timer_change_of(&h, &part).added.n <= part.n_records);
        if (!part_enters_log(&part) && !part_sets_timer(&part)) continue;
        part_cut(&h, &part, &cut);
        CHECK(block_check(cut.data, cut.size_bytes, &of_part, NULL) == REPLOG_OK);
        buffer_free(&cut);
    }
    CHECK(n == h.n_records);
    return true;
}

static void append(struct slice request, size_t place, uint8_t change) {
    struct append_block b;
    replog_status status = append_decode_request(request.data, request.size_bytes, &own, false,
                                                 NULL, &(struct append_request){0}, &b, NULL);
    CHECK(status == (b.blob ? REPLOG_OK : REPLOG_INVALID_ARGUMENT));
    if (!b.blob) return;
    const struct block_header h = {.length = (uint32_t)b.blob->size_bytes,
                                   .n_records = b.n_records,
                                   .flags = b.flags,
                                   .first_seq = 1};
    uint8_t *bytes = fuzz_exact(b.blob->data, h.length);
    CHECK(cut_all(bytes, h, &request));
    bytes[h.length - 1 - place % h.length] ^= change;
    (void)cut_all(bytes, h, NULL);
    free(bytes);
    blob_unref(b.blob);
}

static void keep_name(struct placement *placement, struct slice *log) {
    (void)placement, (void)log;
}

/* Checks the messages of topics, and the block of an append whose records are spread. */
static void topics(struct slice request, uint32_t n_partitions) {
    struct placement placement = {keep_name, n_partitions, n_partitions - 1};
    struct topic_request creation;
    struct append_block b;
    (void)topic_decode_reply(request, &(uint32_t){0});
    if (create_topic_decode_request(request, &creation))
        CHECK(creation.n_settings <= TOPIC_MAX_GIVEN);
    if (append_decode_placed(request.data, request.size_bytes, &own, &placement, false, NULL,
                             &(struct append_request){0}, &b, NULL))
        return;
    const struct block_header h = {.length = (uint32_t)b.blob->size_bytes,
                                   .n_records = b.n_records,
                                   .flags = b.flags,
                                   .first_seq = 1};
    CHECK(cut_all(b.blob->data, h, NULL));
    blob_unref(b.blob);
}

static void timers(struct slice message) {
    struct pb_reader at = pb_read(message.data, message.size_bytes);
    struct listed_timer timer;
    struct slice page;
    (void)cancel_timer_decode_request(message);
    (void)list_timers_decode_request(message, &page, &(uint32_t){0});
    (void)list_timers_wants_content(message);
    (void)list_timers_decode_time(message);
    while (list_timers_decode(&at, &timer, &page)) {
        struct part part;
        replog_record r;
        CHECK(timer.seq && timer.key.size_bytes < message.size_bytes);
        if (!listed_timer_part(&timer, &part)) continue;
        for (struct block_walk walk = {0}; part_next_record(&part, &walk, &r);)
            CHECK(block_extras_of(&r).headers.size_bytes + r.value_bytes < message.size_bytes);
    }
    CHECK(page.size_bytes <= message.size_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    if (size_bytes < 3) return 0;
    const struct slice message = {data + 3, size_bytes - 3};
    timers(message);
    topics(message, data[2] + 1u);
    append(message, get_u16(data), data[2]);
    return 0;
}
