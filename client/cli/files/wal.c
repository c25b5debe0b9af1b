/* replog wal: verifies or prints a log directory. The other actions are in wal_salvage.c and
 * wal_bench.c. */
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/json.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/extras_json.h"
#include "client/cli/common/verbs.h"
#include "record/levels.h"
#include "wire/logs.h"
#include "record/producer.h"
#include "record/record_types.h"
#include "state/tables/timer.h"
#include "wal/salvage_reader.h"
#include "wal/wal.h"
#include "kafka/batches/packed.h"

const char help_wal[] =
    "usage: replog wal verify DIR [--at SEQ]\n"
    "       replog wal dump DIR [--from SEQ] [--follow]\n"
    "       replog wal salvage DIR NEW_DIR\n"
    "       replog wal bench [OPTION...]\n"
    "\n"
    "verify and dump neither change nor lock the log, so other processes may use it. DIR\n"
    "is the directory of a log, or that of a member, which holds the log in DIR/wal.\n"
    "In a cluster with named logs, these files have the recent records of all logs. Older\n"
    "ones are in the member's store, which these commands do not read.\n"
    "\n"
    "verify reads every byte and checks all hashes. It prints the chain value: if two\n"
    "logs have the same one at the same seq, all their bytes up to there are equal.\n"
    "      --at SEQ    prints the chain value at SEQ instead of the one at the end\n"
    "dump prints every record like 'replog read --markers', also those that may not be\n"
    "committed. A record of a named log ends with log=NAME. A LOG record changes a log,\n"
    "and a CARRY record copies old blocks of the default log into the store. A WORK record\n"
    "lists jobs of a shared consumer as SEQ:STATE:ATTEMPTS, and its seq is the token of its\n"
    "leases. The last record of a batch that finishes a job has a field with that job.\n"
    "An ARCHIVE record changes the list of objects in the archive. Headers and the like\n"
    "follow extras= as JSON. A record for later appears twice: with timer=set, and with\n"
    "timer=fired when it enters its log. A record with txn_step=write counts only if a later\n"
    "one in the log #kafka has txn_step=commit and the same txn. One with txn_step=hidden\n"
    "never counts.\n"
    "      --from SEQ  first record\n"
    "      --follow    waits for new records at the end of the log, until interrupted\n"
    "If the log is damaged, verify and dump end with DATA_LOSS and exit status 1; dump\n"
    "first prints the records before the damage.\n"
    "\n"
    "salvage copies every batch that is still whole from a damaged log to a new log in\n"
    "NEW_DIR, which must be empty or missing. All records keep their seqs. It lists the\n"
    "seqs that are lost. The exit status is 0 if the new log is complete, even if records\n"
    "are lost. After an error, NEW_DIR contains no log.\n"
    "\n"
    "bench measures appends to a new log; 'replog wal bench --help' has its options.\n"
    "\n"
    "JSON:\n"
    "verify prints one object.\n"
    "  ok, error            true and empty, or false and a description of the damage\n"
    "  first_seq, last_seq  the first and the last record\n"
    "  last_term            the term of the last record\n"
    "  last_time_us         the time of the last record, in microseconds since 1970\n"
    "  blocks, bytes        the amount that was checked\n"
    "  chain                the hash of the log, in hexadecimal\n"
    "  torn_bytes           bytes of an incomplete write after the end\n"
    "  named_blocks         the blocks of named logs, and those with LOG or CARRY records\n"
    "  needs_store          true if logs may have earlier records, which only the store has\n"
    "\n"
    "salvage prints one object.\n"
    "  first_seq, last_seq  the first and the last record\n"
    "  records              the number of copied records\n"
    "  lost                 an array of ranges of seqs, each as [FROM,TO]\n"
    "  needs_store          as for verify\n"
    "\n"
    "dump prints one object for each record, as in 'replog read --help'. A record of a\n"
    "named log also has its name in \"log\". A LOG record has \"change\": create, set, delete,\n"
    "truncate or trim, and those of log_id, retain_ms, retain_bytes, no_kv (0 or 1),\n"
    "compression and upto_seq that apply.\n"
    "A CARRY record has after_seq, upto_seq and the number of records.\n"
    "Records have no offset, but a create may have first_offset. \"timer\" is set, fired,\n"
    "expired, cancelled or outdated. It comes with due_us, and perhaps timer_seq,\n"
    "the last seq of the records that have set it.\n"
    "An ARCHIVE record has \"change\", and after_seq and upto_seq for add and rewrite.\n"
    "A WORK record has consumer_name, next_seq, the numbers open and parked, and the text\n"
    "jobs. The end of a job's results has job_seq, job_token, job_consumer and job_log.\n"
    "Its details list jobs with seq, worker, reason, at_us and doubts. A CONSUMER record with\n"
    "settings of jobs has \"change\", consumer_name, and the settings that it gives.\n";

void cli_log_dir(const char *dir, char path[CLI_PATH_BYTES]) {
    snprintf(path, CLI_PATH_BYTES, "%s/wal/MANIFEST", dir);
    bool member = access(path, F_OK) == 0;
    snprintf(path, CLI_PATH_BYTES, "%s%s", dir, member ? "/wal" : "");
}

static replog_status open_log(const char *dir, struct wal **wal, replog_error *err) {
    char path[CLI_PATH_BYTES];
    cli_log_dir(dir, path);
    struct wal_options options = {.disk = disk_posix(), .dir = path, .read_only = true};
    return wal_open(&options, wal, err);
}

/* Prints an error. If the log is damaged, the message also names the command that can help. */
static int failed(replog_status status, const char *text) {
    if (status != REPLOG_DATA_LOSS) return cli_failed(status, text);
    replog_error err;
    error_set(&err, status, "%s; 'replog wal salvage' copies all records that are whole", text);
    return cli_failed(status, err.text);
}

/* ---- verify ---------------------------------------------------------------------------------- */

struct verdict {
    uint64_t first_seq, last_seq, last_term, last_us, blocks, bytes, chain, torn_bytes;
    uint64_t named_blocks;
    bool needs_store;
    struct progress progress;
};

static replog_status read_all(struct wal *wal, struct verdict *v, replog_error *err) {
    struct wal_reader *reader;
    struct block_header header;
    const uint8_t *bytes;
    replog_status status = wal_reader_open(wal, v->first_seq, &reader, err);
    if (status) return status;
    for (;;) {
        status = wal_reader_next(reader, v->last_seq, &header, &bytes, err);
        if (status) break;
        v->blocks++;
        v->named_blocks += (header.flags & BLOCK_LOG) != 0;
        v->last_us = header.timestamp_us;
        v->bytes += header.length;
        if (progress_due(&v->progress)) {
            progress_line("seq %" PRIu64 " of %" PRIu64, block_last_seq(&header), v->last_seq);
        }
    }
    wal_reader_close(reader);
    return status == REPLOG_NOT_FOUND ? REPLOG_OK : status;
}

static replog_status verify(struct wal *wal, uint64_t at, struct verdict *v, replog_error *err) {
    struct wal_pos tail = wal_tail(wal), pos;
    v->first_seq = wal_first_seq(wal);
    v->last_seq = tail.seq;
    v->last_term = tail.term;
    v->chain = tail.chain;
    v->torn_bytes = wal_torn_bytes(wal);
    v->needs_store = wal_level(wal) >= LEVEL_LOGS && v->first_seq > 1;
    replog_status status = read_all(wal, v, err);
    if (status || !at) return status;
    status = wal_pos_at(wal, at, &pos, err);
    if (!status) v->chain = pos.chain;
    return status;
}

static void print_verdict(const struct verdict *v, bool ok, const char *error, bool json) {
    struct buffer b = {0};
    if (json) {
        json_object_of(&b, NULL, JSON_BOOL("ok", ok), JSON_NUMBER("first_seq", v->first_seq),
                       JSON_NUMBER("last_seq", v->last_seq), JSON_NUMBER("last_term", v->last_term),
                       JSON_NUMBER("last_time_us", v->last_us), JSON_NUMBER("blocks", v->blocks),
                       JSON_NUMBER("bytes", v->bytes), JSON_ID("chain", v->chain),
                       JSON_NUMBER("torn_bytes", v->torn_bytes),
                       JSON_NUMBER("named_blocks", v->named_blocks),
                       JSON_BOOL("needs_store", v->needs_store), JSON_UTF8("error", error));
    } else if (!v->last_seq && !ok) {
        buffer_printf(&b, "DAMAGED");
    } else {
        buffer_printf(&b,
                      "%s: seq %" PRIu64 " to %" PRIu64 ", last term %" PRIu64 ", %" PRIu64
                      " blocks, %" PRIu64 " bytes, chain %016" PRIx64 ", %" PRIu64
                      " torn bytes after the end",
                      ok ? "sound" : "DAMAGED", v->first_seq, v->last_seq, v->last_term, v->blocks,
                      v->bytes, v->chain, v->torn_bytes);
        if (v->named_blocks)
            buffer_printf(&b, "\n%" PRIu64 " blocks belong to named logs, or are CARRY records",
                          v->named_blocks);
        if (v->needs_store)
            buffer_printf(&b, "\nEarlier records of all logs are in the store, which was not "
                              "checked: 'replog verify' checks that of a running member.");
    }
    cli_print(&b);
    buffer_free(&b);
}

static int wal_verify(struct cli *cli, const char *dir, uint64_t at) {
    struct wal *wal = NULL;
    struct verdict v = {0};
    replog_error err = {0};
    progress_start(&v.progress);
    replog_status status = open_log(dir, &wal, &err);
    if (!status) status = verify(wal, at, &v, &err);
    progress_end(&v.progress);
    if (!status || status == REPLOG_DATA_LOSS) print_verdict(&v, !status, err.text, cli->json);
    wal_close(wal);
    return status ? failed(status, err.text) : CLI_DONE;
}

/* ---- dump ------------------------------------------------------------------------------------ */

struct dump {
    struct cli *cli;
    uint64_t from;
    union record_value value;            /* of the present record */
    replog_entry entry;                  /* the record as a reader would return it */
    struct buffer line, fields, members; /* fields: those that no reader gets */
    bool stdout_gone;
};

static void add_text(struct dump *d, const char *name, const char *text) {
    if (d->cli->json)
        json_text_member(&d->fields, name, text);
    else
        buffer_printf(&d->fields, "%s=%s ", name, text);
}

static void add_number(struct dump *d, const char *name, uint64_t value) {
    if (d->cli->json)
        json_number_member(&d->fields, name, value);
    else
        buffer_printf(&d->fields, "%s=%" PRIu64 " ", name, value);
}

/* Begins an array, whose elements are JSON in both formats. */
static void open_list(struct dump *d, const char *name) {
    if (!d->cli->json) buffer_printf(&d->fields, "%s=", name);
    json_open_array(&d->fields, d->cli->json ? name : NULL);
}

static void close_list(struct dump *d) {
    json_close_array(&d->fields);
    if (!d->cli->json) buffer_u8(&d->fields, ' ');
}

/* ---- The column `dump` of record_types.h */

static void dump_checkpoint(struct dump *d) {
    d->entry.safe_seq = d->value.CHECKPOINT.safe_seq;
    d->entry.drop_upto = d->value.CHECKPOINT.drop_upto;
}

static void dump_config(struct dump *d) {
    const struct config *config = &d->value.CONFIG;
    struct buffer *b = &d->members;
    buffer_clear(b);
    json_open_array(b, NULL);
    for (uint32_t i = 0; i < config->n_members; i++)
        json_object_of(b, NULL, JSON_NUMBER("id", config->members[i].id),
                       JSON_UTF8("address", config->members[i].address));
    json_close_array(b);
    buffer_u8(b, '\0');
    if (!b->failed) d->entry.members = (const char *)b->data;
}

static void dump_session(struct dump *d) {
    const struct session_record *s = &d->value.SESSION;
    d->entry.session = s->change == SESSION_OPENS ? d->entry.seq : s->session;
    d->entry.session_name = (const char *)s->name.data;
    d->entry.session_name_bytes = s->name.size_bytes;
}

static void dump_rejected(struct dump *d) {
    d->entry.actual_seq = d->value.REJECTED.actual_seq;
}

static void dump_log(struct dump *d) {
    static const char *const names[] = {
        [LOG_CREATE] = "create",     [LOG_SET] = "set",       [LOG_DELETE] = "delete",
        [LOG_TRUNCATE] = "truncate", [LOG_TRIM] = "trim",     [LOG_KEEP] = "keep",
        [LOG_IMPORT] = "import",     [LOG_SETTLE] = "settle", [LOG_ACCESS] = "access",
        [LOG_EXPIRE] = "expire"};
    static const char *const settings[TOPIC_COMPRESSION] = {
        "last_partition",  "start_offset", "policy",     "append_time",
        "max_batch_bytes", "tombstone_ms", "min_lag_ms", "max_lag_ms"};
    const struct log_record r = d->value.LOG;
    bool creates = r.change == LOG_CREATE;
    add_text(d, "change", names[r.change]);
    if (creates || r.id) add_number(d, "log_id", creates ? d->entry.seq : r.id);
    if (creates || (r.flags & LOG_SETS_MS)) add_number(d, "retain_ms", r.retain_ms);
    if (creates || (r.flags & LOG_SETS_BYTES)) add_number(d, "retain_bytes", r.retain_bytes);
    if (creates) add_number(d, "no_kv", (r.flags & LOG_NO_KV) != 0);
    if (creates && r.mark.records) add_number(d, "first_offset", r.mark.records);
    if (r.seq) add_number(d, "upto_seq", r.change == LOG_TRIM ? r.seq - 1 : r.seq);
    if (r.change == LOG_IMPORT) add_number(d, "first_offset", r.from_offset);
    if (r.change == LOG_EXPIRE) add_number(d, "start_offset", r.mark.records);
    if (r.change == LOG_KEEP || r.change == LOG_IMPORT || r.change == LOG_ACCESS)
        add_number(d, "kept_bytes", r.kept.size_bytes);
    for (unsigned i = 0; i < TOPIC_COMPRESSION; i++)
        if (r.topic_mask & 1u << i) add_number(d, settings[i], r.topic[i]);
    if (r.topic_mask & 1u << TOPIC_COMPRESSION)
        add_text(d, "compression", log_compression_name(r.topic[TOPIC_COMPRESSION]));
    if (r.given.size_bytes) add_number(d, "given_bytes", r.given.size_bytes);
}

static void dump_carry(struct dump *d) {
    add_number(d, "after_seq", d->value.CARRY.after_seq);
    add_number(d, "upto_seq", d->value.CARRY.upto_seq);
    add_number(d, "records", d->value.CARRY.part.records);
}

/* Adds the settings of a consumer that has a policy. */
static void dump_consumer(struct dump *d) {
    const struct consumer_record r = d->value.CONSUMER;
    const struct job_policy *p = &r.consumer.policy;
    if (!job_policy_is_set(p)) return;
    int given = r.change == CONSUMER_SET ? p->changed : SETTING_ALL & ~SETTING_PAUSED;
    add_text(d, "change", r.change == CONSUMER_SET ? "set" : "create");
    add_text(d, "consumer_name", r.consumer.name);
    if (given & SETTING_LEASE) add_number(d, "lease_ms", r.consumer.lease_ms);
    if (given & SETTING_ATTEMPTS) add_number(d, "attempts", r.consumer.attempts);
    if (given & SETTING_TIME_LIMIT) add_number(d, "time_limit_ms", p->time_limit_ms);
    if (given & SETTING_BACKOFF) {
        open_list(d, "backoff_ms");
        for (unsigned i = 0; i < p->n_backoff; i++)
            json_number_member(&d->fields, NULL, p->backoff_ms[i]);
        close_list(d);
    }
    if (given & SETTING_DEAD_LETTER) add_text(d, "dead_letter", p->dead_letter);
    if (given & SETTING_PAUSED) add_number(d, "paused", p->is_paused);
}

/* Adds the jobs that have details, as JSON also in a line of text. */
static void add_details(struct dump *d, struct slice jobs) {
    struct buffer *b = &d->fields;
    struct cursor at = {.data = jobs.data, .size_bytes = jobs.size_bytes};
    struct job_texts t = {0};
    size_t n = 0;
    for (struct job_state job; job_state_next(&at, &job, &t);) {
        if (!t.worker.size_bytes && !t.reason.size_bytes && !job.at_us && !job.doubts) continue;
        if (n++ == 0) open_list(d, "details");
        json_open_object(b, NULL);
        json_number_member(b, "seq", job.seq);
        json_bytes_member(b, "worker", "worker_b64", t.worker.data, t.worker.size_bytes);
        json_bytes_member(b, "reason", "reason_b64", t.reason.data, t.reason.size_bytes);
        json_number_member(b, "at_us", job.at_us);
        json_number_member(b, "doubts", job.doubts);
        json_close_object(b);
    }
    if (n) close_list(d);
}

static void dump_work(struct dump *d) {
    const struct work_record r = d->value.WORK;
    add_text(d, "consumer_name", r.move.consumer.name);
    add_number(d, "next_seq", r.move.consumer.next_seq);
    add_number(d, "open", r.tally.n_open);
    add_number(d, "parked", r.tally.n_parked);
    if (r.move.consumer.letters.n_moved)
        add_number(d, "dead_letters", r.move.consumer.letters.n_moved);
    struct buffer jobs = {0};
    struct cursor at = {.data = r.jobs.data, .size_bytes = r.jobs.size_bytes};
    for (struct job_state job; job_state_next(&at, &job, NULL);) {
        buffer_printf(&jobs, "%s%" PRIu64 ":", jobs.size_bytes ? "," : "", job.seq);
        if (job.stage == JOB_ENDED)
            buffer_printf(&jobs, "ended");
        else if (job.stage == JOB_SKIPPED)
            buffer_printf(&jobs, "skipped");
        else
            buffer_printf(&jobs, "%s:%" PRIu32, cli_job_state((replog_job_state)job.stage),
                          job.attempts);
    }
    buffer_u8(&jobs, 0);
    d->fields.failed |= jobs.failed;
    if (!jobs.failed) add_text(d, "jobs", (const char *)jobs.data);
    add_details(d, r.jobs);
    buffer_free(&jobs);
}

static void dump_archive(struct dump *d) {
    const struct archive_record *r = &d->value.ARCHIVE;
    add_text(d, "change", archive_change_name(r->change));
    if (r->change != ARCHIVE_ADD && r->change != ARCHIVE_REWRITE) return;
    add_number(d, "after_seq", r->add.after_seq);
    add_number(d, "upto_seq", r->add.upto_seq);
}

/* ---- Lines */

static void add_name(struct dump *d, const char *field, struct slice name) {
    char text[REPLOG_MAX_NAME_BYTES + 1];
    (void)snprintf(text, sizeof text, "%.*s", (int)name.size_bytes, (const char *)name.data);
    add_text(d, field, text);
}

/* Begins a further field of a text line. */
static void begin_field(struct dump *d) {
    if (d->cli->json || d->fields.failed) return;
    if (d->fields.size_bytes) d->fields.size_bytes--; /* the last space */
    buffer_u8(&d->fields, '\t');
}

/* Converts stored extras to those that a reader would return. */
static replog_status to_extras(struct extras stored, replog_extras *extras, replog_error *err) {
    replog_status status =
        stored.ttl_ms ? replog_extras_set_ttl(extras, stored.ttl_ms, err) : REPLOG_OK;
    if (stored.flags & EXTRA_TIME) replog_extras_set_event_time(extras, stored.time_ms);
    replog_extras_set_empty_key(extras, stored.flags & EXTRA_EMPTY_KEY);
    replog_extras_set_null_value(extras, stored.flags & EXTRA_NULL_VALUE);
    for (struct record_header h; !status && extras_next_header(&stored.headers, &h);)
        status = replog_extras_add_header(extras, (const char *)h.name.data, h.name.size_bytes,
                                          h.is_null ? NULL : h.value.data, h.value.size_bytes, err);
    return status;
}

static replog_status add_extras(struct dump *d, struct extras stored, uint64_t time_us,
                                replog_error *err) {
    if (!stored.flags) return REPLOG_OK;
    replog_extras *extras = replog_extras_new();
    replog_status status =
        extras ? to_extras(stored, extras, err) : error_no_memory(err, "a record");
    begin_field(d);
    if (!d->cli->json) buffer_printf(&d->fields, "extras={");
    extras_json_members(&d->fields, extras);
    if (!d->cli->json) buffer_printf(&d->fields, "} ");
    if (d->cli->json && stored.ttl_ms) add_number(d, "expires_us", time_us + 1000 * stored.ttl_ms);
    replog_extras_free(extras);
    return status;
}

static void add_timer(struct dump *d, const struct block_header *header, const struct part *part) {
    static const char *const names[] = {
        [PART_AT] = "set",          [PART_AFTER] = "set",           [PART_FIRED] = "fired",
        [PART_EXPIRED] = "expired", [PART_CANCELLED] = "cancelled", [PART_OUTDATED] = "outdated"};
    uint64_t due_us = part_sets_timer(part) ? timer_place_of(header, part).due_us : part->time_us;
    begin_field(d);
    add_text(d, "timer", names[part->kind]);
    add_number(d, "due_us", due_us);
    if (part_ends_timer(part)) add_number(d, "timer_seq", part->timer_seq);
}

static void add_producer(struct dump *d, struct producer p) {
    begin_field(d);
    add_number(d, "producer", p.id);
    add_number(d, "epoch", p.epoch);
    add_number(d, "next_sequence", p.next_sequence);
    add_number(d, "offset", p.offsets[0]);
}

static void add_transaction(struct dump *d, const struct part *part) {
    static const char *const steps[] = {[PART_TXN_PRODUCED] = "write",
                                        [PART_VOID] = "hidden",
                                        [PART_BEGIN] = "begin",
                                        [PART_COMMIT] = "commit",
                                        [PART_ABORT] = "abort"};
    begin_field(d);
    add_text(d, "txn_step", steps[part->kind]);
    if (part->txn != TXN_VOID) add_number(d, "txn", part->txn);
}

static void add_job(struct dump *d, struct block_job job) {
    begin_field(d);
    add_number(d, "job_seq", job.seq);
    add_number(d, "job_token", job.token);
    add_name(d, "job_consumer", job.consumer);
    if (job.log.size_bytes) add_name(d, "job_log", job.log);
}

/* Extends the line of a record from a block with BLOCK_LOG or BLOCK_JOB. As text, the extras, the
 * timer, the job and the name of the log are further fields. `part` is zero without BLOCK_PARTS. */
static replog_status add_fields(struct dump *d, const replog_record *record,
                                const struct block_header *header, const uint8_t *bytes,
                                const struct part *part, replog_error *err) {
    struct slice log = part->log;
    struct buffer *b = &d->line, *fields = &d->fields;
    replog_status status = REPLOG_OK;
    if ((header->flags & BLOCK_LOG) && !log.size_bytes) log = block_log_name(bytes, header->length);
    if (header->flags & BLOCK_EXTRAS)
        status = add_extras(d, block_extras_of(record), header->timestamp_us, err);
    if (part_has_timer(part)) add_timer(d, header, part);
    if (part->txn) add_transaction(d, part);
    if (part->producer && record->seq == part->first_seq)
        add_producer(d, producer_decode(part->producer));
    if ((header->flags & BLOCK_JOB) && record->seq == block_last_seq(header))
        add_job(d, block_job_of(bytes, header->length, header->flags));
    if (d->cli->json && log.size_bytes) add_name(d, "log", log);
    if (b->failed || fields->failed) return error_no_memory(err, "a record");
    if (fields->size_bytes && d->cli->json) {
        b->size_bytes--; /* the closing brace */
        json_member(b, NULL);
        json_close_object(fields);
    } else if (fields->size_bytes) {
        fields->size_bytes--; /* the last space */
    }
    buffer_append(b, fields->data, fields->size_bytes);
    if (!d->cli->json && log.size_bytes)
        buffer_printf(b, "\tlog=%.*s", (int)log.size_bytes, (const char *)log.data);
    return status;
}

static replog_status dump_records(struct dump *d, const struct block_header *header,
                                  const uint8_t *bytes, replog_error *err) {
    struct block_walk at = {0};
    struct part_walk parts = {0};
    struct part part = {0};
    replog_record record;
    while (!d->stdout_gone && block_next(bytes, header, &at, &record)) {
        if ((header->flags & BLOCK_PARTS) && record.seq >= part.first_seq + part.n_records)
            (void)parts_next(bytes, header, &parts, &part);
        if (record.seq < d->from) continue;
        replog_status status = record_decode(&record, &d->value, err);
        if (status) return status;
        d->entry = (replog_entry){.seq = record.seq, .term = record.term, .op = record.op};
        d->entry.key = record.key;
        d->entry.key_bytes = record.key_bytes;
        d->entry.value = record.value;
        d->entry.value_bytes = record.value_bytes;
        d->entry.time_us = header->timestamp_us;
        d->entry.ends_batch = record.seq == block_last_seq(header);
        buffer_clear(&d->fields);
        buffer_clear(&d->line);
#define DUMP(type, place, value, decode, apply, encode, print, dump)                               \
    if (record.op == REPLOG_OP_##type) (void)dump(d);
        RECORD_TYPES(DUMP)
        cli_entry(&d->line, &d->entry, d->cli->json);
        if (header->flags & (BLOCK_LOG | BLOCK_JOB))
            status = add_fields(d, &record, header, bytes, &part, err);
        if (status) return status;
        d->stdout_gone = !cli_print(&d->line);
    }
    return REPLOG_OK;
}

static replog_status dump_block(struct dump *d, const struct block_header *header,
                                const uint8_t *bytes, replog_error *err) {
    struct block_header h = *header;
    struct blob *plain = NULL;
    replog_status status = kafka_unpack(&bytes, &h, &plain, err);
    if (!status) status = dump_records(d, &h, bytes, err);
    blob_unref(plain);
    return status;
}

/* Prints a log that is too damaged to be opened: from seq d->from on, up to the first lost
 * record. */
static void dump_damaged(struct dump *d, const char *dir) {
    char path[CLI_PATH_BYTES];
    struct salvage_reader *reader = NULL;
    struct block_header header;
    const uint8_t *bytes;
    cli_log_dir(dir, path);
    if (salvage_reader_open(disk_posix(), path, &reader, NULL)) return;
    uint64_t next = salvage_reader_base(reader).seq + 1;
    while (!d->stdout_gone && !salvage_reader_next(reader, &header, &bytes, NULL)) {
        bool has_lost = header.first_seq > next && header.first_seq > d->from;
        if (has_lost || dump_block(d, &header, bytes, NULL)) break;
        next = block_last_seq(&header) + 1;
    }
    salvage_reader_close(reader);
}

enum { FOLLOW_MS = 100 };

/* Waits for FOLLOW_MS, and then updates the log with new records. Returns false if stdout was
 * closed. */
static bool wait_for_records(struct wal *wal, replog_status *status, replog_error *err) {
    struct pollfd out = {.fd = STDOUT_FILENO};
    if (!cli_flush() || poll(&out, 1, FOLLOW_MS) > 0) return false;
    *status = wal_refresh(wal, err);
    return true;
}

/* Continues at the first seq after the log was truncated under the reader. */
static replog_status skip_truncated(struct wal *wal, uint64_t next_seq, struct wal_reader **reader,
                                    replog_error *err) {
    uint64_t first_seq = wal_first_seq(wal);
    wal_reader_close(*reader);
    *reader = NULL;
    if (next_seq < first_seq)
        fprintf(stderr,
                "replog: seq %" PRIu64 " to %" PRIu64 " were truncated before they were printed\n",
                next_seq, first_seq - 1);
    return wal_reader_open(wal, next_seq < first_seq ? first_seq : next_seq, reader, err);
}

static int wal_dump(struct cli *cli, const char *dir, uint64_t from, bool follow) {
    struct wal *wal = NULL;
    struct wal_reader *reader = NULL;
    struct block_header header;
    const uint8_t *bytes;
    replog_error err = {0};
    struct dump d = {.cli = cli, .from = from};
    replog_status status = open_log(dir, &wal, &err);
    cli_entry_titles(cli, follow);
    if (status == REPLOG_DATA_LOSS) dump_damaged(&d, dir);
    uint64_t next = from;
    if (!status && !next) next = wal_first_seq(wal);
    if (!status) status = wal_reader_open(wal, next, &reader, &err);
    while (!status && !d.stdout_gone) {
        status = wal_reader_next(reader, UINT64_MAX, &header, &bytes, &err);
        if (!status) next = block_last_seq(&header) + 1;
        if (!status)
            status = dump_block(&d, &header, bytes, &err);
        else if (status == REPLOG_ABORTED && follow)
            status = skip_truncated(wal, next, &reader, &err);
        else if (status != REPLOG_NOT_FOUND || !follow || !wait_for_records(wal, &status, &err))
            break;
    }
    wal_reader_close(reader);
    wal_close(wal);
    buffer_free(&d.line);
    buffer_free(&d.fields);
    buffer_free(&d.members);
    /* NOT_FOUND without a text is the end of the log; with one, the directory does not exist. */
    if (status == REPLOG_NOT_FOUND && !err.text[0]) status = REPLOG_OK;
    return status ? failed(status, err.text) : CLI_DONE;
}

int cmd_wal(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"at", required_argument, NULL, 'a'},
                                        {"from", required_argument, NULL, 'f'},
                                        {"follow", no_argument, NULL, 'F'},
                                        {0}};
    uint64_t at = 0, from = 0;
    bool follow = false;
    if (argc > 1 && strcmp(argv[1], "bench") == 0) return cmd_wal_bench(cli, argc - 1, argv + 1);
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'F') follow = true;
        if (option == 'a' && !cli_number("--at", optarg, 1, UINT64_MAX, &at)) return CLI_USAGE;
        if (option == 'f' && !cli_number("--from", optarg, 1, UINT64_MAX, &from)) return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    cli_offline(cli);
    enum { VERIFY, DUMP, SALVAGE, BENCH };
    int verb = verb_find(argv[optind], "verify dump salvage bench");
    if (verb < 0) return CLI_USAGE;
    if (verb == BENCH) return cli_usage("wal", "write the options after 'wal bench'");
    bool salvages = verb == SALVAGE;
    if (salvages && argc - optind != 3) return cli_usage("wal", "expected 'salvage DIR NEW_DIR'");
    if (salvages && (at || from || follow))
        return cli_usage("wal", "salvage takes no options of its own");
    if (salvages) return cli_salvage(cli, argv[optind + 1], argv[optind + 2]);
    if (argc - optind != 2) return cli_usage("wal", "expected 'verify DIR' or 'dump DIR'");
    const char *dir = argv[optind + 1];
    if (verb == VERIFY) {
        if (from || follow) return cli_usage("wal", "--from and --follow are for dump");
        return wal_verify(cli, dir, at);
    }
    return at ? cli_usage("wal", "--at is for verify") : wal_dump(cli, dir, from, follow);
}
