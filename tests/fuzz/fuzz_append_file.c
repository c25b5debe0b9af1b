/* Tests the parser of `replog append --file` (client/cli/import/append_file.c). Byte 0 is the batch
 * size, and the rest is the file. With --format bytes, its lines must arrive as records, in order,
 * in batches of that size. In the other formats, batches must not depend on the size of reads,
 * except that a title is refused earlier if the lines after it have arrived.
 * Each input runs with and without --skip-blank. For a topic, all records before a refused one must
 * be sent, and the advised --skip must pass that one. */
#include "base/error.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/import/append_file.h"
#include "client/lib/calls/batch.h"
#include "fuzz.h"
#include "record/block.h"

struct expected {
    const uint8_t *data; /* the part of the file that is expected next */
    size_t left, batch_records;
    bool skips_blank;
    uint64_t lines;   /* before `data` */
    bool short_batch; /* one was received: it must be the last */
};

static struct slice next_line(struct expected *e) {
    const uint8_t *end = e->left ? memchr(e->data, '\n', e->left) : NULL;
    size_t n = end ? (size_t)(end - e->data) : e->left;
    struct slice line = {e->data, n};
    n += end != NULL;
    e->data += n;
    e->left -= n;
    e->lines++;
    return line;
}

static void pass_blank_lines(struct expected *e) {
    while (e->skips_blank && e->left && e->data[0] == '\n') (void)next_line(e);
}

static void check_record(struct expected *e, const replog_record *r) {
    pass_blank_lines(e);
    CHECK(r->op == REPLOG_OP_PUT && e->left > 0);
    struct slice line = next_line(e);
    const uint8_t *tab = line.size_bytes ? memchr(line.data, '\t', line.size_bytes) : NULL;
    size_t key_bytes = tab ? (size_t)(tab - line.data) : 0, skip = tab ? key_bytes + 1 : 0;
    CHECK(r->key_bytes == key_bytes && r->value_bytes == line.size_bytes - skip);
    CHECK(key_bytes == 0 || memcmp(r->key, line.data, key_bytes) == 0);
    CHECK(r->value_bytes == 0 || memcmp(r->value, line.data + skip, r->value_bytes) == 0);
}

static bool on_batch(void *user, const replog_batch *batch, bool single, uint64_t last_line) {
    struct expected *e = user;
    size_t n = replog_batch_count(batch);
    CHECK(!e->short_batch && n > 0 && n <= e->batch_records);
    CHECK(single == (e->batch_records == 1));
    e->short_batch = n < e->batch_records;
    struct blob *bytes = client_batch_encode(batch, "", NULL, NULL);
    struct append_request request;
    struct append_block block;
    CHECK(bytes && append_decode_request(bytes->data, bytes->size_bytes, NULL, false, NULL,
                                         &request, &block, NULL) == REPLOG_OK);
    struct block_header header = {
        .length = (uint32_t)block.blob->size_bytes, .n_records = block.n_records, .first_seq = 1};
    struct block_walk at = {0};
    replog_record record;
    for (size_t i = 0; i < n; i++) {
        CHECK(block_next(block.blob->data, &header, &at, &record));
        check_record(e, &record);
    }
    CHECK(last_line == e->lines);
    blob_unref(block.blob);
    blob_unref(bytes);
    return true;
}

static bool record_batch(void *user, const replog_batch *batch, bool single, uint64_t last_line) {
    struct blob *bytes = client_batch_encode(batch, "", NULL, NULL);
    CHECK(bytes && replog_batch_count(batch) > 0 && (!single || replog_batch_count(batch) == 1));
    buffer_u64(user, last_line);
    buffer_append(user, bytes->data, bytes->size_bytes);
    blob_unref(bytes);
    return true;
}

static replog_status parse(struct append_file file, struct fuzz input, size_t read_bytes) {
    replog_status status = REPLOG_OK;
    for (size_t at = 0; !status && at < input.left; at += read_bytes) {
        size_t n = input.left - at < read_bytes ? input.left - at : read_bytes;
        status = append_file_feed(&file, (struct slice){input.data + at, n}, NULL);
    }
    if (!status) status = append_file_end(&file, NULL);
    append_file_free(&file);
    return status;
}

static void compare_reads(enum append_format format, uint8_t choice, bool skips_blank,
                          struct fuzz input) {
    struct buffer whole = {0}, pieces = {0};
    struct append_file file = {.format = format,
                               .batch_records = 1 + choice % 64u,
                               .skip_lines = choice / 64u,
                               .skips_blank = skips_blank,
                               .has_format = choice % 2,
                               .defaults.log = skips_blank ? "a" : NULL,
                               .user = &whole,
                               .send = record_batch};
    replog_status status = parse(file, input, input.left);
    file.user = &pieces;
    CHECK(parse(file, input, 1) == status);
    bool is_title = status && format == APPEND_TSV && !file.has_format && !whole.size_bytes;
    CHECK(is_title || slice_compare((struct slice){whole.data, whole.size_bytes},
                                    (struct slice){pieces.data, pieces.size_bytes}) == 0);
    buffer_free(&whole);
    buffer_free(&pieces);
}

static void check_formats(uint8_t choice, bool skips_blank, struct fuzz f) {
    struct expected e = {.data = f.data,
                         .left = f.left,
                         .batch_records = 1 + choice % 64u,
                         .skips_blank = skips_blank};
    struct append_file file = {.format = APPEND_BYTES,
                               .batch_records = e.batch_records,
                               .skips_blank = skips_blank,
                               .user = &e,
                               .send = on_batch};
    CHECK(parse(file, f, 7) == REPLOG_OK);
    pass_blank_lines(&e);
    CHECK(e.left == 0);
    compare_reads(APPEND_TSV, choice, skips_blank, f);
    compare_reads(APPEND_JSON, choice, skips_blank, f);
}

struct topic {
    struct placer placer; /* must be the first field */
    size_t n_placed, n_sent;
    uint64_t last_line;
};

/* Refuses a record without a value and a key. */
static replog_status place(struct placer *self, struct line_record *r, replog_error *err) {
    if (r->value && !r->value->size_bytes && !r->key.size_bytes)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "it is empty");
    ((struct topic *)(void *)self)->n_placed++;
    r->partition = r->key.size_bytes % 3;
    return REPLOG_OK;
}

static bool count_batch(void *user, const replog_batch *batch, bool single, uint64_t last_line) {
    struct topic *t = user;
    CHECK(!single && last_line > t->last_line);
    t->n_sent += replog_batch_count(batch);
    t->last_line = last_line;
    return true;
}

/* Imports into a topic, and follows the advice for the first few refused records. */
static void check_topic(enum append_format format, struct fuzz input) {
    uint64_t skip = 0;
    for (int round = 0; round < 4; round++) {
        struct topic t = {{place, .max_parts = 2, .checks_moves = true}, .last_line = skip};
        struct append_file file = {.format = format,
                                   .skip_lines = skip,
                                   .defaults = {.log = "a", .is_topic = true},
                                   .placer = &t.placer,
                                   .user = &t,
                                   .send = count_batch};
        replog_status status =
            append_file_feed(&file, (struct slice){input.data, input.left}, NULL);
        if (!status) status = append_file_end(&file, NULL);
        CHECK(!append_file_has_unsent(&file));
        CHECK(t.n_sent == t.n_placed || (file.omitting_skip && t.n_sent + 1 == t.n_placed));
        CHECK(!file.omitting_skip || (status && file.omitting_skip > t.last_line));
        skip = file.omitting_skip;
        append_file_free(&file);
        if (!skip) return;
    }
}

static void export_extras(struct buffer *out, const replog_extras *extras) {
    buffer_printf(out, "{\"offset\":0,\"key\":\"\",\"value\":\"\"");
    extras_json_members(out, extras);
    buffer_u8(out, '}');
}

/* Checks that the extras of the first line stay the same through an export and an import. */
static void check_export(struct fuzz f) {
    const struct append_defaults defaults = {.log = "a"};
    struct append_line line = {0};
    struct buffer first = {0}, second = {0};
    struct slice text = next_line(&(struct expected){.data = f.data, .left = f.left});
    if (append_json_parse(text, &defaults, &line, NULL) == REPLOG_OK) {
        export_extras(&first, line.extras);
        text = (struct slice){first.data, first.size_bytes};
        CHECK(append_json_parse(text, &defaults, &line, NULL) == REPLOG_OK);
        export_extras(&second, line.extras);
        CHECK(slice_compare(text, (struct slice){second.data, second.size_bytes}) == 0);
    }
    append_line_free(&line);
    buffer_free(&first);
    buffer_free(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    struct fuzz f = {data, size_bytes};
    uint8_t choice = fuzz_u8(&f);
    check_formats(choice, false, f);
    check_formats(choice, true, f);
    check_topic(APPEND_TSV, f);
    check_topic(APPEND_JSON, f);
    if (f.left) check_export(f);
    return 0;
}
