/* A round takes a read index for the settings and the topics, chooses a queue, and appends one
 * block. The headers are those of KIP-1191.
 *
 * A copy may be unreadable, or too large for its topic. After such a refusal the next letter goes
 * alone, and after another one without its copy, so that it does not block the queue. */
#include "server/kafka/share/letters.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "access/group_settings.h"
#include "base/clock.h"
#include "base/error.h"
#include "replica/read_source.h"
#include "server/kafka/connections/chore.h"
#include "server/kafka/groups/coordinator.h"

enum { MOST_LETTERS = 128, BLOCK_BYTES = 256 << 10, QUESTION_MS = 5000, RETRY_MS = 1000 };

struct share_letters {
    struct replica_request request; /* must be the first field */
    struct chore chore;
    enum { ASKS_NOTHING, ASKS_INDEX, ASKS_APPEND } question;
    atomic_bool is_answered;
    replog_error error;
    struct topics *topics; /* this and the next: of the round's read index */
    struct rights *rights;

    char group[GROUP_MAX_NAME_BYTES + 1];
    struct log_name log; /* empty: no queue is chosen */
    uint64_t log_id;
    struct share_settings settings;
    struct share_letter letters[MOST_LETTERS];
    size_t n, n_written;
    bool needs_keys; /* the topic is compacted */
    struct block_builder block;
};

/* ---- Under the coordinator's lock */

static void choose(void *user, struct tables *all) {
    struct share_letters *l = user;
    bool has_any = false;
    for (struct share_pair *pair = all ? TAILQ_FIRST(&all->shares.busy) : NULL; pair;
         pair = TAILQ_NEXT(pair, of_busy)) {
        struct share_group *g = pair->group;
        if (!job_window_count(&pair->queue.window, SET_PARKED)) continue;
        has_any = true;
        if (!l->topics || clock_mono_ms() < pair->retry_ms) continue;
        l->settings = group_settings_of(l->rights, g->name);
        share_group_configure(g, &l->settings);
        share_table_note(&all->shares, share_table_pair(g, pair->log_id));
        l->n =
            share_queue_list_parked(&pair->queue, l->letters, pair->n_refusals ? 1 : MOST_LETTERS);
        if (!l->n) continue;
        l->settings.copies_letters &= pair->n_refusals < 2;
        (void)snprintf(l->group, sizeof l->group, "%.*s", (int)g->name.size_bytes,
                       (const char *)g->name.data);
        (void)snprintf(l->log.text, sizeof l->log.text, "%s", pair->log);
        l->log_id = pair->log_id;
        TAILQ_REMOVE(&all->shares.busy, pair, of_busy);
        TAILQ_INSERT_TAIL(&all->shares.busy, pair, of_busy);
        return;
    }
    l->chore.port->has_letters = has_any;
}

static void conclude(void *user, struct tables *all) {
    const struct share_letters *l = user;
    const struct share_group *g =
        all ? share_table_find(&all->shares, slice_of_text(l->group)) : NULL;
    struct share_pair *pair = g ? share_table_pair(g, l->log_id) : NULL;
    if (!pair) return;
    if (l->error.status) pair->retry_ms = clock_mono_ms() + RETRY_MS;
    if (!l->error.status) pair->n_refusals = 0;
    pair->n_refusals +=
        l->error.status == REPLOG_INVALID_ARGUMENT || l->error.status == REPLOG_DATA_LOSS;
    for (size_t i = 0; i < l->n_written && !l->error.status; i++)
        share_queue_end_parked(&pair->queue, l->letters[i].offset);
    share_table_note(&all->shares, pair);
}

/* ---- The block */

static void add_header(struct buffer *headers, size_t *n, const char *name, struct slice value) {
    const struct record_header header = {.name = slice_of_text(name), .value = value};
    *n += !extras_add_header(headers, *n, &header, NULL);
}

static void add_number(struct buffer *headers, size_t *n, const char *name, uint64_t number) {
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    add_header(headers, n, name, slice_of_text(text));
}

/* Adds the next letter. With a record, it has its key, its value, and its headers that fit. */
static replog_status add_letter(struct share_letters *l, const replog_record *record) {
    const struct share_letter *letter = &l->letters[l->n_written++];
    const replog_record none = {.op = REPLOG_OP_PUT}, *r = record ? record : &none;
    struct extras extras = record ? block_extras_of(record) : (struct extras){0};
    struct buffer headers = {0};
    struct record_header old;
    struct slice topic = {0};
    uint64_t partition = 0;
    size_t n = 0;
    (void)topics_split_name(l->log.text, &topic, &partition);
    add_header(&headers, &n, "__dlq.errors.topic", topic);
    add_number(&headers, &n, "__dlq.errors.partition", partition);
    add_number(&headers, &n, "__dlq.errors.offset", letter->offset);
    add_header(&headers, &n, "__dlq.errors.group", slice_of_text(l->group));
    add_number(&headers, &n, "__dlq.errors.delivery.count", letter->attempts);
    add_header(&headers, &n, "__dlq.errors.message",
               slice_of_text(letter->is_rejected ? "the consumer has rejected the record"
                                                 : "the record has had its last delivery"));
    while (extras_next_header(&extras.headers, &old))
        if (old.name.size_bytes < 6 || memcmp(old.name.data, "__dlq.", 6) != 0)
            n += !extras_add_header(&headers, n, &old, NULL);
    extras = (struct extras){
        .flags = (record ? extras.flags & (EXTRA_EMPTY_KEY | EXTRA_NULL_VALUE) : EXTRA_NULL_VALUE) |
                 EXTRA_HEADERS,
        .headers = {headers.data, headers.size_bytes}};
    char own_key[REPLOG_MAX_NAME_BYTES + 24];
    (void)snprintf(own_key, sizeof own_key, "%s@%" PRIu64, l->log.text, letter->offset);
    const bool has_own_key = l->needs_keys && !r->key_bytes;
    const struct slice key =
        has_own_key ? slice_of_text(own_key) : (struct slice){r->key, r->key_bytes};
    if (has_own_key) extras.flags = EXTRA_HEADERS;
    replog_status status = headers.failed ? error_no_memory(&l->error, "a dead letter")
                                          : block_add_with(&l->block, r->op, key,
                                                           (struct slice){r->value, r->value_bytes},
                                                           &extras, &l->error);
    buffer_free(&headers);
    return status;
}

/* Reads the first block that has a record from the offset on. */
static replog_status read_block(struct share_letters *l, struct read_source *s, uint64_t offset,
                                struct source_block *block) {
    const bool is_kept = read_source_is_kept(s, offset);
    uint64_t seq = 0;
    replog_status status = is_kept ? read_source_open_kept(s, offset, &l->error)
                                   : read_source_find_offset(s, offset, &seq, &l->error);
    for (block->is_pending = !is_kept && !seq; !status && !block->is_pending;
         seq = max_u64(seq, block->last_seq + 1)) {
        status = is_kept ? read_source_next_kept(s, block, &l->error)
                         : read_source_next(s, seq, UINT64_MAX, block, &l->error);
        if (!status && block->is_end && is_kept) block->bytes = NULL;
        if (!status && block->is_end && is_kept) return REPLOG_OK;
        if (status || block->is_end) break;
        if (block->bytes && block->offset + block_data_count(&block->header) > offset)
            return REPLOG_OK;
    }
    return status ? status : error_set(&l->error, REPLOG_ABORTED, "the record is not at hand yet");
}

/* Adds the first letter, and the further ones of its block. A dropped record has no copy. */
static replog_status add_copies(struct share_letters *l, struct read_source *s) {
    struct source_block block = {0};
    replog_record record;
    replog_status status = read_source_begin(s, l->log_id, &l->error);
    const uint64_t first = l->letters[0].offset;
    if (!status && first >= log_state_start_offset(&s->log))
        status = read_block(l, s, first, &block);
    if (status) return status;
    if (!block.bytes || block.offset > first) return add_letter(l, NULL);
    uint64_t offset = block.offset, end = offset + block_data_count(&block.header);
    for (struct block_walk at = {0};
         !status && offset < end && l->n_written < l->n &&
         (!l->n_written || l->block.blob->size_bytes + block.header.length < BLOCK_BYTES) &&
         block_next(block.bytes, &block.header, &at, &record);
         offset++)
        if (offset == l->letters[l->n_written].offset) status = add_letter(l, &record);
    return status;
}

/* Returns the block, or NULL: after an error, or if its records are in that topic already. */
static struct blob *build(struct share_letters *l, struct core_append *append) {
    const char *name = l->settings.consumer.policy.dead_letter;
    const struct topic_log *first = name[0] ? topics_find(l->topics, slice_of_text(name)) : NULL;
    struct read_source source = {.replica = l->chore.port->s->replica,
                                 .visibility.takes_uncommitted = true};
    struct slice topic = {0};
    uint64_t partition = 0;
    (void)topics_split_name(l->log.text, &topic, &partition);
    l->n_written = slice_is(topic, name) ? l->n : 0;
    if (!first) (void)error_set(&l->error, REPLOG_NOT_FOUND, "create the topic %s", name);
    if (first && l->settings.copies_letters && access_has_tls(l->chore.port->s) &&
        group_settings_are_unconfirmed(l->rights, slice_of_text(l->group)))
        (void)error_set(&l->error, REPLOG_FAILED_PRECONDITION,
                        "the group's settings were made without TLS: see 'replog acl confirm'");
    if (!first || l->error.status || l->n_written) return NULL;
    l->needs_keys = topic_has_kept(first->topic);
    memcpy(source.log.name, l->log.text, sizeof l->log.text);
    block_begin(&l->block);
    l->block.may_be_large = true;
    replog_status status = l->settings.copies_letters ? add_copies(l, &source) : REPLOG_OK;
    while (!status && !l->settings.copies_letters && l->n_written < l->n)
        status = add_letter(l, NULL);
    read_source_close(&source);
    if (status) {
        block_builder_free(&l->block);
        return NULL;
    }
    if (l->block.n_records > 1) block_add_control(&l->block, REPLOG_OP_COMMIT, (struct slice){0});
    const struct log_name log =
        topics_log_name(slice_of_text(name), partition % topics_count_partitions(first));
    block_set_log(&l->block, slice_of_text(log.text));
    struct blob *block = block_finish(&l->block, &append->n_records, &append->flags);
    if (!block) (void)error_no_memory(&l->error, "dead letters");
    return block;
}

/* ---- Rounds */

static void answered(struct replica_request *request, const struct replica_reply *reply) {
    struct share_letters *l = (struct share_letters *)(void *)request;
    replica_reply_copy_error(reply, &l->error);
    if (reply->status == REPLOG_OK && l->question == ASKS_INDEX) {
        const struct log_table *logs = reply->read_index.logs;
        l->topics = topics_copy(l->chore.port, logs, reply->read_index.logs_version);
        l->rights = rights_ref(log_table_rights(logs));
    }
    atomic_store(&l->is_answered, true);
    chore_wake(&l->chore);
}

static void ask(struct share_letters *l, const struct core_event *event) {
    struct replica *replica = l->chore.port->s->replica;
    l->question = event->type == CORE_EV_APPEND ? ASKS_APPEND : ASKS_INDEX;
    l->request = (struct replica_request){.done = answered};
    if (replica_ask(replica, &l->request, event, clock_mono_ms() + QUESTION_MS, &l->error))
        l->question = ASKS_NOTHING;
    else
        replica_help(replica);
}

static void forget_index(struct share_letters *l) {
    topics_release(l->topics);
    rights_unref(l->rights);
    l->topics = NULL;
    l->rights = NULL;
}

static void end_round(struct share_letters *l) {
    if (l->error.status && l->error.status != REPLOG_ABORTED)
        log_problem(&l->chore.port->s->log, LOG_WARN, "dead_letters_failed",
                    log_text("group", l->group), log_text("log", l->log.text),
                    log_text("error", l->error.text));
    coordinator_visit(l->chore.port->coordinator, conclude, l);
    chore_wake(&l->chore);
}

static void write_letters(struct share_letters *l) {
    struct core_event event = {.type = CORE_EV_APPEND};
    l->log.text[0] = '\0';
    coordinator_visit(l->chore.port->coordinator, choose, l);
    if (l->log.text[0]) event.append.block = build(l, &event.append);
    forget_index(l);
    if (event.append.block) ask(l, &event);
    blob_unref(event.append.block);
    if (l->log.text[0] && !l->question) end_round(l);
}

static void run(struct chore *chore) {
    struct share_letters *l =
        (struct share_letters *)(void *)((char *)chore - offsetof(struct share_letters, chore));
    const unsigned question = l->question;
    chore_plan(chore, READ_BULK, clock_mono_ms() + RETRY_MS / 10);
    if (question && !atomic_exchange(&l->is_answered, false)) return;
    l->question = ASKS_NOTHING;
    if (question == ASKS_APPEND)
        end_round(l);
    else if (question == ASKS_INDEX)
        write_letters(l);
    else if (chore->port->has_letters)
        ask(l, &(struct core_event){.type = CORE_EV_READ_INDEX, .read_index.needs_names = true});
}

struct share_letters *share_letters_new(struct kafka_port *port) {
    struct share_letters *l = calloc(1, sizeof *l);
    if (l) chore_init(&l->chore, port, run);
    return l;
}

void share_letters_free(struct share_letters *l) {
    if (l) forget_index(l);
    free(l);
}

void share_letters_tick(struct share_letters *l, uint64_t now_ms) {
    chore_tick(&l->chore, now_ms);
}
