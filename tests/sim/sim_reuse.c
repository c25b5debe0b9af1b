#include "sim_reuse.h"

#include <inttypes.h>

#include "base/check.h"
#include "record/levels.h"
#include "kafka/batches/packed.h"

enum { EVERY_BLOCKS = 32, PATIENCE_MS = 2000 };
#define REUSE_TOKEN (UINT64_MAX - (UINT64_C(1) << 22)) /* less than the tokens of sim_witness.c */

void sim_reuse_free(struct sim_reuse *reuse) {
    for (size_t i = 0; i < SIM_REUSE_SESSIONS; i++) buffer_free(&reuse->last[i].records);
}

/* Builds the records of the original for the default log. Unless the original is in a named log,
 * one byte of a value is changed, or added. */
static struct blob *forge(const struct block_header *h, const struct buffer *original,
                          struct core_append *append) {
    struct block_builder b;
    struct block_walk walk = {0};
    struct buffer value = {0};
    replog_record r;
    bool is_changed = original->size_bytes && h->flags & BLOCK_LOG;
    block_begin(&b);
    while (original->size_bytes && block_next(original->data, h, &walk, &r)) {
        if (r.op == REPLOG_OP_COMMIT) break;
        buffer_clear(&value);
        if (r.value_bytes) buffer_append(&value, r.value, r.value_bytes);
        if (r.value_bytes && !is_changed) value.data[r.value_bytes - 1] ^= 1;
        is_changed |= r.value_bytes > 0;
        CHECK(!block_add(&b, r.op, (struct slice){r.key, r.key_bytes},
                         (struct slice){value.data, value.size_bytes}, NULL));
    }
    if (!is_changed)
        CHECK(!block_add(&b, REPLOG_OP_PUT, (struct slice){0},
                         (struct slice){(const uint8_t *)"?", 1}, NULL));
    if (h->flags & BLOCK_BATCH || b.n_records > 1)
        block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    buffer_free(&value);
    return block_finish(&b, &append->n_records, &append->flags);
}

static void use_again(struct sim *sim, const struct sim_reuse *reuse, size_t i) {
    const struct block_header *h = &reuse->last[i].header;
    struct sim_member *m = sim_member_leader(sim);
    if (!m || !h->session) return;
    struct core_event ev = {.type = CORE_EV_APPEND,
                            .token = REUSE_TOKEN,
                            .deadline_ms = sim_member_mono_ms(m) + PATIENCE_MS,
                            .append = {.session = h->session, .number = h->session_seq}};
    ev.append.block = forge(h, &reuse->last[i].records, &ev.append);
    CHECK(ev.append.block);
    sim_note(sim, (unsigned)m->id, "number used again; session, number", h->session,
             h->session_seq);
    sim_node_post(sim, m->id, &ev);
    blob_unref(ev.append.block);
}

void sim_reuse_committed(struct sim *sim, struct sim_reuse *reuse, const struct block_header *h,
                         const uint8_t *bytes) {
    struct config config;
    if (config_find_in_block(bytes, h, &config)) reuse->has_proofs = config.level >= LEVEL_PROOFS;
    /* With --sync none, a committed number can become free again. */
    if (!reuse->has_proofs || sim->sync == SIM_SYNC_NONE) return;
    if (h->session) {
        size_t i = h->session % SIM_REUSE_SESSIONS;
        reuse->last[i].header = *h;
        buffer_clear(&reuse->last[i].records);
        struct blob *plain = NULL;
        if (!(h->flags & BLOCK_CONTROL) &&
            !kafka_unpack(&bytes, &reuse->last[i].header, &plain, NULL))
            buffer_append(&reuse->last[i].records, bytes, reuse->last[i].header.length);
        blob_unref(plain);
    }
    bool is_due = h->term != reuse->term || ++reuse->n_blocks % EVERY_BLOCKS == 0;
    for (size_t i = 0; is_due && i < SIM_REUSE_SESSIONS; i++) use_again(sim, reuse, i);
    reuse->term = h->term;
}

bool sim_reuse_reply(struct sim *sim, const struct replica_reply *reply) {
    if (reply->token != REUSE_TOKEN) return false;
    sim->counters.client_checks++;
    if (reply->status == REPLOG_OK)
        sim_fail(sim,
                 "[reuse] other records with the used number %" PRIu64 " get the result of seq "
                 "%" PRIu64,
                 reply->append.number, reply->append.first_seq);
    return true;
}
