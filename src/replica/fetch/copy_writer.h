/* copy_writer.h: writes the messages of a copy to a store that keeps its history (runs/copy.h), and
 * counts the progress. For the thread that writes the store. */
#ifndef REPLICA_FETCH_COPY_WRITER_H
#define REPLICA_FETCH_COPY_WRITER_H

#include "replica/fetch/sources.h"
#include "state/entries/prefixes.h"
#include "wire/peers/seed.h"

/* Begins as zeros, except for the first three fields. */
struct copy_writer {
    struct store *store;
    _Atomic uint64_t *copied_bytes; /* counts all messages */
    struct pace *pace;
    bool is_prepared;         /* nothing was written since copy_writer_prepare */
    struct prefixes prefixes; /* as of then */
    struct buffer encoded;    /* the same */
    uint64_t needed_seq;
    struct store_op *ops; /* of the next write; borrowed from the message */
    size_t n_ops, capacity;
    struct store_batch trims;                 /* the caller adds them with runs_copy_trim */
    _Atomic uint64_t done_bytes, total_bytes; /* include the kept history; any thread reads them */
};

/* Clears all but the history, and lists that. Call it before each transfer. */
replog_status copy_writer_prepare(struct copy_writer *w, replog_error *err);
/* Returns the request for what the store lacks. It is valid until the next copy_writer_prepare. */
struct seed_request copy_writer_request(const struct copy_writer *w, uint64_t cluster_id,
                                        uint64_t min_seq);
/* Clears the history, too. */
replog_status copy_writer_clear(struct copy_writer *w, replog_error *err);
/* Takes the sizes from the first reply of a transfer. */
void copy_writer_expect(struct copy_writer *w, const struct seed_reply *reply);

/* Write one message atomically, in three steps. applied_seq is that of its reply. */
void copy_writer_begin(struct copy_writer *w);
void copy_writer_add(struct copy_writer *w, const struct store_op *op);
replog_status copy_writer_write(struct copy_writer *w, uint64_t applied_seq, size_t message_bytes,
                                replog_error *err);
void copy_writer_free(struct copy_writer *w);

#endif
