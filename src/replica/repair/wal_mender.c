#include "replica/repair/wal_mender.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/logger.h"
#include "rpc/intake.h"
#include "wal/repair.h"
#include "wire/peers/repair.h"

enum {
    LOOK_MS = 20,         /* interval between two looks at work that does not wake this one */
    RETRY_FIRST_MS = 250, /* delay after all members were asked in vain; it doubles */
    RETRY_MAX_MS = 16000,
    LOST_BACKOFF_MS = 8000 /* the attempts up to this delay outlast DAMAGE_PATIENCE_MS */
};

enum state { WATCHES, SEALS, FETCHES, INSTALLS };

struct wal_mender {
    struct replica *replica;
    struct write_worker *writer;
    struct intake *intake;
    enum state state;
    uint64_t seq;  /* of the damage */
    bool rewrites; /* there is no damage: the first segment loses its trimmed blocks */
    uint64_t erase_seq, erased_seq; /* no file should have the blocks up to here; none has */
    struct wal_repair *segment;     /* NULL: none is being rebuilt */
    struct wal_repair_outcome outcome;
    unsigned next_peer; /* index in the list of members */
    uint64_t round_seq; /* end of the new segment when the first member was asked last */
    bool asks;          /* there is a call */
    uint64_t retry_ms, backoff_ms, repaired_seq, installed_seq;
    replog_error err;
};

struct wal_mender *wal_mender_new(struct replica *r, struct write_worker *writer,
                                  void (*wake)(void *user), void *user) {
    struct wal_mender *repair = calloc(1, sizeof *repair);
    if (!repair) return NULL;
    repair->replica = r;
    repair->writer = writer;
    repair->intake = intake_new(wake, user);
    if (repair->intake) return repair;
    free(repair);
    return NULL;
}

void wal_mender_free(struct wal_mender *r) {
    if (!r) return;
    intake_free(r->intake);
    wal_repair_free(r->segment);
    free(r);
}

bool wal_mender_is_done(struct wal_mender *r, uint64_t *seq) {
    *seq = r->repaired_seq;
    r->repaired_seq = 0;
    return *seq > 0;
}

bool wal_mender_erase_trimmed(struct wal_mender *r, uint64_t base_seq) {
    r->erase_seq = base_seq;
    r->erased_seq = max_u64(r->erased_seq, wal_oldest_file_seq(replica_log(r->replica)) - 1);
    return r->erased_seq >= base_seq;
}

static uint64_t pause_repairs(struct wal_mender *r) {
    r->backoff_ms = min_u64(max_u64(2 * r->backoff_ms, RETRY_FIRST_MS), RETRY_MAX_MS);
    r->retry_ms = clock_mono_ms() + r->backoff_ms;
    return r->backoff_ms;
}

static uint64_t give_up(struct wal_mender *r) {
    if (!r->rewrites)
        log_problem(replica_logger(r->replica), LOG_WARN, "repair_failed",
                    log_object(log_u64("seq", r->seq)), log_text("error", r->err.text));
    wal_repair_free(r->segment);
    r->segment = NULL;
    r->state = WATCHES;
    return pause_repairs(r);
}

/* Passes work to the thread that writes the log. */
static uint64_t order(struct wal_mender *r, enum state state) {
    r->state = state;
    atomic_store(&r->outcome.is_known, false);
    write_worker_repair(r->writer, state == INSTALLS ? r->segment : NULL, &r->outcome);
    return LOOK_MS;
}

/* ---- Fetching the blocks */

/* Requests the blocks from the next member. Returns false if all were asked. */
static bool ask_next(struct wal_mender *r) {
    struct replica_view view;
    replica_view(r->replica, &view);
    while (r->next_peer < view.config.n_members) {
        uint64_t peer = view.config.members[r->next_peer++].incarnation;
        struct rpc_channel *channel = replica_channel(r->replica, peer);
        if (!channel) continue;
        struct buffer request = {0};
        log_encode_request(&request, wal_repair_pos(r->segment).seq + 1,
                           wal_repair_to(r->segment).seq);
        intake_start(r->intake, channel, "/replog.v1.Peer/Log", NULL,
                     (struct slice){request.data, request.size_bytes});
        buffer_free(&request);
        r->asks = true;
        return true;
    }
    return false;
}

static uint64_t begin(struct wal_mender *r) {
    struct wal *wal = replica_log(r->replica);
    r->seq = wal_damaged_seq(wal);
    if (r->seq && r->rewrites) r->retry_ms = r->backoff_ms = 0;
    r->rewrites = !r->seq && r->erased_seq < r->erase_seq;
    if (r->rewrites) r->seq = wal_first_seq(wal);
    uint64_t now_ms = clock_mono_ms();
    if (r->seq == 0) return WORKER_SLEEPS;
    if (now_ms < r->retry_ms) return r->retry_ms - now_ms;
    replog_status status = wal_repair_begin(wal, r->seq, &r->segment, &r->err);
    if (status == REPLOG_FAILED_PRECONDITION) return order(r, SEALS);
    if (status == REPLOG_OUT_OF_RANGE && !r->rewrites) {
        wal_forget_damage(wal, r->seq, r->seq); /* it was trimmed or truncated */
        r->repaired_seq = wal_first_seq(wal);
        return 0;
    }
    if (status != REPLOG_OK) return give_up(r);
    r->next_peer = 0;
    r->round_seq = wal_repair_from(r->segment).seq;
    r->state = FETCHES;
    error_set(&r->err, REPLOG_UNAVAILABLE, "there is no other member");
    return 0;
}

/* Copies blocks that are whole in the damaged file. Returns false if the next one is not. */
static bool copy_own(struct wal_mender *r) {
    struct wal *wal = replica_log(r->replica);
    struct wal_reader *reader = NULL;
    uint64_t before_seq = wal_repair_pos(r->segment).seq, to_seq = wal_repair_to(r->segment).seq;
    replog_error ignored;
    struct block_header h;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal, before_seq + 1, &reader, &ignored);
    while (status == REPLOG_OK) {
        status = wal_reader_next(reader, to_seq, &h, &bytes, &ignored);
        if (status == REPLOG_OK)
            status = wal_repair_add(r->segment, (struct slice){bytes, h.length}, &ignored);
    }
    wal_reader_close(reader);
    return wal_repair_pos(r->segment).seq > before_seq;
}

/* Takes the next blocks from another source. Each may have damage elsewhere in the segment, so all
 * are asked again after some progress. */
static uint64_t next_source(struct wal_mender *r) {
    uint64_t seq = wal_repair_pos(r->segment).seq;
    if (seq == wal_repair_to(r->segment).seq) return order(r, INSTALLS);
    if (r->rewrites) return copy_own(r) ? 0 : give_up(r);
    if (ask_next(r)) return LOOK_MS;
    if (!copy_own(r) && seq == r->round_seq) {
        if (r->backoff_ms >= LOST_BACKOFF_MS) wal_note_lost_blocks(replica_log(r->replica));
        return give_up(r);
    }
    r->round_seq = wal_repair_pos(r->segment).seq;
    r->next_peer = 0;
    return 0;
}

static uint64_t fetch(struct wal_mender *r) {
    struct slice message, blocks;
    if (!r->asks) return next_source(r);
    replog_error end;
    enum intake_state state = intake_peek(r->intake, &message, &end);
    if (state == INTAKE_WAITS) return LOOK_MS;
    replog_status status = REPLOG_OK;
    if (state == INTAKE_MESSAGE) {
        status = log_decode_reply(message.data, message.size_bytes, &blocks)
                     ? wal_repair_add(r->segment, blocks, &r->err)
                     : error_set(&r->err, REPLOG_DATA_LOSS, "a reply is malformed");
        if (status == REPLOG_OK) {
            intake_drop(r->intake);
            return 0;
        }
    }
    if (!intake_end(r->intake)) return LOOK_MS;
    r->asks = false;
    if (status == REPLOG_OK && end.status != REPLOG_OK) r->err = end;
    return 0;
}

/* ---- Results of the writer */

static uint64_t installed(struct wal_mender *r) {
    uint64_t from = wal_repair_from(r->segment).seq + 1, to = wal_repair_to(r->segment).seq;
    if (r->outcome.error.status != REPLOG_OK) {
        r->err = r->outcome.error;
        return give_up(r);
    }
    wal_repair_free(r->segment);
    r->segment = NULL;
    r->state = WATCHES;
    if (r->rewrites) {
        r->erased_seq = max_u64(r->erased_seq, from - 1);
        return r->backoff_ms = 0;
    }
    log_event(replica_logger(r->replica), LOG_INFO, "segment_repaired", log_u64("first_seq", from),
              log_u64("last_seq", to));
    wal_forget_damage(replica_log(r->replica), from, to);
    if (from == r->installed_seq) /* the disk has not returned the last copy either */
        (void)pause_repairs(r);
    else
        r->backoff_ms = 0;
    r->repaired_seq = r->installed_seq = from;
    return 0;
}

uint64_t wal_mender_step(struct wal_mender *r) {
    if (r->state == WATCHES) return begin(r);
    if (r->state == FETCHES) return fetch(r);
    if (!atomic_load(&r->outcome.is_known)) return LOOK_MS;
    if (r->state == INSTALLS) return installed(r);
    r->state = WATCHES;
    r->err = r->outcome.error;
    return r->outcome.error.status == REPLOG_OK ? 0 : give_up(r);
}
