/* The state follows from the log alone. Rules that differ between versions therefore follow the
 * feature level of the last CONFIG (record/levels.h).
 *
 * The meta entries of the store:
 *   "checkpoint"                      the last applied CHECKPOINT: safe_seq, drop_upto (16 bytes)
 *   "config"                          the last applied CONFIG: its seq (8), then config.h
 *   "consumer/" + name                a consumer: next_seq (8), hold_limit_bytes (8), 1 if it holds
 *                                     the log, plus 2 if it was given up (1), and from LEVEL_PROOFS
 *                                     on placed_seq (8) unless it is 0
 *   "session/" + id (8, big-endian)   a session, in the form of session_stored.c */
#include "state/apply.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "record/levels.h"

#define SESSION_PREFIX   "session/"
#define CHECKPOINT_ENTRY "checkpoint"
#define CONFIG_ENTRY     "config"
#define CONSUMER_PREFIX  "consumer/"
enum {
    CONSUMER_PREFIX_BYTES = 9,
    CONSUMER_VALUE_BYTES = 17,
    CONSUMER_PLACED_BYTES = CONSUMER_VALUE_BYTES + 8,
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
    struct consumer_table *consumers;
    size_t max_sessions;
    struct checkpoint_record checkpoint;
    struct apply_config config;
    uint64_t applied, applied_bytes, read_bytes;
    uint64_t cost; /* see apply_cost */
    struct wal_reader *reader;
    uint64_t reader_seq;                      /* the next seq that the reader returns */
    struct blob_slice given[APPLY_MAX_GIVEN]; /* a ring; the first element may already be applied */
    size_t given_head, n_given;
    /* The next batch for the store. Its keys and values are in `bytes`. The buffer may move while
     * it grows. Drafts therefore contain offsets, which are converted to pointers when the batch is
     * complete. */
    struct draft *drafts;
    struct store_op *ops;
    size_t n_ops, capacity;
    struct buffer bytes;
    uint64_t *touched; /* sessions that this batch changes */
    size_t n_touched, touched_capacity;
    bool checkpoint_touched, config_touched;
    uint64_t checkpoint_seq; /* of the CHECKPOINT record in the batch */
    void (*on_checkpoint)(void *user, uint64_t seq);
    void *user;
    bool store_failed;
    bool ahead; /* a batch failed: sessions and checkpoint are ahead of the store */
};

struct part {
    size_t offset, size_bytes;
};
struct draft {
    enum store_op_type type;
    uint64_t seq;
    struct part key, value;
};

static struct part keep(struct applier *a, const void *data, size_t n) {
    struct part part = {a->bytes.size_bytes, n};
    buffer_append(&a->bytes, data, n);
    return part;
}

static bool push(struct applier *a, struct draft draft) {
    if (a->n_ops == a->capacity) {
        size_t capacity = a->capacity ? 2 * a->capacity : 64;
        struct draft *drafts = realloc(a->drafts, capacity * sizeof *drafts);
        if (drafts) a->drafts = drafts;
        struct store_op *ops = realloc(a->ops, capacity * sizeof *ops);
        if (ops) a->ops = ops;
        if (!drafts || !ops) return false;
        a->capacity = capacity;
    }
    a->drafts[a->n_ops++] = draft;
    return true;
}

static void session_key(uint64_t session, uint8_t key[SESSION_KEY_BYTES]) {
    memcpy(key, SESSION_PREFIX, SESSION_PREFIX_BYTES);
    for (int i = 0; i < 8; i++) key[8 + i] = (uint8_t)(session >> (56 - 8 * i));
}

static replog_status no_memory(replog_error *err) {
    return error_no_memory(err, "a store batch");
}

/* ---- Meta entries */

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

static replog_status load_consumer(struct applier *a, struct slice key, struct slice value,
                                   replog_error *err) {
    struct slice name = {key.data + CONSUMER_PREFIX_BYTES, key.size_bytes - CONSUMER_PREFIX_BYTES};
    struct consumer consumer = {0};
    bool is_placed = value.size_bytes == CONSUMER_PLACED_BYTES;
    if (!name_is_valid(name) || (value.size_bytes != CONSUMER_VALUE_BYTES && !is_placed))
        return error_set(err, REPLOG_DATA_LOSS, "the store's entry of a consumer is malformed");
    memcpy(consumer.name, name.data, name.size_bytes);
    consumer.next_seq = get_u64(value.data);
    consumer.hold_limit_bytes = get_u64(value.data + 8);
    consumer.holds = value.data[16] & 1;
    consumer.is_given_up = value.data[16] & 2;
    if (is_placed) consumer.placed_seq = get_u64(value.data + CONSUMER_VALUE_BYTES);
    return consumer_table_load(a->consumers, &consumer) ? REPLOG_OK : no_memory(err);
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
        load->status = load_consumer(load->a, key, value, load->err);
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

/* Loads sessions, consumers and checkpoint from the store. */
static replog_status load_meta(struct applier *a, replog_error *err) {
    struct session_table *before = a->sessions;
    struct consumer_table *consumers = a->consumers;
    struct checkpoint_record checkpoint = a->checkpoint;
    struct apply_config config = a->config;
    struct load load = {.a = a, .status = REPLOG_OK, .err = err};
    a->sessions = session_table_new(a->max_sessions);
    a->consumers = consumer_table_new();
    a->checkpoint = (struct checkpoint_record){0};
    a->config = (struct apply_config){0};
    replog_status status = a->sessions && a->consumers ? REPLOG_OK : no_memory(err);
    /* A store that is still being filled has applied_seq 0, and its entries mean nothing yet. */
    if (status == REPLOG_OK && a->applied > 0)
        status = a->store->ops->meta_each(a->store, load_entry, &load, err);
    if (status == REPLOG_OK) status = load.status;
    if (status == REPLOG_OK) session_set_level(a->sessions, a->config.config.level);
    if (status != REPLOG_OK) {
        session_table_free(a->sessions);
        consumer_table_free(a->consumers);
        a->sessions = before;
        a->consumers = consumers;
        a->checkpoint = checkpoint;
        a->config = config;
    } else {
        session_table_free(before);
        consumer_table_free(consumers);
        consumer_table_checkpoint(a->consumers, &a->checkpoint);
    }
    return status;
}

/* ---- One block */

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
    struct draft op = {.type = STORE_META_DELETE, .key = keep(a, key, sizeof key)};
    if (!push(a, op)) a->bytes.failed = true;
}

static replog_status apply_config_record(struct applier *a, struct slice value, replog_error *err) {
    replog_status status = config_decode(value, &a->config.config, err);
    if (status != REPLOG_OK) return status;
    session_set_level(a->sessions, a->config.config.level);
    if (!a->config.config.is_adoption) return REPLOG_OK;
    struct session_info info;
    session_clear(a->sessions, evicted, a);
    for (size_t at = 0; session_next_name(a->sessions, UINT64_MAX, &at, &info);)
        if (!touch(a, info.session)) return no_memory(err);
    return REPLOG_OK;
}

/* Writes a consumer to the batch, or deletes it. */
static bool push_consumer(struct applier *a, const struct consumer *c, bool is_deleted) {
    struct draft op = {.type = is_deleted ? STORE_META_DELETE : STORE_META_PUT};
    op.key = keep(a, CONSUMER_PREFIX, CONSUMER_PREFIX_BYTES);
    op.key.size_bytes += keep(a, c->name, strlen(c->name)).size_bytes;
    if (!is_deleted) {
        uint8_t value[CONSUMER_PLACED_BYTES];
        put_u64(value, c->next_seq);
        put_u64(value + 8, c->hold_limit_bytes);
        value[16] = (uint8_t)(c->holds + 2 * c->is_given_up);
        put_u64(value + CONSUMER_VALUE_BYTES, c->placed_seq);
        op.value = keep(a, value, c->placed_seq ? CONSUMER_PLACED_BYTES : CONSUMER_VALUE_BYTES);
    }
    return push(a, op);
}

static replog_status apply_consumer_record(struct applier *a, uint64_t seq, struct slice value,
                                           replog_error *err) {
    struct consumer_record record;
    struct consumer result;
    replog_status status = consumer_record_decode(value, &record, err);
    if (status != REPLOG_OK) return status;
    record.consumer.placed_seq = a->config.config.level >= LEVEL_PROOFS ? seq : 0;
    enum consumer_verdict verdict = consumer_table_apply(a->consumers, &record, &result);
    if (verdict == CONSUMER_NO_MEMORY) return no_memory(err);
    if (verdict != CONSUMER_DONE) return REPLOG_OK;
    return push_consumer(a, &result, record.change == CONSUMER_DELETE) ? REPLOG_OK : no_memory(err);
}

static replog_status apply_checkpoint_record(struct applier *a, struct slice value,
                                             replog_error *err) {
    replog_status status = checkpoint_decode(value, &a->checkpoint, err);
    if (status == REPLOG_OK) consumer_table_checkpoint(a->consumers, &a->checkpoint);
    return status;
}

static replog_status apply_record(struct applier *a, const replog_record *r, replog_error *err) {
    struct draft op = {.seq = r->seq};
    switch (r->op) {
    case REPLOG_OP_PUT:
    case REPLOG_OP_DELETE:
        if (r->key_bytes == 0) return REPLOG_OK;
        op.type = r->op == REPLOG_OP_PUT ? STORE_PUT : STORE_DELETE;
        op.key = keep(a, r->key, r->key_bytes);
        op.value = keep(a, r->value, r->value_bytes);
        return push(a, op) ? REPLOG_OK : no_memory(err);
    case REPLOG_OP_CHECKPOINT:
        a->checkpoint_touched = true;
        a->checkpoint_seq = r->seq;
        return apply_checkpoint_record(a, (struct slice){r->value, r->value_bytes}, err);
    case REPLOG_OP_CONSUMER:
        return apply_consumer_record(a, r->seq, (struct slice){r->value, r->value_bytes}, err);
    case REPLOG_OP_CONFIG:
        a->config_touched = true;
        a->config.seq = r->seq;
        return apply_config_record(a, (struct slice){r->value, r->value_bytes}, err);
    default:
#ifdef REPLOG_TEST_LEVEL
        if (r->op == (replog_op)LEVEL_TEST_OP) {
            op.type = STORE_META_PUT;
            op.key = keep(a, "test", 4);
            op.value = keep(a, r->value, r->value_bytes);
            return push(a, op) ? REPLOG_OK : no_memory(err);
        }
#endif
        return REPLOG_OK;
    }
}

/* Opens or closes a session. Entries of sessions that end are deleted at once. */
static replog_status apply_session_record(struct applier *a, const replog_record *r,
                                          replog_error *err) {
    struct session_record record;
    replog_status status =
        session_record_decode((struct slice){r->value, r->value_bytes}, &record, err);
    if (status != REPLOG_OK) return status;
    if (session_change(a->sessions, r->seq, &record) != REPLOG_OK) return no_memory(err);
    if (record.change == SESSION_OPENS && !touch(a, r->seq)) return no_memory(err);
    session_remove_ended(a->sessions, r->seq, evicted, a);
    return REPLOG_OK;
}

static replog_status apply_block(struct applier *a, const struct block_header *h,
                                 const uint8_t *bytes, replog_error *err) {
    struct rejected_record rejected;
    bool is_rejected = false;
    if (h->flags & (BLOCK_KEYED | BLOCK_CONTROL)) {
        struct block_walk walk = {0};
        replog_record record;
        while (block_next(bytes, h, &walk, &record)) {
            struct slice value = {record.value, record.value_bytes};
            replog_status status = record.op == REPLOG_OP_SESSION
                                       ? apply_session_record(a, &record, err)
                                       : apply_record(a, &record, err);
            if (record.op == REPLOG_OP_REJECTED && status == REPLOG_OK) {
                status = rejected_record_decode(value, &rejected, err);
                is_rejected = true;
            }
            if (status != REPLOG_OK) return status;
        }
    }
    if (h->session == 0) return REPLOG_OK;
    if (session_append(a->sessions, h, is_rejected ? &rejected : NULL) != REPLOG_OK ||
        !touch(a, h->session))
        return no_memory(err);
    session_remove_ended(a->sessions, block_last_seq(h), evicted, a);
    return REPLOG_OK;
}

/* ---- One batch */

/* Empties the batch. After an error, the batch is built again from the log. */
static void drop_batch(struct applier *a) {
    a->n_ops = 0;
    a->n_touched = 0;
    a->checkpoint_touched = a->config_touched = false;
    buffer_clear(&a->bytes);
    a->bytes.failed = false;
}

static bool add_config(struct applier *a) {
    struct draft op = {.type = STORE_META_PUT};
    op.key = keep(a, CONFIG_ENTRY, sizeof CONFIG_ENTRY - 1);
    size_t start = a->bytes.size_bytes;
    buffer_u64(&a->bytes, a->config.seq);
    config_encode(&a->config.config, &a->bytes);
    op.value = (struct part){start, a->bytes.size_bytes - start};
    return push(a, op);
}

static replog_status write_batch(struct applier *a, uint64_t applied, replog_error *err) {
    replog_status status = REPLOG_OK;
    for (size_t i = 0; i < a->n_touched; i++) {
        uint8_t key[SESSION_KEY_BYTES];
        session_key(a->touched[i], key);
        struct draft op = {.type = STORE_META_PUT, .key = keep(a, key, sizeof key)};
        size_t start = a->bytes.size_bytes;
        if (!session_encode(a->sessions, a->touched[i], &a->bytes))
            continue; /* evicted by a later block */
        op.value = (struct part){start, a->bytes.size_bytes - start};
        if (!push(a, op)) status = no_memory(err);
    }
    if (a->checkpoint_touched) {
        uint8_t value[16];
        checkpoint_encode(&a->checkpoint, value);
        struct draft op = {.type = STORE_META_PUT};
        op.key = keep(a, CHECKPOINT_ENTRY, sizeof CHECKPOINT_ENTRY - 1);
        op.value = keep(a, value, sizeof value);
        if (!push(a, op)) status = no_memory(err);
    }
    if (a->config_touched && !add_config(a)) status = no_memory(err);
    if (a->bytes.failed) status = no_memory(err);
    if (status == REPLOG_OK) {
        for (size_t i = 0; i < a->n_ops; i++) {
            const struct draft *d = &a->drafts[i];
            a->ops[i] =
                (struct store_op){.type = d->type,
                                  .seq = d->seq,
                                  .key = {a->bytes.data + d->key.offset, d->key.size_bytes},
                                  .value = {a->bytes.data + d->value.offset, d->value.size_bytes}};
        }
        status = a->store->ops->write(a->store, a->ops, a->n_ops, applied, err);
    }
    a->store_failed = status != REPLOG_OK;
    if (status == REPLOG_OK) a->applied = applied;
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

/* Finds the block that begins at seq among the blocks in memory. Skips earlier ones. */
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
    if (next_given(a, seq, h, bytes)) {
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
    return a->n_touched >= MAX_TOUCHED - 1 || a->bytes.size_bytes >= BATCH_BYTES;
}

replog_status apply_run(struct applier *a, uint64_t upto, size_t max_bytes, uint64_t *applied,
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
        if (h.flags & BLOCK_KEYED) a->cost += apply_cost_of(h.n_records, h.length);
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
    state->consumers = consumer_table_copy(a->consumers);
    state->checkpoint = a->checkpoint;
    state->config = a->config;
    if (state->sessions && state->consumers) return state;
    apply_state_free(state);
    return NULL;
}

void apply_state_free(struct apply_state *state) {
    if (!state) return;
    session_table_free(state->sessions);
    consumer_table_free(state->consumers);
    free(state);
}

void apply_close(struct applier *a) {
    if (!a) return;
    while (a->n_given > 0) drop_given(a);
    close_reader(a);
    session_table_free(a->sessions);
    consumer_table_free(a->consumers);
    free(a->touched);
    free(a->drafts);
    free(a->ops);
    buffer_free(&a->bytes);
    free(a);
}

uint64_t apply_seq(const struct applier *a) {
    return a->applied;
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

const struct consumer_table *apply_consumers(const struct applier *a) {
    return a->consumers;
}

struct checkpoint_record apply_checkpoint(const struct applier *a) {
    return a->checkpoint;
}

const struct apply_config *apply_config(const struct applier *a) {
    return &a->config;
}
