/* Tests the archive in the simulator, in situations that random runs do not reach: lasting damage,
 * the objects of other clusters, and faults at a certain request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdlib.h>

#include "base/hash.h"
#include "replica/cold/archive_link.h"
#include "replica/job_reader.h"
#include "replica_world.h"
#include "sim_objects.h"
#include "state/entries/archived.h"
#include "state/tables/consumer_table.h"

enum { KEEP_MS = 10000, ROUND_MS = 2000, RECORDS = 240, VALUE_BYTES = 1000, ANCESTOR = 77 };
enum { LAST = -1 };

/* Runs until a condition holds. */
#define AWAIT(condition)                                                                           \
    for (unsigned ms = 0; !(condition); ms += 50, world_run(w, 50)) assert_true(ms < 4 * KEEP_MS)

static struct world *w;
static struct sim_member *member;
static struct objects *objects;
static uint64_t cluster_id, first_seq; /* of the first PUT */
static unsigned n_changes, n_faults;
/* Returns the fault of a request; NULL: there is none. */
static enum sim_object_fault (*script)(enum sim_request request, const char *name);

/* ---- Objects */

static struct archive_list list(enum archive_folder folder, uint64_t id) {
    struct archive_list names = {0};
    assert_int_equal(archive_list(objects, folder, id, &names, NULL), REPLOG_OK);
    return names;
}

static size_t count(enum archive_folder folder, uint64_t id) {
    struct archive_list names = list(folder, id);
    free(names.items);
    return names.n;
}

static struct archive_name object(enum archive_folder folder, uint64_t id, int index) {
    struct archive_list names = list(folder, id);
    size_t i = index == LAST ? names.n - 1 : (size_t)index;
    assert_true(i < names.n);
    struct archive_name name = names.items[i];
    free(names.items);
    return name;
}

static struct buffer content(struct archive_name name) {
    const struct sim_object *found = sim_objects_find(w->sim, &name);
    assert_non_null(found);
    return found->content;
}

static void copy(struct archive_name from, struct archive_name to) {
    struct buffer b = content(from);
    assert_int_equal(archive_put(objects, &to, (struct slice){b.data, b.size_bytes}, NULL), 0);
}

static void lose(struct archive_name name) {
    assert_int_equal(archive_remove(objects, &name, NULL), REPLOG_OK);
}

/* Damages an object, or repairs it again. */
static void flip(struct archive_name name) {
    content(name).data[content(name).size_bytes / 2] ^= 1;
}

/* ---- Rules for all requests */

/* Returns true if a folder has a name with that number at that place. */
static bool has_number(enum archive_folder folder, unsigned place, uint64_t number) {
    struct archive_list names = list(folder, cluster_id);
    bool is_found = false;
    for (size_t i = 0; i < names.n; i++) is_found |= names.items[i].numbers[place] == number;
    free(names.items);
    return is_found;
}

static void observe(struct sim_member *m, enum sim_request request, const char *name,
                    struct slice bytes) {
    enum { LAST_SEQ = 0, RANDOM = 1, STORE_SEQ = 2 }; /* places in the names of layout.h */
    enum sim_object_fault fault = script ? script(request, name) : OBJECTS_WORK;
    (void)bytes;
    sim_objects_set_fault(m, fault);
    n_faults += fault != OBJECTS_WORK;
    if (request > SIM_REMOVE) return;
    n_changes += !strstr(name, "/probes/");
    uint64_t second = strtoull(strchr(name, '-') + 1, NULL, 16);
    if (strtoull(name, NULL, 16) != cluster_id)
        sim_fail(m->sim, "[archive-folder] the member changes %s of another cluster", name);
    if (request == SIM_REMOVE && strstr(name, "/parts/") && has_number(IN_BASES, RANDOM, second))
        sim_fail(m->sim, "[archive-delete] %s is deleted before its base", name);
    if (request == SIM_PUT && strstr(name, "/wal/") && !has_number(IN_WAL, LAST_SEQ, second - 1) &&
        !has_number(IN_BASES, STORE_SEQ, second - 1))
        sim_fail(m->sim, "[archive-gap] %s continues neither the WAL nor a base", name);
}

static enum sim_object_fault outage(enum sim_request request, const char *name) {
    (void)request;
    (void)name;
    return OBJECTS_OUTAGE;
}

/* ---- The cluster */

static void succeeds(struct core_event event) {
    assert_int_equal(world_wait(w, world_post(w, 1, event), 10000), REPLOG_OK);
}

static struct archive_status status(void) {
    struct archive_status s;
    struct sim_scope scope = sim_member_enter(member);
    archive_link_status(replica_archive(member->replica), &s);
    sim_member_leave(scope);
    return s;
}

static void enable(uint64_t id) {
    const struct archive_name marker = {.folder = IN_CLUSTERS, .marker = {id, 1}};
    const struct archive_record record = {.change = ARCHIVE_ENABLE, .enable = {id, 1, KEEP_MS}};
    assert_int_equal(archive_put(objects, &marker, (struct slice){0}, NULL), REPLOG_OK);
    succeeds((struct core_event){.type = CORE_EV_ARCHIVE, .archive.record = &record});
    world_run(w, ROUND_MS);
}

static void restart(void) {
    world_crash(w, 1);
    world_start(w, 1);
    assert_true(world_settle(w, 10000));
    world_run(w, ROUND_MS);
}

static void begin_check(void) {
    struct archive_link *link = replica_archive(member->replica);
    archive_link_lock(link, world_snapshot(w, 1).term)->check =
        (struct archive_check){.id = 1, .is_running = true};
    archive_link_unlock(link);
}

/* Returns the number of faults. */
static uint64_t check(void) {
    begin_check();
    AWAIT(!status().check.is_running);
    return status().check.n_faults;
}

/* Leaves one base, the WAL after it, and the first records only in the archive. */
static int start(void **state) {
    (void)state;
    script = NULL;
    n_faults = 0;
    w = world_new(1, 1);
    w->options->local_bytes = 64000;
    w->options->disk_bytes = UINT64_C(8) * RECORDS * VALUE_BYTES;
    w->sim->objects = sim_objects_new(w->sim);
    sim_objects_observe(w->sim, observe);
    objects = sim_objects_direct(w->sim);
    member = sim_member(w->sim, 1);
    world_start_all(w);
    assert_true(world_settle(w, 10000));
    cluster_id = wal_identity(member->wal).cluster_id;
    enable(cluster_id);
    first_seq = world_snapshot(w, 1).last_seq + 1;
    world_fill(w, RECORDS, VALUE_BYTES);
    AWAIT(wal_first_seq(member->wal) > first_seq + 10);
    world_run(w, ROUND_MS);
    assert_int_equal(status().figures.condition, ARCHIVE_IS_OK);
    assert_int_equal(count(IN_BASES, cluster_id), 1);
    return 0;
}

static int finish(void **state) {
    struct sim_objects *all = w->sim->objects;
    (void)state;
    world_free(w);
    sim_objects_free(all);
    return 0;
}

/* ---- Inheritance */

/* Makes the state that follows a restore: the last ENABLE and all old blocks are of ANCESTOR. */
static void become_heir(void) {
    enable(ANCESTOR);
    while (count(IN_LOGS, cluster_id) > 0) {
        struct archive_name own = object(IN_LOGS, cluster_id, 0), inherited = own;
        inherited.cluster_id = ANCESTOR;
        copy(own, inherited);
        lose(own);
    }
}

static void await_adoption(void) {
    AWAIT(status().inherited_clusters == 0);
    for (int i = 0; i < (int)count(IN_LOGS, ANCESTOR); i++) {
        struct archive_name name = object(IN_LOGS, ANCESTOR, i);
        name.cluster_id = cluster_id;
        assert_int_equal(hash64(content(name).data, content(name).size_bytes), name.history.hash);
    }
}

static void an_heir_copies_old_blocks_and_changes_only_its_folder(void **state) {
    (void)state;
    become_heir();
    assert_int_equal(status().figures.condition, ARCHIVE_IS_SUSPENDED);
    enable(cluster_id);
    await_adoption();
}

static void a_folder_stays_inherited_until_all_is_copied(void **state) {
    (void)state;
    become_heir();
    flip(object(IN_LOGS, ANCESTOR, 0));
    enable(cluster_id);
    AWAIT(status().figures.condition == ARCHIVE_IS_DAMAGED);
    assert_int_not_equal(status().inherited_clusters, 0);
    flip(object(IN_LOGS, ANCESTOR, 0));
    await_adoption();
}

static enum sim_object_fault damage_first_copy(enum sim_request request, const char *name) {
    return !n_faults && request == SIM_PUT && strstr(name, "/logs/") ? OBJECTS_CORRUPTION
                                                                     : OBJECTS_WORK;
}

static void a_damaged_copy_is_written_again(void **state) {
    (void)state;
    become_heir();
    script = damage_first_copy;
    enable(cluster_id);
    await_adoption();
    assert_int_equal(n_faults, 1);
}

static enum sim_object_fault damage_first_copy_and_fail(enum sim_request request,
                                                        const char *name) {
    return n_faults ? OBJECTS_OUTAGE : damage_first_copy(request, name);
}

static void a_new_leader_writes_a_damaged_copy_again(void **state) {
    (void)state;
    become_heir();
    script = damage_first_copy_and_fail;
    enable(cluster_id);
    restart();
    script = NULL;
    await_adoption();
}

/* ---- Moves */

static void a_damaged_object_replaces_no_local_blocks(void **state) {
    (void)state;
    script = damage_first_copy;
    world_fill(w, RECORDS, VALUE_BYTES);
    world_run(w, ROUND_MS);
    assert_int_equal(n_faults, 1);
    assert_int_equal(check(), 0);
}

/* ---- Expiry */

static void a_damaged_base_does_not_replace_an_earlier_one(void **state) {
    (void)state;
    const struct archive_name first = object(IN_BASES, cluster_id, 0);
    AWAIT(count(IN_BASES, cluster_id) == 2);
    assert_true(object(IN_PARTS, cluster_id, LAST).part.number > 1);
    flip(object(IN_PARTS, cluster_id, LAST));
    AWAIT(status().figures.condition == ARCHIVE_IS_DAMAGED || !sim_objects_find(w->sim, &first));
    assert_non_null(sim_objects_find(w->sim, &first));
    AWAIT(!sim_objects_find(w->sim, &first)); /* a new base replaces both */
    assert_int_equal(check(), 0);
}

/* The mount is missing from the first deletion of a base on, until the marker was read, or the
 * parts are listed. */
static enum sim_object_fault miss_deletion(enum sim_request request, const char *name) {
    if (!n_faults && !(request == SIM_REMOVE && strstr(name, "/bases/"))) return OBJECTS_WORK;
    if (!strstr(name, "/bases")) script = NULL;
    return strstr(name, "/parts") ? OBJECTS_WORK : OBJECTS_WRONG_PLACE;
}

static void a_base_is_deleted_before_its_parts(void **state) {
    (void)state;
    const struct archive_name part = object(IN_PARTS, cluster_id, 0);
    script = miss_deletion;
    AWAIT(!sim_objects_find(w->sim, &part));
    assert_int_not_equal(n_faults, 0);
}

static bool has_text(enum archive_folder folder, const char *text) {
    for (int i = 0; i < (int)count(folder, cluster_id); i++) {
        struct buffer b = content(object(folder, cluster_id, i));
        if (memmem(b.data, b.size_bytes, text, strlen(text))) return true;
    }
    return false;
}

static void change_log(const char *name, const struct log_record *record) {
    succeeds((struct core_event){.type = CORE_EV_LOG, .log = {.name = name, .record = record}});
}

static void a_deleted_log_leaves_the_bases_of_an_idle_cluster(void **state) {
    (void)state;
    struct core_event event = {.type = CORE_EV_APPEND};
    struct block_builder b;
    change_log("people", &(struct log_record){.change = LOG_CREATE});
    block_begin(&b);
    assert_int_equal(block_add(&b, REPLOG_OP_PUT, (struct slice){0}, slice_of_text("SECRET"), NULL),
                     0);
    block_set_log(&b, slice_of_text("people"));
    event.append.block = block_finish(&b, &event.append.n_records, &event.append.flags);
    block_builder_free(&b);
    succeeds(event);
    blob_unref(event.append.block);
    AWAIT(has_text(IN_PARTS, "SECRET"));
    change_log("people", &(struct log_record){.change = LOG_DELETE});
    world_run(w, KEEP_MS);
    AWAIT(!has_text(IN_PARTS, "SECRET") && !has_text(IN_WAL, "SECRET"));
}

/* ---- The end of the backup */

static void a_base_follows_a_gap(void **state) {
    (void)state;
    script = outage;
    world_fill(w, 3 * RECORDS, VALUE_BYTES);
    uint64_t seq = world_snapshot(w, 1).last_seq;
    succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
    AWAIT(wal_first_seq(member->wal) > seq - RECORDS);
    script = NULL;
    AWAIT(status().first_seq >= seq);
    world_fill(w, 1, VALUE_BYTES);
    AWAIT(object(IN_WAL, cluster_id, LAST).wal.first_seq > seq);
}

static void a_new_leader_holds_the_wal_until_it_finds_the_end(void **state) {
    (void)state;
    uint64_t uploaded_seq = status().last_seq;
    script = outage;
    world_fill(w, RECORDS, VALUE_BYTES);
    restart();
    uint64_t seq = world_snapshot(w, 1).last_seq;
    succeeds((struct core_event){.type = CORE_EV_TRUNCATE, .truncate.upto = seq});
    assert_true(wal_base(member->wal).seq <= uploaded_seq);
    script = NULL;
    AWAIT(wal_base(member->wal).seq > uploaded_seq);
}

static void assert_new_leader_changes_nothing(void) {
    n_changes = 0;
    restart();
    assert_int_equal(n_changes, 0);
    assert_int_equal(status().figures.condition, ARCHIVE_FAILS);
}

static void the_wal_of_a_copy_is_not_continued(void **state) {
    (void)state;
    struct archive_name own = object(IN_WAL, cluster_id, LAST), other = own;
    other.wal.chain++;
    copy(own, other);
    assert_new_leader_changes_nothing();
}

static void the_base_of_a_copy_is_not_continued(void **state) {
    (void)state;
    struct archive_name own = object(IN_BASES, cluster_id, LAST), other = own;
    other.base.seq = other.base.store_seq = world_snapshot(w, 1).last_seq + 100;
    copy(own, other);
    assert_new_leader_changes_nothing();
}

static void the_wal_continues_both_bases_with_one_seq(void **state) {
    (void)state;
    struct archive_name old = object(IN_BASES, cluster_id, LAST), earlier = old, later = old;
    struct wal_pos ends[2];
    script = outage;
    for (unsigned i = 0; i < 2; i++) {
        world_fill(w, 1, VALUE_BYTES);
        ends[i] = wal_durable(member->wal);
    }
    earlier.base.random = 2;
    later.base.random = 1; /* so it is listed first */
    earlier.base.store_seq = ends[0].seq;
    earlier.base.chain = ends[0].chain;
    later.base.store_seq = ends[1].seq;
    later.base.chain = ends[1].chain;
    copy(old, earlier);
    copy(old, later);
    lose(old);
    while (count(IN_WAL, cluster_id) > 0) lose(object(IN_WAL, cluster_id, 0));
    world_crash(w, 1);
    script = NULL;
    world_start(w, 1);
    AWAIT(count(IN_WAL, cluster_id) > 0);
    assert_int_equal(object(IN_WAL, cluster_id, 0).wal.first_seq, ends[0].seq + 1);
}

/* ---- Checks */

static void a_check_finds_each_kind_of_damaged_object(void **state) {
    (void)state;
    AWAIT(count(IN_BASES, cluster_id) == 2);
    assert_int_equal(check(), 0);
    flip(object(IN_LOGS, cluster_id, LAST));
    flip(object(IN_PARTS, cluster_id, LAST));
    flip(object(IN_WAL, cluster_id, 1));
    assert_int_equal(check(), 3);
}

static void a_check_finds_holes_in_the_wal_and_causes_a_base(void **state) {
    (void)state;
    lose(object(IN_WAL, cluster_id, 1));
    lose(object(IN_WAL, cluster_id, LAST));
    assert_int_equal(check(), 2);
    world_run(w, ROUND_MS / 4);
    assert_int_equal(count(IN_BASES, cluster_id), 2);
}

static void a_fault_is_reported_until_a_check_finds_none(void **state) {
    (void)state;
    flip(object(IN_LOGS, cluster_id, 0));
    assert_int_equal(check(), 1);
    restart();
    assert_int_equal(status().figures.condition, ARCHIVE_IS_DAMAGED);
    flip(object(IN_LOGS, cluster_id, 0));
    assert_int_equal(check(), 0);
    AWAIT(status().figures.condition == ARCHIVE_IS_OK);
}

static enum sim_object_fault fail_from_first_read(enum sim_request request, const char *name) {
    return n_faults || (request == SIM_GET && strstr(name, "/logs/")) ? OBJECTS_OUTAGE
                                                                      : OBJECTS_WORK;
}

static void an_outage_during_a_check_is_no_fault(void **state) {
    (void)state;
    script = fail_from_first_read;
    begin_check();
    AWAIT(n_faults > 20);
    script = NULL;
    AWAIT(!status().check.is_running);
    assert_int_equal(status().check.n_faults, 0);
}

static enum sim_object_fault slow_down_old_blocks(enum sim_request request, const char *name) {
    return request == SIM_GET && strstr(name, "/logs/") ? OBJECTS_OUTAGE : OBJECTS_WORK;
}

static void a_busy_folder_during_a_check_is_no_fault(void **state) {
    (void)state;
    script = slow_down_old_blocks;
    begin_check();
    AWAIT(n_faults > 20);
    script = NULL;
    AWAIT(!status().check.is_running);
    assert_int_equal(status().check.n_faults, 0);
}

static enum sim_object_fault unmount_from_first_read(enum sim_request request, const char *name) {
    return fail_from_first_read(request, name) ? OBJECTS_WRONG_PLACE : OBJECTS_WORK;
}

static enum sim_object_fault unmount_from_first_part(enum sim_request request, const char *name) {
    return n_faults || (request == SIM_GET && strstr(name, "/parts/")) ? OBJECTS_WRONG_PLACE
                                                                       : OBJECTS_WORK;
}

static void a_missing_mount_during_a_check_is_no_fault(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        n_faults = 0;
        script = i ? unmount_from_first_read : unmount_from_first_part;
        begin_check();
        AWAIT(n_faults > 20);
        script = NULL;
        AWAIT(!status().check.is_running);
        assert_int_equal(status().check.n_faults, 0);
    }
}

/* ---- The inventory */

static void a_new_leader_misses_old_blocks_until_they_are_back(void **state) {
    (void)state;
    struct archive_name own = object(IN_LOGS, cluster_id, 0), saved = own;
    saved.cluster_id = ANCESTOR;
    copy(own, saved);
    lose(own);
    restart();
    assert_int_equal(status().figures.condition, ARCHIVE_IS_DAMAGED);
    copy(saved, own);
    AWAIT(status().figures.condition == ARCHIVE_IS_OK);
}

static void an_orphan_is_deleted(void **state) {
    (void)state;
    struct archive_name own = object(IN_LOGS, cluster_id, 0), orphan = own;
    orphan.history.id--;
    copy(own, orphan);
    AWAIT(!sim_objects_find(w->sim, &orphan));
    assert_int_equal(check(), 0);
}

/* The store loses the pieces of its first object, without an error. */
static void a_gap_in_the_store_makes_no_orphan(void **state) {
    (void)state;
    struct store *store = replica_store(member->replica);
    struct archive_name name = {.folder = IN_LOGS, .cluster_id = cluster_id};
    struct archive_range range;
    uint8_t from[17] = {ARCHIVED_PIECES}, to[17] = {ARCHIVED_PIECES};
    const struct store_op op = {
        STORE_LOG_DELETE_RANGE, 0, {from, sizeof from}, .value = {to, sizeof to}};
    AWAIT(count(IN_BASES, cluster_id) == 2);
    assert_int_equal(archived_find_object(store, 0, 0, &range, NULL), REPLOG_OK);
    put_u64(to + 9, __builtin_bswap64(range.last_seq + 1));
    w->sim->unchecked = true;
    assert_int_equal(store->ops->write(store, &op, 1, store->ops->applied(store), NULL), REPLOG_OK);
    world_run(w, UINT64_C(3) * KEEP_MS);
    name.history = range.object;
    assert_non_null(sim_objects_find(w->sim, &name));
}

/* ---- Jobs in the archive */

static struct work_lease lease; /* of the last job that was taken */

static void create_consumer(uint64_t seq) {
    const struct consumer_record record = {
        CONSUMER_CREATE,
        {.name = "w", .next_seq = seq, .holds = true, .is_shared = true, .lease_ms = KEEP_MS}};
    succeeds((struct core_event){.type = CORE_EV_CONSUMER, .consumer.record = &record});
    world_run(w, ROUND_MS);
}

static bool has_caller(void *user) {
    (void)user;
    return true;
}

/* Takes a job, and checks its value. Returns the number in its key; -1: there is none. */
static int take(void) {
    static struct work_request r;
    char key[32] = "key -1";
    r = (struct work_request){.log = "", .consumer = "w", .take = 1, .has_caller = has_caller};
    uint64_t token = world_post(w, 1, (struct core_event){.type = CORE_EV_WORK, .work = &r});
    assert_int_not_equal(world_wait(w, token, 60000), REPLOG_UNKNOWN);
    if (r.jobs) {
        const replog_record *job = &r.jobs->record;
        lease = (struct work_lease){.seq = job->seq, .token = r.jobs->token, .use = LEASE_DONE};
        memcpy(key, job->key, job->key_bytes);
        key[job->key_bytes] = '\0';
        for (size_t i = 0; i < VALUE_BYTES; i++)
            assert_int_equal(((const char *)job->value)[i], 'x');
    }
    job_records_free(r.jobs);
    return (int)strtol(key + strlen("key "), NULL, 10);
}

static void finish_job(void) {
    struct work_request *r = malloc(sizeof *r + sizeof lease);
    assert_non_null(r);
    *r = (struct work_request){.log = "", .consumer = "w", .has_caller = has_caller, .n_leases = 1};
    r->leases[0] = lease;
    succeeds((struct core_event){.type = CORE_EV_WORK, .work = r});
    free(r);
}

static uint64_t count_waiting(void) {
    replog_job_counts counts;
    replog_error err;
    const struct consumer *consumer =
        log_table_find_consumer(core_logs(member->node), (struct slice){0}, "w");
    struct sim_scope scope = sim_member_enter(member);
    assert_int_equal(replica_count_jobs(member->replica, NULL, consumer, &counts, &err), REPLOG_OK);
    sim_member_leave(scope);
    return counts.waiting;
}

static void jobs_begin_within_a_piece(void **state) {
    (void)state;
    create_consumer(first_seq + 3);
    assert_int_equal(count_waiting(), RECORDS - 3);
    for (int i = 3; i < RECORDS; i++) assert_int_equal(take(), i);
    assert_int_equal(take(), -1);
}

static void a_damaged_piece_is_not_delivered(void **state) {
    (void)state;
    struct buffer b = content(object(IN_LOGS, cluster_id, 0));
    char *value = memmem(b.data, b.size_bytes, "xxxxxxxx", 8);
    value[4] = 'y';
    create_consumer(first_seq);
    assert_int_equal(take(), -1);
    assert_int_equal(status().figures.condition, ARCHIVE_IS_DAMAGED);
    value[4] = 'x';
    AWAIT(take() == 0);
}

static void old_jobs_in_a_failing_archive_do_not_hold_back_new_ones(void **state) {
    (void)state;
    create_consumer(first_seq);
    for (int i = 0; i < RECORDS; i++) {
        assert_int_equal(take(), i);
        if (i > 0) finish_job();
    }
    script = outage;
    restart();
    world_run(w, UINT64_C(2) * KEEP_MS); /* the lease ends */
    uint64_t old_seq = lease.seq;
    world_fill(w, 1, VALUE_BYTES); /* cannot move into the archive */
    AWAIT(take() == 0);
    assert_true(lease.seq > old_seq);
    script = NULL;
    AWAIT(take() == 0 && lease.seq == first_seq);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)
    const struct CMUnitTest tests[] = {
        TEST(an_heir_copies_old_blocks_and_changes_only_its_folder),
        TEST(a_folder_stays_inherited_until_all_is_copied),
        TEST(a_damaged_copy_is_written_again),
        TEST(a_new_leader_writes_a_damaged_copy_again),
        TEST(a_damaged_base_does_not_replace_an_earlier_one),
        TEST(a_base_is_deleted_before_its_parts),
        TEST(a_deleted_log_leaves_the_bases_of_an_idle_cluster),
        TEST(a_base_follows_a_gap),
        TEST(a_new_leader_holds_the_wal_until_it_finds_the_end),
        TEST(a_damaged_object_replaces_no_local_blocks),
        TEST(the_wal_of_a_copy_is_not_continued),
        TEST(the_base_of_a_copy_is_not_continued),
        TEST(the_wal_continues_both_bases_with_one_seq),
        TEST(a_check_finds_each_kind_of_damaged_object),
        TEST(a_check_finds_holes_in_the_wal_and_causes_a_base),
        TEST(a_fault_is_reported_until_a_check_finds_none),
        TEST(an_outage_during_a_check_is_no_fault),
        TEST(a_busy_folder_during_a_check_is_no_fault),
        TEST(a_missing_mount_during_a_check_is_no_fault),
        TEST(a_new_leader_misses_old_blocks_until_they_are_back),
        TEST(an_orphan_is_deleted),
        TEST(a_gap_in_the_store_makes_no_orphan),
        TEST(jobs_begin_within_a_piece),
        TEST(a_damaged_piece_is_not_delivered),
        TEST(old_jobs_in_a_failing_archive_do_not_hold_back_new_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
