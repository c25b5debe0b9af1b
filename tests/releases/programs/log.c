/* Uses replog/wal.h as version 0.1 has it.
 *   log DIR MODE   appends with that sync mode, truncates, and dies without closing the log
 *   log DIR        prints the log */
#include <inttypes.h>
#include <replog/wal.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static replog_error err;

static void must(replog_status status) {
    if (status == REPLOG_OK) return;
    fprintf(stderr, "%s: %s\n", replog_status_name(status), err.text);
    exit(1);
}

static void write_and_die(replog_wal *wal) {
    static char value[3000];
    uint64_t first, last;
    for (size_t i = 0; i < 150; i++) {
        char key[16];
        size_t key_bytes = (size_t)snprintf(key, sizeof key, "key%zu", i);
        memset(value, 'a' + (int)(i % 26), sizeof value);
        replog_write pair[] = {{REPLOG_OP_PUT, key, key_bytes, value, i * 20},
                               {REPLOG_OP_DELETE, "key0", 4, NULL, 0}};
        must(i % 3 ? replog_wal_append(wal, pair, &last, &err)
                   : replog_wal_append_batch(wal, pair, 2, &first, &last, &err));
        if (i != 90) continue;
        must(replog_wal_checkpoint(wal, &last, &err));
        must(replog_wal_truncate(wal, last - 10, false, &first, &err));
    }
    must(replog_wal_sync(wal, &err));
    raise(SIGKILL);
}

static replog_status print(const replog_record *r, void *user) {
    int value_bytes = r->op == REPLOG_OP_PUT ? (int)r->value_bytes : 0;
    printf("%s %" PRIu64 " %s %.*s %.*s\n", (const char *)user, r->seq, replog_op_name(r->op),
           (int)r->key_bytes, r->key_bytes ? (const char *)r->key : "", value_bytes,
           value_bytes ? (const char *)r->value : "");
    return REPLOG_OK;
}

int main(int argc, char **argv) {
    replog_wal *wal;
    replog_wal_info info;
    replog_wal_options options = {.segment_bytes = 64 << 10};
    if (argc > 2) options.sync = (replog_sync_mode)strtol(argv[2], NULL, 10);
    must(replog_wal_open(argv[1], &options, &wal, &err));
    if (argc > 2) write_and_die(wal);
    replog_wal_stat(wal, &info);
    printf("seq %" PRIu64 " to %" PRIu64 ", checkpoint %" PRIu64 "\n", info.first_seq,
           info.last_seq, info.checkpoint_seq);
    must(replog_wal_iterate(wal, 0, print, "iterate", &err));
    must(replog_wal_replay(wal, info.checkpoint_seq, print, "replay", &err));
    puts(replog_status_name(replog_wal_replay(wal, 0, print, "dropped", &err)));
    puts(replog_status_name(replog_wal_truncate(wal, info.last_seq, false, NULL, &err)));
    must(replog_wal_close(wal, &err));
    return 0;
}
