/* job_letters.h: what a shared consumer keeps about its dead letters.
 *
 * A dead letter *returns* as the job that it was, with its old seq and time. The log may have
 * dropped that seq, so WORK records bring a copy of the letter into the store. A letter can exceed
 * the limit of a value, and therefore has pieces. Only one with a large value has more than two.
 *
 *   struct job_letters  its fields (8 each)
 *   piece               seq of the job (8), index (1), size (4), bytes
 *   letter              time of the job (8), op (1), flags of its extras (1), size of the key (4),
 *                       size of the value (4), key, value, extras
 *
 * All integers are little-endian. The decoders accept any bytes. */
#ifndef RECORD_JOB_LETTERS_H
#define RECORD_JOB_LETTERS_H

#include "record/extras.h"
#include "replog/wal.h"

#define LETTER_PREFIX "replog-dead-" /* of the headers that name the origin of a letter */

struct job_letters {
    uint64_t n_moved;  /* jobs that have become dead letters */
    uint64_t next_seq; /* the letters before this seq were retried */
    /* All returned jobs that have not ended lie in this range, which may precede the consumer's
     * position. Zeros: no such job is left. */
    uint64_t low_seq, high_seq;
};
static inline bool job_letters_are_set(const struct job_letters *l) {
    return l->n_moved || l->next_seq || l->high_seq;
}
void job_letters_encode(const struct job_letters *l, struct buffer *out);
/* Sets c->failed if the bytes end too early. */
struct job_letters job_letters_decode(struct cursor *c);

/* Only the last piece of a letter is smaller than LETTER_PIECE_BYTES. It may be empty. */
enum { LETTER_PIECE_BYTES = 640 << 10, LETTER_PIECES = 17 };
_Static_assert(REPLOG_MAX_KEY_BYTES + REPLOG_MAX_LARGE_VALUE_BYTES + 2 * REPLOG_MAX_HEADERS_BYTES <
                   LETTER_PIECES * LETTER_PIECE_BYTES,
               "each letter fits");
struct letter_piece {
    uint64_t seq;
    uint8_t index;
    struct slice bytes;
};
void letter_piece_encode(const struct letter_piece *piece, struct buffer *out);
/* Decodes the next piece. Returns false at the end, or if it is malformed, which sets c->failed. */
bool letter_piece_next(struct cursor *c, struct letter_piece *piece);

struct letter {
    replog_record record; /* its seq is that of the job, and is not encoded */
    struct extras extras;
    uint64_t time_us;
};
void letter_encode(const struct letter *l, struct buffer *out);
/* Returns false if the bytes are malformed. The letter points into them. */
bool letter_decode(struct slice bytes, struct letter *l);
/* Sets the seq and the time of a letter from its headers. Returns false unless these name a job of
 * that consumer. */
bool letter_find_job(struct letter *l, const char *log, const char *consumer);

#endif
