#include "kafka/batches/zstd_frames.h"

#include <stdlib.h>
#include <xxhash.h>

#define FRAME_MAGIC     0xfd2fb528u
#define SKIPPABLE_MAGIC 0x184d2a50u /* with any lowest four bits */

enum {
    BLOCK_BYTES = 128 << 10,
    USUAL_WINDOW_BYTES = 128 << 20, /* the default limit of decoders */
    SLACK_BYTES = 32,               /* loads and copies may pass the end of their data */
    MOST_SYMBOLS = 256,
    FSE_LOG = 9,
    HUFFMAN_LOG = 11, /* the limit of the format; libzstd takes one bit more */
    STREAMS = 4
};
enum { BLOCK_RAW, BLOCK_RLE, BLOCK_COMPRESSED, BLOCK_TREELESS }; /* the last only for literals */
enum { MODE_PREDEFINED, MODE_RLE, MODE_FSE, MODE_REPEAT };
enum { LITERAL_LENGTHS, OFFSETS, MATCH_LENGTHS, WEIGHTS }; /* the alphabets of FSE */

struct fse_row {
    uint32_t value; /* to which n_extra bits are added */
    uint16_t state; /* likewise for n_bits */
    uint8_t n_bits, n_extra;
};
struct fse_table {
    bool exists;
    unsigned log;
    struct fse_row rows[1 << FSE_LOG];
};

struct huffman_row {
    uint8_t n_bits, symbol;
};

struct decoder {
    struct kafka_inflated *out;
    uint8_t *first; /* the first byte that this frame has produced */
    uint64_t window_bytes, offsets[3];
    bool is_too_large;
    unsigned huffman_log; /* of the table, at least HUFFMAN_LOG; 0: the frame has no tree yet */
    struct huffman_row huffman[2 << HUFFMAN_LOG];
    struct fse_table tables[WEIGHTS + 1];
    struct slice literals; /* in one of the next two arrays */
    uint8_t block[BLOCK_BYTES + SLACK_BYTES], decoded[BLOCK_BYTES + SLACK_BYTES];
};

static inline void note(struct decoder *d, enum kafka_flaw flaw, bool has_it) {
    kafka_note_flaw(&d->out->flaw, flaw, has_it);
}

static unsigned top_bit(uint32_t number) {
    return 31 - (unsigned)__builtin_clz(number);
}

static uint64_t take_number(struct cursor *c, size_t size_bytes) {
    const uint8_t *bytes = cursor_bytes(c, size_bytes);
    uint64_t number = 0;
    while (bytes && size_bytes--) number = number << 8 | bytes[size_bytes];
    return number;
}

static struct slice take_rest(struct cursor *c) {
    size_t size_bytes = c->size_bytes - c->offset;
    return (struct slice){cursor_bytes(c, size_bytes), size_bytes};
}

/* ---- Streams of bits, which are read from their end. They lie in decoder.block. */

struct bits {
    const uint8_t *data;
    int64_t n_left; /* below 0 only in an invalid frame, and at the end of the weights */
    uint64_t head;  /* the first eight bytes, which reads before the beginning repeat */
};

static inline uint64_t bits_at(const uint8_t *data, uint64_t place, unsigned n) {
    return get_u64(data + place / 8) >> place % 8 & ((UINT64_C(1) << n) - 1);
}

/* Opens a stream that is not empty. Its highest bit marks its end. */
static struct bits open_bits(struct decoder *d, struct slice s) {
    uint8_t last = s.data[s.size_bytes - 1];
    note(d, KAFKA_AMBIGUOUS, last == 0);
    return (struct bits){s.data, 8 * ((int64_t)s.size_bytes - 1) + (last ? top_bit(last) : 8),
                         s.size_bytes < 8 ? bits_at(s.data, 0, 8 * (unsigned)s.size_bytes)
                                          : get_u64(s.data)};
}

static inline uint64_t peek_bits(const struct bits *b, unsigned n) {
    if (__builtin_expect(b->n_left >= n, 1)) return bits_at(b->data, (uint64_t)b->n_left - n, n);
    return b->head << (-(uint64_t)b->n_left & 63) >> 1 >> (63 - n);
}

static inline uint64_t take_bits(struct bits *b, unsigned n) {
    uint64_t value = peek_bits(b, n);
    b->n_left -= n;
    return value;
}

/* Differs from take_bits only before the beginning. */
static inline uint64_t take_state(struct bits *b, unsigned n) {
    b->n_left -= n;
    if (__builtin_expect(b->n_left >= 0, 1)) return bits_at(b->data, (uint64_t)b->n_left, n);
    return b->head >> ((uint64_t)b->n_left & 63) & ((UINT64_C(1) << n) - 1);
}

/* ---- Tables of FSE */

struct counts {
    unsigned log, n;
    int16_t of[MOST_SYMBOLS]; /* the rows of each symbol; -1: one row, at the end */
};

/* The values of each symbol follow those of the symbol before it. */
static const struct alphabet {
    unsigned n_symbols, n_usual, max_log;
    uint32_t first_value;
    uint8_t n_extra[MOST_SYMBOLS];
    struct counts predefined;
} alphabets[] = {
    [LITERAL_LENGTHS] = {36,
                         36,
                         9,
                         0,
                         {[16] = 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16},
                         {6, 36, {4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1,  1,  2,  2,
                                  2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1, -1, -1, -1, -1}}},
    [OFFSETS] = {32,
                 31,
                 8,
                 1,
                 {0,  1,  2,  3,  4,  5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15,
                  16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31},
                 {5, 29, {1, 1, 1, 1, 1, 1, 2, 2, 2, 1,  1,  1,  1,  1, 1,
                          1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1}}},
    [MATCH_LENGTHS] = {53,
                       53,
                       9,
                       3,
                       {[32] = 1, 1, 1, 1,  2,  2,  3,  3,  4,  4, 5,
                        7,        8, 9, 10, 11, 12, 13, 14, 15, 16},
                       {6, 53, {1, 4, 3, 2, 2, 2, 2, 2, 2, 1, 1,  1,  1,  1,  1,  1,  1, 1,
                                1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1,  1,  1,  1,  1,  1,  1, 1,
                                1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1, -1, -1}}},
    [WEIGHTS] = {MOST_SYMBOLS, HUFFMAN_LOG + 1, 6, 0, {0}, {0}}};

static bool take_counts(struct decoder *d, struct cursor *c, const struct alphabet *a,
                        struct counts *counts) {
    const uint8_t *data = c->data + c->offset;
    uint64_t at = 4, end = 8 * (c->size_bytes - c->offset);
    unsigned n_present = 0;
    *counts = (struct counts){.log = (unsigned)bits_at(data, 0, 4) + 5};
    if (counts->log > a->max_log) return false;
    for (uint32_t n_rows = 1u << counts->log; n_rows > 0;) {
        if (at >= end || counts->n >= a->n_symbols) return false;
        unsigned n = top_bit(n_rows + 1); /* the lowest n_short values need no further bit */
        uint32_t n_short = (2u << n) - n_rows - 2, value = (uint32_t)bits_at(data, at, n);
        at += n;
        if (value >= n_short && bits_at(data, at++, 1)) value += (1u << n) - n_short;
        counts->of[counts->n++] = (int16_t)((int)value - 1);
        n_rows -= value ? value - 1 : 1;
        n_present += value != 1;
        for (unsigned zeros = 3; value == 1 && zeros == 3 && at < end; at += 2)
            counts->n += zeros = (unsigned)bits_at(data, at, 2);
    }
    note(d, KAFKA_UNUSUAL, n_present < 2 || counts->n > a->n_usual);
    return cursor_bytes(c, (at + 7) / 8);
}

static void build_table(const struct alphabet *a, const struct counts *counts,
                        struct fse_table *t) {
    uint32_t n_rows = 1u << counts->log, n_spread = n_rows, at = 0, value = a->first_value;
    uint32_t values[MOST_SYMBOLS], states[MOST_SYMBOLS];
    uint8_t symbols[1 << FSE_LOG] = {0};
    for (unsigned s = 0; s < counts->n; value += 1u << a->n_extra[s++]) {
        values[s] = value;
        states[s] = (uint32_t)abs(counts->of[s]);
        if (counts->of[s] < 0) symbols[--n_spread] = (uint8_t)s;
    }
    for (unsigned s = 0; s < counts->n; s++) {
        for (int i = 0; i < counts->of[s]; i++) {
            symbols[at] = (uint8_t)s;
            do at = (at + n_rows / 2 + n_rows / 8 + 3) & (n_rows - 1);
            while (at >= n_spread);
        }
    }
    for (uint32_t i = 0; i < n_rows && counts->n; i++) {
        uint32_t s = symbols[i], state = states[s]++, n_bits = counts->log - top_bit(state);
        t->rows[i] = (struct fse_row){values[s], (uint16_t)((state << n_bits) - n_rows),
                                      (uint8_t)n_bits, a->n_extra[s]};
    }
    t->log = counts->log;
    t->exists = true;
}

static bool take_table(struct decoder *d, struct cursor *c, unsigned kind, unsigned mode) {
    const struct alphabet *a = &alphabets[kind];
    struct counts counts;
    if (mode == MODE_REPEAT) return d->tables[kind].exists;
    if (mode == MODE_FSE && !take_counts(d, c, a, &counts)) return false;
    if (mode == MODE_RLE) {
        counts = (struct counts){.n = cursor_u8(c) + 1u};
        if (c->failed || counts.n > a->n_symbols) return false;
        counts.of[counts.n - 1] = 1;
    }
    build_table(a, mode == MODE_PREDEFINED ? &a->predefined : &counts, &d->tables[kind]);
    return true;
}

static inline const struct fse_row *first_row(const struct fse_table *t, struct bits *b) {
    return &t->rows[take_state(b, t->log)];
}

static inline const struct fse_row *next_row(const struct fse_table *t, const struct fse_row *row,
                                             struct bits *b) {
    return &t->rows[row->state + take_state(b, row->n_bits)];
}

/* ---- Literals */

/* Returns the number of the weights, which is below MOST_SYMBOLS; 0: they are malformed. */
static unsigned take_weights(struct decoder *d, struct cursor *c, uint8_t *weights) {
    unsigned head = cursor_u8(c), n = head < 128 ? 0 : head - 127;
    struct cursor own = {.size_bytes = n ? (n + 1) / 2 : head};
    if (!(own.data = cursor_bytes(c, own.size_bytes))) return 0;
    for (unsigned i = 0; i < n; i++) weights[i] = own.data[i / 2] >> (i % 2 ? 0 : 4) & 15;
    if (n || !take_table(d, &own, WEIGHTS, MODE_FSE) || own.offset == own.size_bytes) return n;
    if (own.failed) return 0;
    const struct fse_table *t = &d->tables[WEIGHTS];
    struct bits b = open_bits(d, take_rest(&own));
    const struct fse_row *rows[2];
    for (unsigned i = 0; i < 2; i++) rows[i] = first_row(t, &b);
    note(d, KAFKA_AMBIGUOUS, b.n_left < 0);
    do {
        if (n + 2 >= MOST_SYMBOLS) return 0;
        weights[n] = (uint8_t)rows[n % 2]->value;
        rows[n % 2] = next_row(t, rows[n % 2], &b);
        n++;
    } while (b.n_left >= 0);
    weights[n] = (uint8_t)rows[n % 2]->value;
    return n + 1;
}

static bool take_tree(struct decoder *d, struct cursor *c) {
    uint8_t weights[MOST_SYMBOLS];
    uint32_t places[HUFFMAN_LOG + 3] = {0}, total = 0; /* of each weight's first row */
    unsigned n = take_weights(d, c, weights);
    for (unsigned s = 0; s < n; s++) {
        if (weights[s] > HUFFMAN_LOG + 1) return false;
        total += 1u << weights[s] >> 1;
    }
    if (total == 0 || total >= 2u << HUFFMAN_LOG) return false;
    unsigned log = top_bit(total) + 1, scale = log < HUFFMAN_LOG ? HUFFMAN_LOG - log : 0;
    uint32_t rest = (1u << log) - total;
    weights[n++] = (uint8_t)(top_bit(rest) + 1);
    for (unsigned s = 0; s < n; s++) places[weights[s] + 1] += 1u << weights[s] >> 1;
    if ((rest & (rest - 1)) || places[2] == 0) return false;
    for (unsigned w = 1; w <= log; w++) places[w] += places[w - 1];
    for (unsigned s = 0; s < n; s++) {
        struct huffman_row *rows = d->huffman + (places[weights[s]] << scale);
        const struct huffman_row row = {(uint8_t)(log + 1 - weights[s]), (uint8_t)s};
        uint32_t n_rows = 1u << weights[s] >> 1;
        for (uint32_t i = 0; i < n_rows << scale; i++) rows[i] = row;
        places[weights[s]] += n_rows;
    }
    d->huffman_log = log + scale;
    note(d, KAFKA_UNUSUAL, log > HUFFMAN_LOG);
    return true;
}

/* Decodes up to n symbols of each stream, to places that are `stride` apart, and returns their
 * number. The streams take turns, so that the processor can overlap their work. */
static size_t decode_interleaved(struct decoder *d, struct bits *streams, size_t stride, size_t n) {
    enum { ROUND = 5 }; /* symbols that one load certainly has */
    const uint8_t *data = streams->data;
    int64_t n_left[STREAMS];
    uint64_t bits[STREAMS];
    size_t at = 0;
    for (int s = 0; s < STREAMS; s++) n_left[s] = streams[s].n_left - 64;
    for (; at + ROUND <= n && (n_left[0] | n_left[1] | n_left[2] | n_left[3]) >= 0; at += ROUND) {
        for (size_t s = 0; s < STREAMS; s++) { /* the lowest bit 1 counts the consumed bits */
            bits[s] = (get_u64(data + ((n_left[s] + 7) >> 3)) | 1) << (-n_left[s] & 7);
            n_left[s] += -n_left[s] & 7;
        }
#pragma GCC unroll 20
        for (size_t i = 0; i < (size_t)ROUND * STREAMS; i++) {
            const struct huffman_row *row = &d->huffman[bits[i % STREAMS] >> (64 - HUFFMAN_LOG)];
            bits[i % STREAMS] <<= row->n_bits;
            d->decoded[i % STREAMS * stride + at + i / STREAMS] = row->symbol;
        }
        for (size_t s = 0; s < STREAMS; s++) n_left[s] -= __builtin_ctzll(bits[s]);
    }
    for (int s = 0; s < STREAMS; s++) streams[s].n_left = n_left[s] + 64;
    return at;
}

/* A stream that is too short continues with the stream before it. */
static bool decode_streams(struct decoder *d, struct cursor *c, size_t n_streams, size_t n) {
    struct bits streams[STREAMS];
    size_t ends[STREAMS + 1] = {0}, stride = (n + n_streams - 1) / n_streams, n_done = 0;
    for (size_t s = 1; s < n_streams; s++) ends[s] = ends[s - 1] + take_number(c, 2);
    const struct slice all = take_rest(c);
    ends[n_streams] = all.size_bytes;
    if (c->failed || stride * (n_streams - 1) > n) return false;
    for (size_t s = 0; s < n_streams; s++) {
        if (ends[s + 1] <= ends[s] || ends[s + 1] > all.size_bytes) return false;
        streams[s] = open_bits(d, (struct slice){all.data, ends[s + 1]});
    }
    note(d, KAFKA_INVALID, n_streams > 1 && n < 6);
    note(d, KAFKA_UNUSUAL, n == 0);
    if (n_streams == STREAMS && d->huffman_log == HUFFMAN_LOG)
        n_done = decode_interleaved(d, streams, stride, n - 3 * stride);
    for (size_t s = 0; s < n_streams; s++) {
        for (size_t at = s * stride + n_done; at < min_u64((s + 1) * stride, n); at++) {
            const struct huffman_row row = d->huffman[peek_bits(&streams[s], d->huffman_log)];
            d->decoded[at] = row.symbol;
            streams[s].n_left -= row.n_bits;
        }
        note(d, KAFKA_AMBIGUOUS, streams[s].n_left != 8 * (int64_t)ends[s]);
    }
    return true;
}

static bool take_literals(struct decoder *d, struct cursor *c) {
    uint64_t head = cursor_u8(c), type = head & 3, format = head >> 2 & 3;
    size_t n = head >> 3;
    if (type >= BLOCK_COMPRESSED) {
        unsigned n_bytes = format < 2 ? 2 : (unsigned)format + 1, n_bits = 4 * n_bytes + 2;
        head = head >> 4 | take_number(c, n_bytes) << 4;
        n = head & ((1u << n_bits) - 1);
        struct cursor own = {.size_bytes = head >> n_bits};
        own.data = cursor_bytes(c, own.size_bytes);
        d->literals = (struct slice){d->decoded, n};
        return own.data && n <= BLOCK_BYTES &&
               (type == BLOCK_TREELESS ? d->huffman_log : take_tree(d, &own)) &&
               decode_streams(d, &own, format ? STREAMS : 1, n);
    }
    if (format & 1) n = head >> 4 | take_number(c, format / 2 + 1) << 4;
    if (n > BLOCK_BYTES) return false;
    if (type == BLOCK_RLE) memset(d->decoded, cursor_u8(c), n);
    d->literals = (struct slice){type == BLOCK_RLE ? d->decoded : cursor_bytes(c, n), n};
    return !c->failed;
}

/* ---- Sequences */

/* Returns the place for n further bytes of the output, or NULL. */
static uint8_t *extend(struct decoder *d, size_t n) {
    struct kafka_inflated *out = d->out;
    d->is_too_large = n > kafka_inflated_limit(out) - out->size_bytes;
    if (d->is_too_large) return NULL;
    out->size_bytes += n;
    return out->data + out->size_bytes - n;
}

static bool add_bytes(struct decoder *d, struct slice bytes) {
    uint8_t *to = bytes.data ? extend(d, bytes.size_bytes) : NULL;
    return to && memcpy(to, bytes.data, bytes.size_bytes);
}

/* Copies at least n bytes, in steps of 16. */
static inline void copy_roughly(uint8_t *to, const uint8_t *from, size_t n) {
    memcpy(to, from, 16);
    for (size_t i = 16; i < n; i += 16) memcpy(to + i, from + i, 16);
}

/* Copies a match that may overlap its source. */
static void repeat(uint8_t *to, size_t offset, size_t n) {
    for (const uint8_t *from = to - offset, *end = to + n; to < end;) {
        size_t step = min_u64((size_t)(to - from), (size_t)(end - to));
        to = (uint8_t *)memcpy(to, from, step) + step;
    }
}

/* Moves the offset of a sequence to the front of the recent ones. The values 1 to 3 name those. */
static inline void choose_offset(struct decoder *d, uint64_t recent[3], uint64_t value,
                                 bool has_literals) {
    uint64_t i = value - has_literals, offset = value - 3;
    if (i == 0) return;
    if (value <= 3) {
        offset = i == 1 ? recent[1] : i == 2 ? recent[2] : recent[0] - 1;
        note(d, KAFKA_INVALID, offset == 0);
        offset += offset == 0;
    }
    if (i > 1) recent[2] = recent[1];
    recent[1] = recent[0];
    recent[0] = offset;
}

static bool run_sequences(struct decoder *d, struct bits b, size_t n) {
    const struct fse_table *t = d->tables;
    const struct fse_row *literal = first_row(&t[LITERAL_LENGTHS], &b);
    const struct fse_row *offset = first_row(&t[OFFSETS], &b);
    const struct fse_row *match = first_row(&t[MATCH_LENGTHS], &b);
    uint64_t recent[3] = {d->offsets[0], d->offsets[1], d->offsets[2]}, farthest = 0;
    uint8_t *first = d->first, *to = d->out->data + d->out->size_bytes;
    const uint8_t *end = d->out->data + kafka_inflated_limit(d->out);
    struct slice literals = d->literals;
    for (;;) {
        uint64_t value = offset->value + take_bits(&b, offset->n_extra);
        size_t n_matched = match->value, n_new = literal->value;
        if (match->n_extra) n_matched += take_bits(&b, match->n_extra);
        if (literal->n_extra) n_new += take_bits(&b, literal->n_extra);
        choose_offset(d, recent, value, n_new > 0);
        farthest = max_u64(farthest, recent[0]);
        if (n_new > literals.size_bytes || recent[0] > (size_t)(to - first) + n_new) return false;
        if (n_new + n_matched + SLACK_BYTES <= (size_t)(end - to) && recent[0] >= 16) {
            copy_roughly(to, literals.data, n_new);
            copy_roughly(to + n_new, to + n_new - recent[0], n_matched);
        } else {
            if ((d->is_too_large = n_new + n_matched > (size_t)(end - to))) return false;
            memcpy(to, literals.data, n_new);
            repeat(to + n_new, recent[0], n_matched);
        }
        to += n_new + n_matched;
        literals = (struct slice){literals.data + n_new, literals.size_bytes - n_new};
        if (--n == 0) break;
        literal = next_row(&t[LITERAL_LENGTHS], literal, &b);
        match = next_row(&t[MATCH_LENGTHS], match, &b);
        offset = next_row(&t[OFFSETS], offset, &b);
    }
    for (int i = 0; i < 3; i++) d->offsets[i] = recent[i];
    d->out->size_bytes = (size_t)(to - d->out->data);
    note(d, KAFKA_AMBIGUOUS, b.n_left != 0);
    note(d, KAFKA_UNUSUAL, farthest > d->window_bytes);
    return add_bytes(d, literals);
}

static bool add_compressed(struct decoder *d, struct slice block) {
    if (!block.data || block.size_bytes > BLOCK_BYTES) return false;
    memset((uint8_t *)memcpy(d->block, block.data, block.size_bytes) + block.size_bytes, 0,
           SLACK_BYTES);
    struct cursor c = {.data = d->block, .size_bytes = block.size_bytes};
    if (!take_literals(d, &c)) return false;
    size_t head = cursor_u8(&c), n = head;
    if (head >= 128)
        n = head == 255 ? take_number(&c, 2) + 0x7f00 : (head - 128) << 8 | cursor_u8(&c);
    if (c.failed) return false;
    /* These forms are valid, but older versions of libzstd refuse them. */
    note(d, KAFKA_UNUSUAL, block.size_bytes == BLOCK_BYTES || (!n && (head || c.offset < 5)));
    note(d, KAFKA_AMBIGUOUS, n == 0 && c.offset < c.size_bytes);
    if (n == 0) return add_bytes(d, d->literals);
    unsigned modes = cursor_u8(&c);
    note(d, KAFKA_INVALID, (modes & 3) != 0);
    for (unsigned kind = LITERAL_LENGTHS; kind <= MATCH_LENGTHS; kind++)
        if (c.failed || !take_table(d, &c, kind, modes >> (6 - 2 * kind) & 3)) return false;
    if (c.failed || c.offset == c.size_bytes) return false;
    return run_sequences(d, open_bits(d, take_rest(&c)), n);
}

/* ---- Frames */

static bool add_blocks(struct decoder *d, struct cursor *c) {
    for (uint64_t head = 0; !(head & 1);) {
        head = take_number(c, 3);
        size_t type = head >> 1 & 3, n = head >> 3, before_bytes = d->out->size_bytes;
        const struct slice block = {cursor_bytes(c, type == BLOCK_RLE ? 1 : n), n};
        if (c->failed || type > BLOCK_COMPRESSED) return false;
        uint8_t *run = type == BLOCK_RLE ? extend(d, n) : NULL;
        if (run)
            memset(run, *block.data, n);
        else if (type == BLOCK_RLE || !(type == BLOCK_RAW ? add_bytes : add_compressed)(d, block))
            return false;
        note(d, KAFKA_UNUSUAL,
             max_u64(n, d->out->size_bytes - before_bytes) > min_u64(d->window_bytes, BLOCK_BYTES));
    }
    return true;
}

static bool add_frame(struct decoder *d, struct cursor *c) {
    enum { DICTIONARY = 3, CHECKSUM = 4, RESERVED = 8, SINGLE_SEGMENT = 32, MAX_WINDOW_LOG = 31 };
    unsigned flags = cursor_u8(c), window = flags & SINGLE_SEGMENT ? 0 : cursor_u8(c);
    uint64_t dictionary = take_number(c, 1u << (flags & DICTIONARY) >> 1);
    size_t n = flags >> 6 ? 1u << (flags >> 6) : (flags & SINGLE_SEGMENT) != 0;
    uint64_t stated_bytes = take_number(c, n) + (n == 2 ? 256 : 0);
    if (dictionary || (flags & RESERVED) || 10 + window / 8 > MAX_WINDOW_LOG) return false;
    d->window_bytes =
        flags & SINGLE_SEGMENT ? stated_bytes : (uint64_t)(8 + window % 8) << (7 + window / 8);
    d->first = d->out->data + d->out->size_bytes;
    memcpy(d->offsets, (const uint64_t[]){1, 4, 8}, sizeof d->offsets);
    d->huffman_log = 0;
    for (unsigned kind = 0; kind < WEIGHTS; kind++) d->tables[kind].exists = false;
    if (!add_blocks(d, c)) return false;
    size_t size_bytes = (size_t)(d->out->data + d->out->size_bytes - d->first);
    bool has_other_size = n && stated_bytes != size_bytes;
    note(d, KAFKA_UNUSUAL, d->window_bytes > USUAL_WINDOW_BYTES || has_other_size);
    if (has_other_size && stated_bytes != UINT64_MAX) return false; /* libzstd's "unknown" */
    return !(flags & CHECKSUM) || cursor_u32(c) == (uint32_t)XXH64(d->first, size_bytes, 0);
}

#ifdef __x86_64__
/* The same code needs a quarter less time with the shifts of BMI2. */
__attribute__((target("bmi,bmi2"), flatten)) static bool add_frame_with_bmi2(struct decoder *d,
                                                                             struct cursor *c) {
    return add_frame(d, c);
}
#define ADD_FRAME (__builtin_cpu_supports("bmi2") ? add_frame_with_bmi2 : add_frame)
#else
#define ADD_FRAME add_frame
#endif

enum kafka_error zstd_frames_decode(struct slice in, struct kafka_inflated *out) {
    struct cursor c = {.data = in.data, .size_bytes = in.size_bytes};
    struct decoder *d = malloc(sizeof *d);
    bool ok = true;
    if (!d) return KAFKA_STORAGE_ERROR;
    d->out = out;
    d->is_too_large = false;
    while (ok && c.offset < c.size_bytes) {
        note(d, KAFKA_UNUSUAL, c.offset > 0);
        uint32_t magic = cursor_u32(&c);
        if ((magic & ~15u) == SKIPPABLE_MAGIC)
            (void)cursor_bytes(&c, cursor_u32(&c));
        else
            ok = magic == FRAME_MAGIC && ADD_FRAME(d, &c);
        ok &= !c.failed;
    }
    enum kafka_error error = d->is_too_large ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_CORRUPT_MESSAGE;
    free(d);
    return ok ? KAFKA_OK : error;
}
