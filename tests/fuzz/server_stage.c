#include "server_stage.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/logger.h"
#include "disk_mem.h"
#include "fuzz.h"

/* written at the start; the corpus contains some of their numbers */
enum { RECORDS = 60, SESSIONS = 30 };

static struct disk_mem *disk;
static struct server *server;
static uint64_t rng;

/* ---- Records and sessions for the inputs to read */

static bool is_answered;

static void answered(struct replica_request *request, const struct replica_reply *reply) {
    (void)request;
    CHECK(reply->status == REPLOG_OK);
    is_answered = true;
}

static void ask(const struct core_event *ev) {
    struct replica_request request = {.done = answered};
    is_answered = false;
    CHECK(!replica_ask(server->replica, &request, ev, 0, NULL));
    replica_help(server->replica);
    for (int ms = 0; ms < 100 && !is_answered; ms++) one_member_pass(1);
    CHECK(is_answered);
}

static void append(uint32_t i) {
    static const uint8_t value[3000] = {'v'};
    struct block_builder b;
    struct core_event ev = {.type = CORE_EV_APPEND};
    block_begin(&b);
    for (uint32_t k = 0; k <= i % 3; k++)
        CHECK(!block_add(&b, REPLOG_OP_PUT, (struct slice){(const uint8_t *)"key", 3},
                         (struct slice){value, i % 8 ? 5 : sizeof value}, NULL));
    if (i % 3) block_add_control(&b, REPLOG_OP_COMMIT, (struct slice){0});
    ev.append.block = block_finish(&b, &ev.append.n_records, &ev.append.flags);
    CHECK(ev.append.block != NULL);
    ask(&ev);
    blob_unref(ev.append.block);
    block_builder_free(&b);
}

/* ---- Faults */

static void set_full(bool full) {
    disk_mem_set_capacity(disk, full ? 1 : UINT64_C(1) << 40);
}

static bool one_in(uint64_t n) {
    return rng && rng_next(&rng) % n == 0;
}

void stage_step(void) {
    static const enum worker_kind late[] = {WORKER_WRITE, WORKER_APPLY, WORKER_READ};
    for (size_t i = 0; i < sizeof late / sizeof late[0]; i++) one_member_hold(late[i], one_in(4));
    if (one_in(16)) set_full(one_in(2));
    one_member_run();
}

struct server *stage_start(void) {
    log_set_level(LOG_ERROR + 1);
    /* only the pid file is on a real disk */
    char dir[] = "/tmp/replog-fuzz.XXXXXX", pid[64];
    CHECK(mkdtemp(dir) != NULL);
    snprintf(pid, sizeof pid, "%s/replogd.pid", dir);
    disk = disk_mem_new(0);
    CHECK(!disk_mem_table(disk)->make_dir(disk_mem_table(disk)->ctx, "/tmp", NULL));
    server = one_member_begin(dir, disk_mem_table(disk), true);
    CHECK(unlink(pid) == 0 && rmdir(dir) == 0);
    for (int i = 0; i < SESSIONS; i++) ask(&(struct core_event){.type = CORE_EV_OPEN_SESSION});
    for (uint32_t i = 0; i < RECORDS; i++) append(i);
    return server;
}

void stage_begin(uint64_t seed) {
    rng = seed;
}

void stage_end(void) {
    set_full(false);
    rng = 0;
    one_member_end_calls();
}
