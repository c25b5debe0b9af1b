/* Tests clusters with named logs: TRIM, CARRY, the sessions of tenants, and reads. Most tests are
 * the scenario of a deliberate bug in tests/sim/mutants.txt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "replica_world.h"
#include "sim_io.h"
#include "sim_rpc.h"
#include "base/error.h"
#include "replica/inside.h"
#include "runs/files.h"
#include "state/entries/history.h"
#include "state/entries/timer_store.h"
#include "wire/read.h"
#include "wire/request.h"

enum { HOLD_ID = 7, BIG_BYTES = 20000 }; /* a segment has three big records */
enum { MAX_SESSIONS = 4 };               /* the share of a tenant is one */
enum reader { BACKUP, SCAN };

static struct world *w;
static uint64_t leader, follower;

static int start_with(unsigned max_sessions) {
    w = world_new(3, 1);
    w->options->stall_ms = 60000; /* a store that applies nothing counts as slow, not as stuck */
    w->sim->max_sessions = max_sessions;
    world_start_all(w);
    leader = world_leader(w, 10000);
    follower = leader % 3 + 1;
    return leader && world_settle(w, 5000) ? 0 : -1;
}

static int start(void **state) {
    (void)state;
    return start_with(MAX_SESSIONS);
}

static int start_for_many(void **state) {
    (void)state;
    return start_with(1000);
}

static int finish(void **state) {
    (void)state;
    world_free(w);
    return 0;
}

static struct sim_member *member(uint64_t id) {
    return sim_member(w->sim, id);
}

static void succeeds(uint64_t token) {
    assert_int_equal(world_wait(w, token, 10000), REPLOG_OK);
}

static void create(const char *name, uint64_t retain_bytes) {
    const struct log_record record = {.change = LOG_CREATE, .retain_bytes = retain_bytes};
    succeeds(world_post(
        w, leader,
        (struct core_event){.type = CORE_EV_LOG, .log = {.name = name, .record = &record}}));
    assert_true(world_settle(w, 5000));
}

/* Appends n batches of one record. A name NULL is the default log. */
static void append(const char *name, unsigned n, size_t value_bytes) {
    static const uint8_t zeros[BIG_BYTES];
    while (n-- > 0) {
        struct core_event event = {.type = CORE_EV_APPEND, .append = {.ack = ACK_QUORUM}};
        struct block_builder b;
        block_begin(&b);
        assert_int_equal(block_add(&b, REPLOG_OP_PUT, (struct slice){0},
                                   (struct slice){zeros, value_bytes}, NULL),
                         REPLOG_OK);
        if (name) block_set_log(&b, slice_of_text(name));
        event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
        block_builder_free(&b);
        succeeds(world_post(w, leader, event));
        blob_unref(event.append.block);
    }
}

static void hold(uint64_t id, enum reader reader) {
    succeeds(world_post(w, id,
                        (struct core_event){.type = CORE_EV_HOLD,
                                            .hold = {HOLD_ID, .is_after_store = reader == SCAN}}));
    world_run(w, 300); /* the leader learns of it */
}

static void end_hold(uint64_t id) {
    sim_node_post(w->sim, id, &(struct core_event){.type = CORE_EV_MOVE_HOLD, .hold.id = HOLD_ID});
}

static void flush_stores(void) {
    succeeds(world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false));
}

static struct log_state stored(const char *name) {
    struct log_state state;
    assert_int_equal(history_find_log(replica_any_store(member(leader)->replica),
                                      slice_of_text(name), &state, NULL),
                     REPLOG_OK);
    return state;
}

static bool is_trimmed(const char *name) {
    return stored(name).dropped.records > 0;
}

/* ---- TRIM */

static void a_backup_holds_only_the_wal(void **state) {
    (void)state;
    create("log", BIG_BYTES);
    hold(leader, BACKUP);
    hold(follower, BACKUP);
    append("log", 20, BIG_BYTES);
    world_run(w, 10000);
    assert_int_equal(stored("log").dropped.records, 19);
    for (uint64_t id = 1; id <= 3; id++) assert_int_equal(wal_first_seq(member(id)->wal), 1);
}

static void a_scan_holds_named_logs(void **state) {
    (void)state;
    create("log", BIG_BYTES);
    const uint64_t members[] = {leader, follower};
    for (unsigned i = 0; i < 2; i++) {
        uint64_t n_before = stored("log").end.records;
        hold(members[i], SCAN);
        append("log", 3, BIG_BYTES);
        world_run(w, 10000);
        assert_int_equal(stored("log").dropped.records, n_before);
        end_hold(members[i]);
        world_run(w, 10000);
        assert_int_equal(stored("log").dropped.records, n_before + 2);
    }
}

static void nothing_is_trimmed_during_a_transfer(void **state) {
    (void)state;
    struct core_event transfer = {.type = CORE_EV_TRANSFER, .transfer.id = follower};
    create("log", BIG_BYTES);
    hold(leader, SCAN);
    append("log", 3, BIG_BYTES);
    flush_stores();
    world_mute(w, leader, follower, true); /* it never learns that it should campaign */
    sim_node_post(w->sim, leader, &transfer);
    end_hold(leader);
    for (int i = 0; i < 50; i++) {
        world_run(w, 100);
        sim_node_post(w->sim, leader, &transfer);
    }
    assert_false(is_trimmed("log"));
    world_run(w, 10000);
    assert_true(is_trimmed("log"));
}

enum { N_LOGS = 100, BIG_EVERY = 25 };

static const char *name_of(unsigned i) {
    static char name[8];
    snprintf(name, sizeof name, "%03u", i);
    return name;
}

static unsigned count_trimmed(unsigned every) {
    unsigned n = 0;
    for (unsigned i = 0; i < N_LOGS; i += every) n += is_trimmed(name_of(i));
    return n;
}

/* The big logs are so far apart that one round in the order of names cannot reach them all. */
static void the_logs_with_the_largest_excess_are_trimmed_first(void **state) {
    (void)state;
    for (unsigned i = 0; i < N_LOGS; i++) create(name_of(i), 1);
    hold(leader, SCAN);
    for (unsigned i = 0; i < N_LOGS; i++) append(name_of(i), 2, i % BIG_EVERY ? 1 : BIG_BYTES);
    flush_stores();
    end_hold(leader);
    for (int i = 0; i < 30 && count_trimmed(1) == 0; i++) world_run(w, 100);
    world_run(w, 300);
    assert_int_equal(count_trimmed(BIG_EVERY), N_LOGS / BIG_EVERY);
    assert_in_range(count_trimmed(1), 1, N_LOGS / 2);
    world_run(w, 5000);
    assert_int_equal(count_trimmed(1), N_LOGS);
}

static void many_logs_expire_in_time(void **state) {
    (void)state;
    const struct log_record record = {.change = LOG_CREATE, .retain_ms = 2000};
    for (unsigned i = 0; i < N_LOGS; i++)
        succeeds(world_post(w, leader,
                            (struct core_event){.type = CORE_EV_LOG,
                                                .log = {.name = name_of(i), .record = &record}}));
    hold(leader, SCAN);
    for (unsigned i = 0; i < N_LOGS; i++) append(name_of(i), 1, 1);
    world_run(w, 4000);
    flush_stores();
    assert_int_equal(count_trimmed(1), 0);
    end_hold(leader);
    for (int i = 0; i < 30 && count_trimmed(1) == 0; i++) world_run(w, 100);
    world_run(w, 600);
    assert_int_equal(count_trimmed(1), N_LOGS);
}

/* ---- CARRY */

enum { N_SEGMENTS = 30, MOST_SEQS = 4 * (N_SEGMENTS - 5) }; /* the last segments may stay */

/* Fills the WAL with a named log, and with small records of the default log in between. A backup on
 * the leader holds them. */
static void fill_wal(void) {
    create("log", 0);
    hold(leader, BACKUP);
    for (unsigned i = 0; i < N_SEGMENTS; i++) {
        append(NULL, 1, 1);
        append("log", 3, BIG_BYTES);
    }
    flush_stores();
}

/* Returns the number of records that the leader appends after the end of its hold. */
static uint64_t count_carries(uint64_t ms) {
    uint64_t before_seq = world_snapshot(w, leader).last_seq;
    end_hold(leader);
    world_run(w, ms);
    return world_snapshot(w, leader).last_seq - before_seq;
}

static void the_wal_shrinks_without_a_truncation(void **state) {
    (void)state;
    fill_wal();
    end_hold(leader);
    world_run(w, 10000);
    assert_true(stored("").last_seq > MOST_SEQS);
    assert_int_equal(stored("").dropped.records, 0);
    for (uint64_t id = 1; id <= 3; id++) assert_true(wal_first_seq(member(id)->wal) > MOST_SEQS);
}

/* A member cannot drop a damaged segment before that, although the others have dropped it. */
static void the_last_carry_of_an_earlier_leader_becomes_safe(void **state) {
    (void)state;
    world_crash(w, follower);
    w->sim->segment_bytes *= 64; /* so that the CARRY ends none of its segments */
    world_start(w, follower);
    fill_wal();
    end_hold(leader);
    world_run(w, 10000);
    hold(leader, BACKUP);
    append("log", 12, BIG_BYTES);
    flush_stores();
    uint64_t first_seq = wal_first_seq(member(leader)->wal), third = follower % 3 + 1;
    sim_io_hold(member(third), WORKER_APPLY, true);
    assert_true(count_carries(800) > 0);
    sim_node_post(w->sim, leader,
                  &(struct core_event){.type = CORE_EV_TRANSFER, .transfer.id = follower});
    world_run(w, 1000);
    assert_int_equal(world_leader(w, 1000), follower);
    assert_int_equal(wal_first_seq(member(leader)->wal), first_seq);
    sim_io_hold(member(third), WORKER_APPLY, false);
    world_run(w, 10000);
    assert_true(wal_first_seq(member(leader)->wal) > first_seq);
}

static void a_carry_waits_until_the_last_one_is_applied(void **state) {
    (void)state;
    fill_wal();
    sim_io_hold(member(leader), WORKER_APPLY, true);
    assert_int_equal(count_carries(800), 1);
    sim_io_hold(member(leader), WORKER_APPLY, false);
    world_run(w, 10000);
    assert_true(stored("").last_seq > MOST_SEQS);
}

static void carrying_slows_down_while_a_store_lags(void **state) {
    (void)state;
    fill_wal();
    sim_io_hold(member(follower), WORKER_APPLY, true);
    append("log", 1, 1);
    world_run(w, CORE_STORE_LAGS_MS + 300);
    assert_in_range(count_carries(800), 1, 5);
}

static void carried_markers_expire_in_few_steps(void **state) {
    (void)state;
    create("log", 0);
    hold(leader, BACKUP);
    for (unsigned i = 0; i < N_SEGMENTS; i++, world_run(w, 300)) {
        succeeds(world_ask(w, leader, CORE_EV_CHECKPOINT, 0, false));
        append("log", 3, BIG_BYTES);
    }
    flush_stores();
    (void)count_carries(3000);
    uint64_t carried_seq = stored("").last_seq;
    assert_true(carried_seq > MOST_SEQS);
    uint64_t before_seq = world_snapshot(w, leader).last_seq;
    (void)world_post(w, leader,
                     (struct core_event){.type = CORE_EV_LIMITS, .limits.retain_ms = 20000});
    world_run(w, 60000);
    assert_true(stored("").first_seq > carried_seq);
    assert_in_range(world_snapshot(w, leader).last_seq - before_seq, 1, 10);
}

static void set_limits(struct core_limits limits) {
    sim_node_post(w->sim, leader, &(struct core_event){.type = CORE_EV_LIMITS, .limits = limits});
    world_run(w, 10000);
}

static void a_higher_retain_bytes_applies_at_once(void **state) {
    (void)state;
    fill_wal();
    end_hold(leader);
    set_limits((struct core_limits){
        .retain_bytes = 1000, .retain_ms = UINT32_MAX, .retention_needs_both = true});
    set_limits((struct core_limits){.retain_bytes = UINT32_MAX});
    assert_false(is_trimmed(""));
    set_limits((struct core_limits){.retain_bytes = 1000});
    assert_true(is_trimmed(""));
}

static void a_drop_does_not_cause_the_next_one(void **state) {
    (void)state;
    append(NULL, 100, 1000);
    fill_wal();
    end_hold(leader);
    world_run(w, 10000);
    set_limits((struct core_limits){.retain_bytes = 50000});
    uint64_t n_dropped = stored("").dropped.records;
    assert_in_range(n_dropped, 1, 99);
    for (unsigned i = 0; i < 20; i++) flush_stores(); /* their CHECKPOINT records fill segments */
    world_run(w, 30000);
    assert_int_equal(stored("").dropped.records, n_dropped);
}

/* ---- Sessions */

static uint64_t open_session(uint64_t owner) {
    return world_post(w, leader,
                      (struct core_event){.type = CORE_EV_OPEN_SESSION, .owner = {.low = owner}});
}

static void a_tenant_that_uses_all_sessions_locks_nobody_out(void **state) {
    (void)state;
    create("log", 0);
    for (unsigned i = 0; i < MAX_SESSIONS; i++) succeeds(open_session(1));
    uint64_t token = open_session(1);
    assert_int_equal(world_wait(w, token, 1000), REPLOG_RESOURCE_EXHAUSTED);
    assert_non_null(strstr(world_request(w, token)->text, "that this caller may evict"));
    succeeds(open_session(2));
    succeeds(open_session(0));
    assert_true(world_settle(w, 5000));
}

static void sessions_do_not_displace_records_of_the_default_log(void **state) {
    (void)state;
    append(NULL, 1, 1);
    create("log", 0);
    set_limits((struct core_limits){.retain_bytes = 200000});
    for (unsigned i = 0; i < 200; i++) succeeds(open_session(0));
    append(NULL, 1, 1); /* segments after the last data would not count */
    world_run(w, 10000);
    assert_int_equal(world_snapshot(w, leader).drop_upto, 0);
}

/* ---- Reads */

static struct answer {
    bool is_over;
    replog_status status;
    unsigned n_records;
} answer;

static void on_reply(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct read_reply reply = {.at = pb_read(bytes, size_bytes)};
    (void)call;
    for (struct read_record r; read_decode_record(&reply, &r);) answer.n_records++;
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)text;
    answer.is_over = true;
    answer.status = status;
    rpc_call_unref(call);
}

/* Reads a whole log from the copy of one member. */
static replog_status read_locally(uint64_t id, const char *name) {
    static const struct sim_process client = {.who = SIM_WHO_CLIENT};
    static const struct rpc_handlers handlers = {.message = on_reply, .closed = on_closed};
    const struct rpc_channel_options options = {.address = sim_rpc_client_address(id)};
    struct rpc_channel *channel;
    struct buffer request = {0};
    struct sim_clock before = sim_clock_enter((struct sim_clock){.process = &client});
    assert_int_equal(rpc_channel_open(&options, &channel, NULL), REPLOG_OK);
    sim_clock_enter(before);
    read_encode_request(&request, &(struct read_request){.local = true});
    request_encode_log(&request, slice_of_text(name));
    answer = (struct answer){0};
    struct rpc_call *call = rpc_start(channel, "/replog.v1.Logs/Read", 0, &handlers, NULL);
    const struct rpc_piece piece = {request.data, request.size_bytes, NULL};
    assert_int_equal(rpc_send(call, &piece, 1), REPLOG_OK);
    rpc_end(call);
    buffer_free(&request);
    for (int i = 0; i < 10000 && !answer.is_over; i++) world_run(w, 1);
    assert_true(answer.is_over);
    rpc_channel_close(channel);
    return answer.status;
}

static void a_member_that_is_being_seeded_refuses_reads(void **state) {
    (void)state;
    struct sim_member *m = member(follower);
    create("log", 0);
    append("log", 10, BIG_BYTES);
    succeeds(world_ask(w, leader, CORE_EV_TRUNCATE, world_snapshot(w, leader).commit_seq, false));
    world_run(w, 1000);
    sim_member_end(m, SIM_KILL, DISK_LOSE_NONE);
    m->lost_store_seq = sim_disk_store_durable(&m->disk);
    sim_disk_wipe(&m->disk, false, true);
    sim_member_damaged(m, SIM_STORE_WIPED);
    world_isolate(w, follower, true);
    world_start(w, follower);
    assert_true(world_snapshot(w, follower).is_seeding);
    assert_int_equal(read_locally(follower, "log"), REPLOG_UNAVAILABLE);
    world_heal(w);
    assert_true(world_settle(w, 20000));
    world_run(w, 1000);
    assert_int_equal(read_locally(follower, "log"), REPLOG_OK);
    assert_int_equal(answer.n_records, 10);
}

/* ---- Gaps */

/* Takes an entry out of a member's store, and frees its key. */
static void lose(uint64_t id, struct buffer *key) {
    struct store *store = member(id)->disk.store;
    const struct store_op op = {.type = STORE_LOG_DELETE, .key = {key->data, key->size_bytes}};
    assert_int_equal(store->ops->write(store, &op, 1, store->ops->applied(store), NULL), REPLOG_OK);
    buffer_free(key);
    sim_member_damaged(member(id), SIM_DISK_DAMAGED);
}

/* Replaces the run that has a block by one without it. Returns the seq of the block. */
static uint64_t lose_block(uint64_t id, unsigned number) {
    struct store *store = replica_any_store(member(id)->replica), *index = member(id)->disk.store;
    const struct run_dir dir = {member(id)->io.disk, SIM_DIR "/store/runs"};
    uint64_t seq = stored("log").first_seq + number, applied;
    struct run_key from = run_block_key((struct run_place){stored("log").id, seq});
    const struct store_range range = {.from = run_key_slice(&from), .is_of_logs = true};
    struct buffer kept = {0};
    struct blob *memory = NULL;
    struct store_batch batch = {0};
    struct store_scan *scan;
    struct store_op entry;
    struct run run;
    assert_int_equal(store->ops->flush(store, &applied, NULL), REPLOG_OK);
    assert_int_equal(index->ops->scan_open(index, &range, &scan, &applied, NULL), REPLOG_OK);
    assert_int_equal(index->ops->scan_next(scan, &entry, NULL), REPLOG_OK);
    assert_int_equal(run_decode(&entry, &run, NULL), REPLOG_OK);
    assert_int_equal(run_read(&dir, &run, &memory, NULL), REPLOG_OK);
    for (struct run_item item; run_item_take(&run.bytes, &item);)
        if (item.key_seq != seq)
            run_item_write(buffer_extend(&kept, RUN_ITEM_HEAD_BYTES + item.value.size_bytes), &item,
                           (struct slice){0});
    run.file = 0;
    run.bytes = (struct slice){kept.data, kept.size_bytes};
    run_put(&batch, run_place_of(entry.type, entry.key), &run);
    assert_int_equal(store_batch_write(&batch, index, applied, NULL), REPLOG_OK);
    index->ops->scan_close(scan);
    store_batch_free(&batch);
    blob_unref(memory);
    buffer_free(&kept);
    sim_member_damaged(member(id), SIM_DISK_DAMAGED);
    return seq;
}

/* Fills the log "log" with five blocks, and takes one out of a member's store. Returns its seq. */
static uint64_t fill_with_gap(uint64_t id, unsigned number) {
    create("log", 0);
    append("log", 5, 100);
    assert_true(world_settle(w, 5000));
    return lose_block(id, number);
}

static void a_read_fails_at_a_gap(void **state) {
    (void)state;
    (void)fill_with_gap(follower, 2);
    assert_int_equal(read_locally(follower, "log"), REPLOG_DATA_LOSS);
    assert_int_equal(answer.n_records, 2);
}

static void a_read_fails_at_a_missing_end(void **state) {
    (void)state;
    (void)fill_with_gap(follower, 4);
    assert_int_equal(read_locally(follower, "log"), REPLOG_DATA_LOSS);
    assert_int_equal(answer.n_records, 4);
}

static void a_gap_of_the_leader_does_not_widen_a_trim(void **state) {
    (void)state;
    const struct log_record record = {.change = LOG_TRUNCATE, .seq = fill_with_gap(leader, 2) - 1};
    (void)world_post(
        w, leader,
        (struct core_event){.type = CORE_EV_LOG, .log = {.name = "log", .record = &record}});
    world_run(w, 15000);
    assert_in_range(stored("log").dropped.records, 0, 2);
}

/* Lets the members check their stores, and starts those again that have set theirs aside. Returns
 * their number. */
static unsigned repair_gaps(void) {
    unsigned n = 0;
    uint64_t lives[] = {0, member(1)->life, member(2)->life, member(3)->life};
    for (unsigned i = 0; i < 100; i++, world_run(w, 100))
        for (uint64_t id = 1; id <= 3; id++)
            if (!member(id)->running) world_start(w, id);
    for (uint64_t id = 1; id <= 3; id++) n += member(id)->life != lives[id];
    return n;
}

static void each_member_fills_its_gap_from_the_others(void **state) {
    (void)state;
    (void)fill_with_gap(1, 0);
    (void)lose_block(2, 2);
    (void)lose_block(3, 4);
    for (uint64_t id = 1; id <= 3; id++)
        assert_int_equal(read_locally(id, "log"), REPLOG_DATA_LOSS);
    assert_int_equal(repair_gaps(), 0);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_false(replica_is_damaged(member(id)->replica));
        assert_int_equal(read_locally(id, "log"), REPLOG_OK);
        assert_int_equal(answer.n_records, 5);
    }
}

/* ---- Gaps in the state, which cost the whole store */

static void fill_log(void) {
    create("log", 0);
    append("log", 5, 100);
    assert_true(world_settle(w, 5000));
}

/* Gives a member's store a timer that the state of "log" does not count, and has it notice that. */
static void miscount(uint64_t id) {
    struct store *store = member(id)->disk.store;
    uint8_t key[HISTORY_PREFIX_BYTES + 16] = {0};
    replog_error err;
    (void)history_number_key(key, TIMER_STORE_TIMERS, stored("log").id, 1);
    const struct store_op op = {STORE_LOG_PUT, 1, {key, sizeof key}, .value = {key, 1}};
    assert_int_equal(store->ops->write(store, &op, 1, store->ops->applied(store), NULL), REPLOG_OK);
    sim_member_damaged(member(id), SIM_DISK_DAMAGED);
    struct sim_scope scope = sim_member_enter(member(id));
    (void)error_caused(&err, REPLOG_DATA_LOSS, CAUSE_STORE_GAP, "a wrong number of timers");
    replica_report_store_damage(member(id)->replica, &err);
    sim_member_leave(scope);
}

static void the_only_whole_store_replaces_the_others(void **state) {
    (void)state;
    fill_log();
    miscount(follower);
    miscount(leader);
    assert_int_equal(repair_gaps(), 2);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_false(replica_is_damaged(member(id)->replica));
        assert_int_equal(read_locally(id, "log"), REPLOG_OK);
        assert_int_equal(answer.n_records, 5);
    }
}

static void a_store_with_a_gap_stays_while_the_majority_needs_it(void **state) {
    (void)state;
    fill_log();
    world_crash(w, 6 - leader - follower);
    world_run(w, 3000);
    uint64_t life = member(follower)->life;
    miscount(follower);
    world_run(w, 10000);
    assert_true(member(follower)->running && member(follower)->life == life);
    (void)repair_gaps();
    assert_false(replica_is_damaged(member(follower)->replica));
}

static void a_store_that_lacks_a_whole_log_replaces_none(void **state) {
    (void)state;
    create("lost", 0);
    fill_log();
    for (uint64_t id = 1; id <= 3; id++) {
        struct store *store = member(id)->disk.store;
        struct buffer key = {0};
        if (id == follower) continue;
        history_put_name(&key, slice_of_text("lost"), NULL);
        lose(id, &key);
        assert_int_equal(store->ops->flush(store, &(uint64_t){0}, NULL), REPLOG_OK);
        world_crash(w, id);
        world_start(w, id);
    }
    assert_true(world_leader(w, 10000) && world_settle(w, 5000));
    miscount(follower);
    assert_int_equal(repair_gaps(), 0);
}

static void stores_with_gaps_stay_until_their_log_is_deleted(void **state) {
    (void)state;
    fill_log();
    for (uint64_t id = 1; id <= 3; id++) miscount(id);
    assert_int_equal(repair_gaps(), 0);
    assert_int_equal(world_leader(w, 1), leader);
    for (uint64_t id = 1; id <= 3; id++) assert_true(replica_is_damaged(member(id)->replica));
    const struct log_record record = {.change = LOG_DELETE};
    succeeds(world_post(
        w, leader,
        (struct core_event){.type = CORE_EV_LOG, .log = {.name = "log", .record = &record}}));
    assert_int_equal(repair_gaps(), 0);
    for (uint64_t id = 1; id <= 3; id++) assert_false(replica_is_damaged(member(id)->replica));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(a_backup_holds_only_the_wal),
        TEST(a_scan_holds_named_logs),
        TEST(nothing_is_trimmed_during_a_transfer),
        TEST(the_logs_with_the_largest_excess_are_trimmed_first),
        TEST(many_logs_expire_in_time),
        TEST(the_wal_shrinks_without_a_truncation),
        TEST(the_last_carry_of_an_earlier_leader_becomes_safe),
        TEST(a_carry_waits_until_the_last_one_is_applied),
        TEST(carrying_slows_down_while_a_store_lags),
        TEST(carried_markers_expire_in_few_steps),
        TEST(a_higher_retain_bytes_applies_at_once),
        TEST(a_drop_does_not_cause_the_next_one),
        TEST(a_tenant_that_uses_all_sessions_locks_nobody_out),
        cmocka_unit_test_setup_teardown(sessions_do_not_displace_records_of_the_default_log,
                                        start_for_many, finish),
        TEST(a_member_that_is_being_seeded_refuses_reads),
        TEST(a_read_fails_at_a_gap),
        TEST(a_read_fails_at_a_missing_end),
        TEST(a_gap_of_the_leader_does_not_widen_a_trim),
        TEST(the_only_whole_store_replaces_the_others),
        TEST(a_store_with_a_gap_stays_while_the_majority_needs_it),
        TEST(a_store_that_lacks_a_whole_log_replaces_none),
        TEST(each_member_fills_its_gap_from_the_others),
        TEST(stores_with_gaps_stay_until_their_log_is_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
