/* Turns committed blocks into atomic writes of the store. Handles the default log, sessions and
 * consumers itself, and passes the blocks of named logs to apply_logs.c.
 *
 * The state follows from the log alone. Rules that differ between versions therefore follow the
 * feature level of the last CONFIG (record/levels.h).
 *
 * The meta entries of the store:
 *   "checkpoint"                      the last applied CHECKPOINT: safe_seq, drop_upto (16 bytes)
 *   "config"                          the last applied CONFIG: its seq (8), then config.h
 *   "consumer/" + name                a consumer of the default log (consumer_table.h), with a
 *                                     placed_seq from LEVEL_PROOFS on
 *   "session/" + id (8, big-endian)   a session, in the form of session_stored.c */
#include "state/apply.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "record/levels.h"
#include "record/record_types.h"
#include "state/apply_logs.h"
#include "state/entries/job_store.h"
#include "state/entries/keys.h"
#include "state/entries/rights_store.h"
#include "state/entries/time_index.h"
#include "state/entries/txn_store.h"

#define SESSION_PREFIX   "session/"
#define CHECKPOINT_ENTRY "checkpoint"
#define CONFIG_ENTRY     "config"
#define CONSUMER_PREFIX  "consumer/"
enum {
    CONSUMER_PREFIX_BYTES = 9,
    SESSION_PREFIX_BYTES = 8,
    SESSION_KEY_BYTES = 16,
    MAX_TOUCHED = 256,
    BATCH_BYTES = 1 << 20,
    READER_TRIES = 10
};

struct applier {
    struct wal *wal;
    struct store *store;
    struct session_table *sessions;
    size_t max_sessions;
    struct checkpoint_record checkpoint;
    struct apply_config config;
    uint64_t applied, applied_bytes, read_bytes;
    uint64_t cost; /* see apply_cost */
    /* The count of the default log's records (job_store.h), and the value that the store has. */
    uint64_t n_records, n_stored_records;
    struct wal_reader *reader;
    uint64_t reader_seq;                      /* the next seq that the reader returns */
    struct blob_slice given[APPLY_MAX_GIVEN]; /* a ring; the first element may already be applied */
    size_t given_head, n_given;
    struct store_batch batch;
    struct log_applier logs;
    uint64_t *touched; /* sessions that this batch changes */
    size_t n_touched, touched_capacity;
    bool checkpoint_touched, config_touched;
    uint64_t checkpoint_seq; /* of the CHECKPOINT record in the batch */
    void (*on_checkpoint)(void *user, uint64_t seq);
    void *user;
    void (*on_log)(void *user, uint64_t id);
    void *log_user;
    bool store_failed;
    bool ahead; /* a batch failed: sessions and checkpoint are ahead of the store */
};

static void session_key(uint64_t session, uint8_t key[SESSION_KEY_BYTES]) {
    memcpy(key, SESSION_PREFIX, SESSION_PREFIX_BYTES);
    for (int i = 0; i < 8; i++) key[8 + i] = (uint8_t)(session >> (56 - 8 * i));
}

static replog_status no_memory(replog_error *err) {
    return error_no_memory(err, "a store batch");
}

/* ---- Meta entries */

/* Returns the consumers of the default log, which the store keeps as meta entries. */
static struct consumer_table *default_consumers(const struct applier *a) {
    return log_table_default(a->logs.table)->consumers;
}

struct load {
    struct applier *a;
    replog_status status;
    replog_error *err;
};

static bool is_entry(struct slice key, const char *name) {
    return key.size_bytes == strlen(name) && memcmp(key.data, name, key.size_bytes) == 0;
}

static replog_status decode_config(struct slice value, struct apply_config *config,
                                   replog_error *err) {
    if (value.size_bytes < 8) return REPLOG_OK;
    config->seq = get_u64(value.data);
    return config_decode((struct slice){value.data + 8, value.size_bytes - 8}, &config->config,
                         err);
}

static void load_entry(struct slice key, struct slice value, void *user) {
    struct load *load = user;
    if (load->status != REPLOG_OK) return;
    if (key.size_bytes == SESSION_KEY_BYTES &&
        memcmp(key.data, SESSION_PREFIX, SESSION_PREFIX_BYTES) == 0) {
        uint64_t id = 0;
        for (int i = 0; i < 8; i++) id = id << 8 | key.data[8 + i];
        load->status = session_decode(load->a->sessions, id, value, load->err);
    } else if (is_entry(key, CHECKPOINT_ENTRY)) {
        load->status = checkpoint_decode(value, &load->a->checkpoint, load->err);
    } else if (is_entry(key, CONFIG_ENTRY)) {
        load->status = decode_config(value, &load->a->config, load->err);
    } else if (key.size_bytes > CONSUMER_PREFIX_BYTES &&
               memcmp(key.data, CONSUMER_PREFIX, CONSUMER_PREFIX_BYTES) == 0) {
        struct slice name = {key.data + CONSUMER_PREFIX_BYTES,
                             key.size_bytes - CONSUMER_PREFIX_BYTES};
        load->status =
            consumer_table_load_stored(default_consumers(load->a), name, value, load->err);
    }
}

static void load_config(struct slice key, struct slice value, void *user) {
    struct apply_config *config = user;
    if (is_entry(key, CONFIG_ENTRY) && decode_config(value, config, NULL) != REPLOG_OK)
        config->config.n_members = 0;
}

void apply_find_config(struct store *store, struct apply_config *config) {
    *config = (struct apply_config){0};
    if (store->ops->meta_each(store, load_config, config, NULL) != REPLOG_OK)
        config->config.n_members = 0;
}

/* Loads sessions, consumers, checkpoint and logs from the store. */
static replog_status load_meta(struct applier *a, replog_error *err) {
    struct session_table *before = a->sessions;
    struct log_table *logs = a->logs.table;
    struct checkpoint_record checkpoint = a->checkpoint;
    struct apply_config config = a->config;
    struct load load = {.a = a, .status = REPLOG_OK, .err = err};
    a->sessions = session_table_new(a->max_sessions);
    a->logs.table = log_table_new();
    a->checkpoint = (struct checkpoint_record){0};
    a->config = (struct apply_config){0};
    replog_status status = a->sessions && a->logs.table ? REPLOG_OK : no_memory(err);
    /* A store that is still being filled has applied_seq 0, and its entries mean nothing yet. */
    if (status == REPLOG_OK && a->applied > 0)
        status = a->store->ops->meta_each(a->store, load_entry, &load, err);
    if (status == REPLOG_OK) status = load.status;
    a->n_stored_records = 0;
    if (status == REPLOG_OK && a->config.config.level >= LEVEL_WORK)
        status = job_store_get_count(a->store, &a->n_stored_records, err);
    a->n_records = a->n_stored_records;
    if (status == REPLOG_OK && a->applied > 0) status = history_load(a->store, a->logs.table, err);
    if (status == REPLOG_OK && a->config.config.level >= LEVEL_EPOCHS)
        status = history_load_epochs(a->store, a->logs.table, err);
    if (status == REPLOG_OK && a->config.config.level >= LEVEL_EPOCHS)
        status = history_load_given(a->store, a->logs.table, err);
    if (status == REPLOG_OK && a->config.config.level >= LEVEL_TXNS)
        status = txn_store_load(a->store, a->logs.table, err);
    if (status == REPLOG_OK && a->config.config.level >= LEVEL_ACCESS) {
        struct rights *rights = NULL;
        status = rights_store_load(a->store, &rights, err);
        log_table_load_rights(a->logs.table, rights);
    }
    if (status == REPLOG_OK) status = time_index_load(a->store, a->logs.table, err);
    if (status == REPLOG_OK) session_set_level(a->sessions, a->config.config.level);
    if (status != REPLOG_OK) {
        session_table_free(a->sessions);
        log_table_free(a->logs.table);
        a->sessions = before;
        a->logs.table = logs;
        a->checkpoint = checkpoint;
        a->config = config;
    } else {
        session_table_free(before);
        log_table_free(logs);
        a->logs.has_expiries = a->config.config.level >= LEVEL_EXPIRIES;
        a->logs.indexes_times = a->config.config.level >= LEVEL_PACKS;
        a->logs.has_policies = a->config.config.level >= LEVEL_POLICIES;
        consumer_table_checkpoint(default_consumers(a), &a->checkpoint);
    }
    return status;
}

/* ---- One block */

/* A record and its block, for the column `apply` of record_types.h. */
struct applying {
    const struct block_header *header;
    struct slice log; /* empty without BLOCK_LOG */
    replog_record stored;
    union record_value value;
    struct rejected_record rejected; /* of the block; condition 0: it has none */
    replog_error *err;
};

/* Remembers that write_batch has to store this session. Returns false if out of memory. */
static bool touch(struct applier *a, uint64_t session) {
    for (size_t i = a->n_touched; i-- > 0;)
        if (a->touched[i] == session) return true;
    if (!ARRAY_GROW(a->touched, a->n_touched, a->touched_capacity)) return false;
    a->touched[a->n_touched++] = session;
    return true;
}

static void evicted(uint64_t session, void *user) {
    struct applier *a = user;
    uint8_t key[SESSION_KEY_BYTES];
    session_key(session, key);
    buffer_append(store_batch_key(&a->batch, STORE_META_DELETE, 0), key, sizeof key);
}

static replog_status apply_config_record(struct applier *a, const struct applying *r) {
    const struct block_header *h = r->header;
    a->config = (struct apply_config){.seq = r->stored.seq, .config = r->value.CONFIG};
    a->config_touched = true;
    session_set_level(a->sessions, a->config.config.level);
    if (!a->logs.has_expiries && a->config.config.level >= LEVEL_EXPIRIES) {
        keys_begin_expiries(&a->batch, a->logs.table, a->config.seq);
        a->logs.has_expiries = true;
    }
    a->logs.indexes_times = a->config.config.level >= LEVEL_PACKS;
    a->logs.has_policies = a->config.config.level >= LEVEL_POLICIES;
    apply_logs_configure(&a->logs,
                         (struct epoch_config){a->config.config.level, a->config.config.is_adoption,
                                               h->term, h->timestamp_us});
    if (!a->config.config.is_adoption) return REPLOG_OK;
    struct session_info info;
    session_clear(a->sessions, evicted, a);
    for (size_t at = 0; session_next_name(a->sessions, UINT64_MAX, &at, &info);)
        if (!touch(a, info.session)) return no_memory(r->err);
    return REPLOG_OK;
}

/* Adds the entry of a consumer of the default log to the batch, or its deletion. */
static void push_consumer(struct applier *a, const struct consumer *c, bool is_deleted) {
    struct buffer *key =
        store_batch_key(&a->batch, is_deleted ? STORE_META_DELETE : STORE_META_PUT, 0);
    buffer_append(key, CONSUMER_PREFIX, CONSUMER_PREFIX_BYTES);
    buffer_append(key, c->name, strlen(c->name));
    if (!is_deleted) consumer_encode_stored(c, store_batch_value(&a->batch));
}

static enum consumer_verdict change_consumer(struct applier *a, struct slice log,
                                             const struct consumer_record *record,
                                             struct consumer *result) {
    if (log.size_bytes) return apply_logs_consumer(&a->logs, log, record, result);
    enum consumer_verdict verdict = consumer_table_apply(default_consumers(a), record, result);
    if (verdict == CONSUMER_DONE) push_consumer(a, result, record->change == CONSUMER_DELETE);
    return verdict;
}

static replog_status apply_consumer(struct applier *a, const struct applying *r) {
    struct consumer_record record = r->value.CONSUMER;
    struct consumer result;
    struct slice log = r->log;
    uint64_t seq = r->stored.seq;
    record.consumer.placed_seq = a->config.config.level >= LEVEL_PROOFS || log.size_bytes ? seq : 0;
    const struct consumer *present =
        log_table_find_consumer(a->logs.table, log, record.consumer.name);
    const struct consumer before = present ? *present : (struct consumer){0};
    enum consumer_verdict verdict = change_consumer(a, log, &record, &result);
    if (verdict != CONSUMER_DONE)
        return verdict == CONSUMER_NO_MEMORY ? no_memory(r->err) : REPLOG_OK;
    bool is_placed = result.placed_seq == seq;
    if (is_placed || record.change == CONSUMER_DELETE) job_store_forget(&a->batch, &before);
    if (is_placed) job_store_place(&a->batch, &result, log.size_bytes ? NULL : &a->n_records);
    return REPLOG_OK;
}

static replog_status apply_work(struct applier *a, const struct applying *r) {
    const struct work_record *work = &r->value.WORK;
    job_store_apply(&a->batch,
                    log_table_find_consumer(a->logs.table, r->log, work->move.consumer.name), work);
    (void)change_consumer(a, r->log, &work->move, &(struct consumer){0});
    return REPLOG_OK;
}

static void end_job(struct applier *a, struct block_job job) {
    char name[REPLOG_MAX_NAME_BYTES + 1] = "";
    memcpy(name, job.consumer.data, job.consumer.size_bytes);
    job_store_end_job(&a->batch, log_table_find_consumer(a->logs.table, job.log, name), job.seq);
}

static replog_status apply_checkpoint_record(struct applier *a, const struct applying *r) {
    a->checkpoint = r->value.CHECKPOINT;
    a->checkpoint_touched = true;
    a->checkpoint_seq = r->stored.seq;
    consumer_table_checkpoint(default_consumers(a), &a->checkpoint);
    return REPLOG_OK;
}

/* Applies a PUT or DELETE of the default log. Those of named logs are applied as whole blocks. */
static inline replog_status apply_key(struct applier *a, const struct applying *r) {
    const replog_record *s = &r->stored;
    if (s->key_bytes == 0 || (r->header->flags & BLOCK_LOG)) return REPLOG_OK;
    store_batch_add(&a->batch, s->op == REPLOG_OP_PUT ? STORE_PUT : STORE_DELETE, s->seq,
                    (struct slice){s->key, s->key_bytes}, (struct slice){s->value, s->value_bytes});
    return REPLOG_OK;
}

/* Opens or closes a session. Entries of sessions that end are deleted at once. */
static replog_status apply_session(struct applier *a, const struct applying *r) {
    uint64_t seq = r->stored.seq;
    if (session_change(a->sessions, seq, &r->value.SESSION) != REPLOG_OK) return no_memory(r->err);
    if (r->value.SESSION.change == SESSION_OPENS && !touch(a, seq)) return no_memory(r->err);
    session_remove_ended(a->sessions, seq, evicted, a);
    return REPLOG_OK;
}

static replog_status apply_rejected(const struct applier *a, struct applying *r) {
    (void)a;
    r->rejected = r->value.REJECTED;
    return REPLOG_OK;
}

static replog_status apply_log(struct applier *a, struct applying *r) {
    r->value.LOG.term = r->header->term;
    return apply_logs_change(&a->logs, r->log, r->stored.seq, &r->value.LOG, r->err);
}

static replog_status apply_carry(struct applier *a, const struct applying *r) {
    return apply_logs_carry(&a->logs, r->stored.seq, &r->value.CARRY);
}

static replog_status apply_archive(struct applier *a, const struct applying *r) {
    return apply_logs_archive(&a->logs, r->log, r->stored.seq, &r->value.ARCHIVE);
}

static replog_status apply_record(struct applier *a, struct applying *r, const uint8_t *block) {
    if (r->stored.op > REPLOG_OP_COMMIT) {
        if (!record_is_in_place(r->stored.op, r->header, block)) return REPLOG_OK;
        replog_status status = record_decode(&r->stored, &r->value, r->err);
        if (status != REPLOG_OK) return status;
    }
    switch (r->stored.op) {
#define APPLY(type, place, value, decode, apply, ...)                                              \
    case REPLOG_OP_##type:                                                                         \
        return apply(a, r);
        RECORD_TYPES(APPLY)
    }
#ifdef REPLOG_TEST_LEVEL
    if (r->stored.op == (replog_op)LEVEL_TEST_OP)
        store_batch_add(&a->batch, STORE_META_PUT, r->stored.seq, slice_of_text("test"),
                        (struct slice){r->stored.value, r->stored.value_bytes});
#endif
    return REPLOG_OK;
}

static replog_status apply_block(struct applier *a, const struct block_header *h,
                                 const uint8_t *bytes, replog_error *err) {
    struct applying r; /* no initialiser, because `value` has several KiB */
    bool is_named = h->flags & BLOCK_LOG;
    r.rejected.condition = 0;
    if (is_named && !(h->flags & BLOCK_CONTROL)) {
        apply_logs_block(&a->logs, h, bytes);
    } else if (h->flags & (BLOCK_KEYED | BLOCK_CONTROL)) {
        r.header = h;
        r.log = is_named ? block_log_name(bytes, h->length) : (struct slice){0};
        r.err = err;
        for (struct block_walk walk = {0}; block_next(bytes, h, &walk, &r.stored);) {
            replog_status status = apply_record(a, &r, bytes);
            if (status != REPLOG_OK) return status;
        }
    }
    if (a->config.config.level >= LEVEL_WORK) {
        if (!is_named) a->n_records += block_data_count(h);
        if (h->flags & BLOCK_JOB) end_job(a, block_job_of(bytes, h->length, h->flags));
    }
    if (h->session == 0) return REPLOG_OK;
    const struct rejected_record *rejected = r.rejected.condition ? &r.rejected : NULL;
    if (session_append_block(a->sessions, h, bytes, rejected) != REPLOG_OK || !touch(a, h->session))
        return no_memory(err);
    session_remove_ended(a->sessions, block_last_seq(h), evicted, a);
    return REPLOG_OK;
}

/* ---- One batch */

/* Empties the batch. After an error, the batch is built again from the log. */
static void drop_batch(struct applier *a) {
    a->n_touched = 0;
    a->checkpoint_touched = a->config_touched = false;
    store_batch_clear(&a->batch);
    apply_logs_clear(&a->logs);
}

/* Begins a meta entry, and returns the buffer for its value. */
static struct buffer *add_meta(struct applier *a, const void *key, size_t key_bytes) {
    buffer_append(store_batch_key(&a->batch, STORE_META_PUT, 0), key, key_bytes);
    return store_batch_value(&a->batch);
}

void apply_put_config(struct store_batch *batch, const struct apply_config *config) {
    buffer_append(store_batch_key(batch, STORE_META_PUT, 0), CONFIG_ENTRY, sizeof CONFIG_ENTRY - 1);
    struct buffer *value = store_batch_value(batch);
    buffer_u64(value, config->seq);
    config_encode(&config->config, value);
}

static replog_status write_batch(struct applier *a, uint64_t applied, replog_error *err) {
    for (size_t i = 0; i < a->n_touched; i++) {
        uint8_t key[SESSION_KEY_BYTES];
        session_key(a->touched[i], key);
        if (!session_encode(a->sessions, a->touched[i], add_meta(a, key, sizeof key)))
            store_batch_undo(&a->batch); /* evicted by a later block */
    }
    if (a->checkpoint_touched) {
        uint8_t value[16];
        checkpoint_encode(&a->checkpoint, value);
        buffer_append(add_meta(a, CHECKPOINT_ENTRY, sizeof CHECKPOINT_ENTRY - 1), value,
                      sizeof value);
    }
    if (a->config_touched) apply_put_config(&a->batch, &a->config);
    if (a->n_records != a->n_stored_records) job_store_put_count(&a->batch, a->n_records);
    a->n_stored_records = a->n_records; /* load_meta resets both after an error */
    apply_logs_finish(&a->logs);
    replog_status status = store_batch_write(&a->batch, a->store, applied, err);
    a->store_failed = status != REPLOG_OK;
    if (status == REPLOG_OK) a->applied = applied;
    for (size_t i = 0; status == REPLOG_OK && a->on_log && i < a->logs.n_touched; i++)
        a->on_log(a->log_user, a->logs.touched[i].id);
    a->ahead = status != REPLOG_OK;
    drop_batch(a);
    return status;
}

/* ---- Reading blocks */

static struct blob_slice *first_given(struct applier *a) {
    return &a->given[a->given_head];
}

static void drop_given(struct applier *a) {
    blob_unref(first_given(a)->blob);
    a->given_head = (a->given_head + 1) % APPLY_MAX_GIVEN;
    a->n_given--;
}

void apply_give(struct applier *a, struct blob_slice blocks) {
    if (a->n_given == APPLY_MAX_GIVEN)
        blob_unref(blocks.blob);
    else
        a->given[(a->given_head + a->n_given++) % APPLY_MAX_GIVEN] = blocks;
}

/* Finds the block that begins at seq among the blocks in memory. Skips earlier blocks. */
static bool next_given(struct applier *a, uint64_t seq, struct block_header *h,
                       const uint8_t **bytes) {
    while (a->n_given > 0) {
        struct blob_slice *g = first_given(a);
        if (g->size_bytes == 0) { /* released only now, because *bytes of the last call pointed into
                                     it */
            drop_given(a);
            continue;
        }
        *bytes = g->blob->data + g->offset;
        CHECK(block_peek(*bytes, g->size_bytes, h, NULL) == REPLOG_OK);
        if (h->first_seq > seq) return false;
        g->offset += h->length;
        g->size_bytes -= h->length;
        if (h->first_seq == seq) return true;
    }
    return false;
}

static void close_reader(struct applier *a) {
    wal_reader_close(a->reader);
    a->reader = NULL;
}

/* Finds the block that begins at seq, in memory or in the log. *bytes is valid until the next call.
 * A reader ends with ABORTED if the log's tail is truncated. Committed blocks remain, so a new
 * reader finds them. */
static replog_status next_block(struct applier *a, uint64_t seq, uint64_t upto,
                                struct block_header *h, const uint8_t **bytes, replog_error *err) {
    a->logs.memory = NULL;
    if (next_given(a, seq, h, bytes)) {
        a->logs.memory = first_given(a)->blob;
        CHECK(block_last_seq(h) <= upto);
        return REPLOG_OK;
    }
    if (a->reader && a->reader_seq != seq) close_reader(a);
    replog_status status = REPLOG_ABORTED;
    for (int tries = 0; tries < READER_TRIES && status == REPLOG_ABORTED; tries++) {
        if (tries > 0) close_reader(a);
        status = a->reader ? REPLOG_OK : wal_reader_open(a->wal, seq, &a->reader, err);
        if (status == REPLOG_OK) status = wal_reader_next(a->reader, upto, h, bytes, err);
    }
    if (status == REPLOG_OK) a->read_bytes += h->length;
    a->reader_seq = status == REPLOG_OK ? block_last_seq(h) + 1 : seq;
    return status;
}

static bool batch_full(const struct applier *a) {
    return a->n_touched >= MAX_TOUCHED - 1 ||
           a->batch.bytes.size_bytes + a->batch.tail_bytes >= BATCH_BYTES ||
           a->logs.unpacked_bytes >= BATCH_BYTES;
}

replog_status apply_step(struct applier *a, uint64_t upto, size_t max_bytes, uint64_t *applied,
                         replog_error *err) {
    replog_status status = REPLOG_OK;
    uint64_t reached = a->applied;
    size_t done_bytes = 0;
    a->store_failed = false;
    if (a->ahead) {
        status = load_meta(a, err);
        a->store_failed = status != REPLOG_OK;
        if (status != REPLOG_OK) return status;
        a->ahead = false;
    }
    while (reached < upto && done_bytes < max_bytes && !batch_full(a) && !a->checkpoint_touched) {
        struct block_header h;
        const uint8_t *bytes;
        status = next_block(a, reached + 1, upto, &h, &bytes, err);
        if (status == REPLOG_NOT_FOUND) break;
        if (status == REPLOG_OK) status = apply_block(a, &h, bytes, err);
        if (status != REPLOG_OK) {
            a->ahead = true;
            drop_batch(a);
            goto out;
        }
        reached = block_last_seq(&h);
        done_bytes += h.length;
        a->cost += apply_cost_of(bytes, h.flags, h.n_records, h.length);
    }
    bool is_checkpoint = a->checkpoint_touched;
    status = reached > a->applied ? write_batch(a, reached, err) : REPLOG_OK;
    if (status == REPLOG_OK && is_checkpoint && a->on_checkpoint)
        a->on_checkpoint(a->user, a->checkpoint_seq);
    a->applied_bytes += done_bytes;
    if (status == REPLOG_OK) *applied = a->applied;
out:
    if (status != REPLOG_OK) close_reader(a);
    return status;
}

void apply_on_checkpoint(struct applier *a, void (*fn)(void *user, uint64_t seq), void *user) {
    a->on_checkpoint = fn;
    a->user = user;
}

void apply_on_log(struct applier *a, void (*fn)(void *user, uint64_t id), void *user) {
    a->on_log = fn;
    a->log_user = user;
}

void apply_on_invalid(struct applier *a, void (*fn)(void *user, uint64_t log_id, uint64_t seq),
                      void *user) {
    a->logs.on_invalid = fn;
    a->logs.user = user;
}

replog_status apply_flush(struct applier *a, uint64_t *checkpoint, replog_error *err) {
    /* an open reader would keep an old segment from being recycled */
    close_reader(a);
    replog_status status = a->store->ops->flush(a->store, checkpoint, err);
    a->store_failed = status != REPLOG_OK;
    return status;
}

bool apply_poll_flush(struct applier *a, uint64_t seq, bool *is_durable) {
    const struct store_ops *ops = a->store->ops;
    uint64_t durable_seq = 0;
    replog_error ignored;
    if (!ops->poll_flush || ops->poll_flush(a->store, seq, &durable_seq, &ignored)) return false;
    *is_durable = durable_seq >= seq;
    if (*is_durable) close_reader(a); /* as in apply_flush */
    return true;
}

uint64_t apply_cost(const struct applier *a) {
    return a->cost;
}

bool apply_store_failed(const struct applier *a) {
    return a->store_failed;
}

/* ---- Opening */

/* Empties a store that was being filled when the process ended. Such a store has applied_seq 0. */
static replog_status clear_partial(struct applier *a, replog_error *err) {
    const struct store_ops *ops = a->store->ops;
    const struct store_op clear = {.type = STORE_CLEAR};
    struct store_op first;
    struct store_scan *scan = NULL;
    uint64_t seq;
    if (ops->applied(a->store) > 0) return REPLOG_OK;
    replog_status status = ops->scan_open(a->store, NULL, &scan, &seq, err);
    if (status != REPLOG_OK) return status;
    status = ops->scan_next(scan, &first, err);
    ops->scan_close(scan);
    if (status == REPLOG_NOT_FOUND) return REPLOG_OK;
    return status == REPLOG_OK ? ops->write(a->store, &clear, 1, 0, err) : status;
}

replog_status apply_open(struct wal *wal, struct store *store, size_t max_sessions,
                         struct applier **applier, replog_error *err) {
    struct applier *a = calloc(1, sizeof *a);
    if (!a) return no_memory(err);
    replog_status status = REPLOG_OK;
    a->wal = wal;
    a->store = store;
    a->max_sessions = max_sessions;
    a->logs.batch = &a->batch;
    a->applied = store->ops->applied(store);
    uint64_t tail = wal_tail(wal).seq;
    /* The store lacks records before the log. It has to be filled again (seeding.c), and its
     * entries mean nothing until then. */
    if (a->applied < wal_base(wal).seq) a->applied = 0;
    if (a->applied > tail) {
        status = error_set(err, REPLOG_DATA_LOSS,
                           "the store has applied records up to %llu, but the log ends at %llu: "
                           "the log was lost or replaced. See \"A log has lost its end\" in "
                           "recovery.md",
                           (unsigned long long)a->applied, (unsigned long long)tail);
        goto out;
    }
    status = clear_partial(a, err);
    if (status == REPLOG_OK) status = load_meta(a, err);
out:
    if (status == REPLOG_OK)
        *applier = a;
    else
        apply_close(a);
    return status;
}

replog_status apply_reload(struct applier *a, replog_error *err) {
    close_reader(a);
    while (a->n_given > 0) drop_given(a);
    a->applied = a->store->ops->applied(a->store);
    return load_meta(a, err);
}

struct apply_state *apply_copy_state(const struct applier *a) {
    struct apply_state *state = calloc(1, sizeof *state);
    if (!state) return NULL;
    state->seq = a->applied;
    state->sessions = session_table_copy(a->sessions);
    state->logs = log_table_copy(a->logs.table);
    state->checkpoint = a->checkpoint;
    state->config = a->config;
    if (state->sessions && state->logs) return state;
    apply_state_free(state);
    return NULL;
}

void apply_state_free(struct apply_state *state) {
    if (!state) return;
    session_table_free(state->sessions);
    log_table_free(state->logs);
    free(state);
}

void apply_close(struct applier *a) {
    if (!a) return;
    while (a->n_given > 0) drop_given(a);
    close_reader(a);
    session_table_free(a->sessions);
    free(a->touched);
    log_table_free(a->logs.table);
    free(a->logs.touched);
    store_batch_free(&a->batch);
    free(a);
}

uint64_t apply_seq(const struct applier *a) {
    return a->applied;
}

uint64_t apply_durable_seq(const struct applier *a) {
    const struct store_ops *ops = a->store->ops;
    return ops->whole_seq ? min_u64(a->applied, ops->whole_seq(a->store)) : a->applied;
}

uint64_t apply_bytes(const struct applier *a) {
    return a->applied_bytes;
}

uint64_t apply_read_bytes(const struct applier *a) {
    return a->read_bytes;
}

const struct session_table *apply_sessions(const struct applier *a) {
    return a->sessions;
}

const struct log_table *apply_logs(const struct applier *a) {
    return a->logs.table;
}
struct checkpoint_record apply_checkpoint(const struct applier *a) {
    return a->checkpoint;
}

const struct apply_config *apply_config(const struct applier *a) {
    return &a->config;
}
