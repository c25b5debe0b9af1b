/* replog wal salvage: copies the undamaged batches of a log to a new one. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "client/cli/common/cli.h"
#include "wal/offline/salvage.h"

static void show_progress(uint64_t seq, void *progress) {
    if (progress_due(progress)) progress_line("seq %" PRIu64, seq);
}

static void print_json(const struct wal_salvage *s) {
    struct buffer b = {0};
    json_open_object(&b, NULL);
    json_members(&b, JSON_NUMBER("first_seq", s->first_seq), JSON_NUMBER("last_seq", s->last_seq),
                 JSON_NUMBER("records", s->n_records));
    json_open_array(&b, "lost");
    for (size_t i = 0; i < s->n_lost; i++)
        json_numbers_member(&b, NULL, (uint64_t[]){s->lost[i].from, s->lost[i].to}, 2);
    json_close_array(&b);
    json_bool_member(&b, "needs_store", s->needs_store);
    cli_finish_object(&b);
}

static uint64_t count_lost(const struct wal_salvage *s) {
    uint64_t n = 0;
    for (size_t i = 0; i < s->n_lost; i++) n += s->lost[i].to - s->lost[i].from + 1;
    return n;
}

static void print_next_step(const struct wal_salvage *s) {
    if (s->needs_store)
        printf("The copy is only the recent part of all logs. Their records before seq %" PRIu64
               " are in the member's store, which was not copied: keep it.\n",
               s->first_seq);
    if (s->is_of_member) {
        printf("Next: read the records with 'replog wal dump %s'. The copy belongs to no cluster, "
               "so replogd does not start with it.\n",
               s->new_dir);
        return;
    }
    if (s->n_lost && s->checkpoint_seq)
        printf("The store already has all records before seq %" PRIu64 ", the last checkpoint.\n",
               s->checkpoint_seq);
    if (s->n_lost)
        printf("Next: append the lost records again, if you have them elsewhere. Then use %s "
               "instead of %s.\n",
               s->new_dir, s->dir);
    else
        printf("Next: use %s instead of %s.\n", s->new_dir, s->dir);
}

static void print_text(const struct wal_salvage *s) {
    printf("copied %" PRIu64 " records, seq %" PRIu64 " to %" PRIu64 "\n", s->n_records,
           s->first_seq, s->last_seq);
    uint64_t n_lost = count_lost(s);
    printf("lost %" PRIu64 " record%s%s\n", n_lost, n_lost == 1 ? "" : "s", n_lost ? ":" : "");
    for (size_t i = 0; i < s->n_lost; i++) {
        if (s->lost[i].from == s->lost[i].to)
            printf("  seq %" PRIu64 "\n", s->lost[i].from);
        else
            printf("  seq %" PRIu64 " to %" PRIu64 "\n", s->lost[i].from, s->lost[i].to);
    }
    print_next_step(s);
}

int cli_salvage(const struct cli *cli, const char *dir, const char *new_dir) {
    struct progress progress;
    char path[CLI_PATH_BYTES];
    struct wal_salvage s = {.disk = disk_posix(),
                            .dir = path,
                            .new_dir = new_dir,
                            .new_incarnation = random_u64() | 1,
                            .on_progress = show_progress,
                            .user = &progress};
    replog_error err = {0};
    cli_log_dir(dir, path);
    progress_start(&progress);
    replog_status status = wal_salvage(&s, &err);
    progress_end(&progress);
    if (!status && s.end_is_missing)
        fprintf(stderr,
                "replog: the last segment file is missing or unreadable: more records after seq "
                "%" PRIu64 " may be lost\n",
                s.last_seq);
    if (!status && cli->json) print_json(&s);
    if (!status && !cli->json) print_text(&s);
    wal_salvage_free(&s);
    return status ? cli_failed(status, err.text) : CLI_DONE;
}
