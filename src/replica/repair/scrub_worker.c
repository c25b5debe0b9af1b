#include "replica/repair/scrub_worker.h"

#include <stdlib.h>

#include "base/clock.h"
#include "replica/saved/age_file.h"
#include "replica/saved/time_file.h"
#include "replica/repair/eraser.h"
#include "replica/repair/history_mender.h"
#include "replica/repair/leftovers.h"
#include "replica/repair/remedy.h"
#include "replica/repair/room_maker.h"
#include "replica/repair/scrub_round.h"
#include "replica/repair/wal_mender.h"
#include "replica/replica_impl.h"

enum { SAVE_AGAIN_MS = 200 };

struct scrub_worker {
    struct scrub_worker_options options;
    struct worker *worker;
    atomic_bool stop;
    uint64_t end_due_ms; /* time of the next wal_save_end */
    struct scrub_round round;
    struct leftovers leftovers;
    struct room_maker room;
    struct eraser eraser;
    struct wal_mender *repair;
    struct history_mender *mender;
    struct remedy *remedy;
};

uint64_t scrub_worker_save_end(struct scrub_worker *s) {
    const struct scrub_worker_options *o = &s->options;
    uint64_t commit_seq = o->saves_commit ? atomic_load(o->readable_seq) : 0, pause_ms;
    replog_error err;
    replog_status status = wal_save_end(o->wal, commit_seq, &pause_ms, &err);
    if (status && status != REPLOG_RESOURCE_EXHAUSTED) o->inbox->fail(o->inbox->user, err.text);
    s->end_due_ms = clock_mono_ms() + pause_ms;
    return pause_ms;
}

static uint64_t step(void *user) {
    struct scrub_worker *s = user;
    struct replica *r = s->options.replica;
    uint64_t seq;
    if (atomic_load(&s->stop)) return WORKER_ENDS;
    time_file_save(s->options.time_file, false);
    uint64_t wait_ms = remedy_step(s->remedy);
    if (atomic_load(&r->must_restart)) return WORKER_SLEEPS;
    room_maker_step(&s->room);
    uint64_t now_ms = clock_mono_ms();
    uint64_t end_ms = now_ms < s->end_due_ms ? s->end_due_ms - now_ms : scrub_worker_save_end(s);
    wait_ms = min_u64(min_u64(wait_ms, end_ms), age_file_save(s->options.ages, false));
    wait_ms = min_u64(wait_ms, scrub_round_step(&s->round));
    wait_ms = min_u64(wait_ms, small_file_mender_step(&s->round.small_files));
    wait_ms = min_u64(wait_ms, history_mender_step(s->mender));
    wait_ms = min_u64(wait_ms, leftovers_step(&s->leftovers));
    wait_ms = min_u64(wait_ms, eraser_step(&s->eraser));
    wait_ms = min_u64(wait_ms, wal_mender_step(s->repair));
    bool is_repaired = wal_mender_is_done(s->repair, &seq);
    if (!damage_save(&r->damage, r->io->disk, r->wal, r->store_space.dir.text, false))
        wait_ms = min_u64(wait_ms, SAVE_AGAIN_MS);
    if (!is_repaired) return wait_ms;
    scrub_round_go_on(&s->round, seq);
    atomic_store(s->options.damaged, false);
    return 0;
}

struct scrub_worker *scrub_worker_new(const struct scrub_worker_options *options) {
    struct scrub_worker *s = calloc(1, sizeof *s);
    if (!s) return NULL;
    s->options = *options;
    s->leftovers.replica = s->room.replica = options->replica;
    scrub_round_init(&s->round, &s->options);
    s->repair = wal_mender_new(options->replica, options->writer, damage_wake, options->replica);
    s->eraser = (struct eraser){
        .replica = options->replica, .writer = options->writer, .mender = s->repair};
    s->mender = history_mender_new(options->replica, damage_wake, options->replica);
    s->remedy = remedy_new(options->replica);
    if (s->repair && s->mender && s->remedy) return s;
    scrub_worker_free(s);
    return NULL;
}

void scrub_worker_measure(struct scrub_worker *s) {
    room_maker_begin(&s->room);
}

/* Runs at normal priority to avoid priority inversion on the log's mutex. */
replog_status scrub_worker_start(struct scrub_worker *s, replog_error *err) {
    const struct replica_io *io = s->options.io;
    replog_status status = io->start(io->ctx, WORKER_SCRUB, "scrub", step, s, &s->worker, err);
    atomic_store(&s->options.replica->damage.worker, s->worker);
    return status;
}

bool scrub_worker_stop(struct scrub_worker *s, uint64_t timeout_ms) {
    const struct replica_io *io = s->options.io;
    atomic_store(&s->stop, true);
    if (s->worker && !io->join(io->ctx, s->worker, timeout_ms)) return false;
    remedy_close(s->remedy);
    scrub_round_save(&s->round);
    return true;
}

void scrub_worker_free(struct scrub_worker *s) {
    if (!s) return;
    const struct replica_io *io = s->options.io;
    atomic_store(&s->options.replica->damage.worker, NULL);
    if (s->worker) io->release(io->ctx, s->worker);
    scrub_round_free(&s->round);
    leftovers_free(&s->leftovers);
    wal_mender_free(s->repair);
    history_mender_free(s->mender);
    remedy_free(s->remedy);
    free(s);
}
