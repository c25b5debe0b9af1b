#include "client/cli/import/append_file.h"

#include <inttypes.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "client/lib/calls/batch.h"

/* A wide batch is larger, so that its parts do not become tiny blocks. */
enum { PLACED_BATCH_BYTES = 256 << 10, WIDE_BATCH_BYTES = REPLOG_MAX_VALUE_BYTES };

/* Returns the line in which the current record begins. */
static uint64_t first_line(const struct append_file *f) {
    return f->lines - f->open_lines;
}

/* ---- Batches */

static replog_status send_batch(struct append_file *f, bool single, replog_error *err) {
    bool goes_on = f->send(f->user, f->batch, single, f->batch_last_line);
    if (goes_on && f->may_be_rejected && f->await) goes_on = f->await(f->user);
    client_batch_reset(f->batch);
    f->in_exported_batch = f->is_large = f->may_be_rejected = f->has_conditions = f->has_timers =
        false;
    f->split_records = f->n_parts = 0;
    if (f->placer) memset(f->has_partition, 0, sizeof f->has_partition);
    return goes_on ? REPLOG_OK : error_set(err, REPLOG_CANCELLED, "import was stopped");
}

bool append_file_has_unsent(const struct append_file *f) {
    return f->batch && replog_batch_count(f->batch) > 0;
}

bool append_file_can_flush(const struct append_file *f) {
    return append_file_has_unsent(f) && !f->in_exported_batch;
}

replog_status append_file_flush(struct append_file *f, replog_error *err) {
    return append_file_can_flush(f) ? send_batch(f, f->batch_records == 1, err) : REPLOG_OK;
}

static struct slice contents(const struct buffer *b) {
    return (struct slice){b->data, b->size_bytes};
}

struct used_log {
    char name[REPLOG_MAX_NAME_BYTES + 1]; /* must be the first field */
    bool has_had_ttl;
};

static int compare_names(const void *a, const void *b) {
    return strcmp(a, b);
}

static void forget_logs(struct append_file *f) {
    tdestroy(f->logs, free);
    f->logs = NULL;
    f->n_logs = 0;
}

/* Sets may_be_rejected if the log of the current line may be missing, or unfit for its TTL. */
static replog_status note_log(struct append_file *f, replog_error *err) {
    bool has_ttl = replog_extras_ttl(f->parsed.extras) != 0;
    struct used_log **known = tfind(f->parsed.log, &f->logs, compare_names);
    f->may_be_rejected |= !known || (has_ttl && !(*known)->has_had_ttl);
    if (known) {
        (*known)->has_had_ttl |= has_ttl;
        return REPLOG_OK;
    }
    if (f->n_logs > REPLOG_MAX_LOGS) forget_logs(f);
    struct used_log *log = malloc(sizeof *log);
    if (!log) return error_no_memory(err, "the names of logs");
    memcpy(log->name, f->parsed.log, sizeof log->name);
    log->has_had_ttl = has_ttl;
    f->n_logs++;
    if (tsearch(log, &f->logs, compare_names)) return REPLOG_OK;
    free(log);
    return error_no_memory(err, "the names of logs");
}

/* Gives the batch the large limits if the record of the current line needs them, and its log has
 * them. An exported batch of usual values is atomic in any named log. */
static void prepare_large(struct append_file *f, struct line_record r) {
    size_t value_bytes = r.value ? r.value->size_bytes : 0;
    bool is_usual = value_bytes <= REPLOG_MAX_VALUE_BYTES;
    const char *log = f->parsed.log[0] ? f->parsed.log : f->defaults.log;
    if (!log || !f->takes_large || f->has_timers ||
        (is_usual && (f->is_large || client_batch_fits(f->batch,
                                                       r.key.size_bytes + value_bytes +
                                                           replog_extras_bytes(r.extras),
                                                       REPLOG_MAX_BATCH_BYTES))))
        return;
    /* A placer has checked the value. */
    if (!f->placer && !(is_usual && f->parsed.has_ends_batch) && !f->takes_large(f->user, log))
        return;
    replog_batch_take_large(f->batch);
    f->is_large = f->may_be_rejected = true;
}

/* Adds the record of the current line to a batch, with its conditions. */
static replog_status add_to(replog_batch *batch, const struct append_file *f, struct line_record r,
                            replog_error *err) {
    if (!batch) return error_no_memory(err, "a batch");
    replog_status status =
        r.value ? replog_batch_put_with(batch, r.key.data, r.key.size_bytes, r.value->data,
                                        r.value->size_bytes, r.extras, err)
                : replog_batch_delete_with(batch, r.key.data, r.key.size_bytes, r.extras, err);
    for (size_t i = 0; !status && i < f->parsed.n_conditions; i++) {
        const struct line_condition *c = &f->parsed.conditions[i];
        const replog_condition condition = {c->key.data, c->key.size_bytes, c->seq};
        status = replog_batch_add_condition(batch, c->log[0] ? c->log : NULL, &condition, err);
    }
    return status;
}

/* Begins a new batch for a record that the batch of n_before records has refused with *err. */
static replog_status split_batch(struct append_file *f, struct line_record r, size_t n_before,
                                 replog_error *err) {
    const replog_error limit = *err;
    replog_batch *alone = replog_batch_new();
    if (alone && f->is_large) replog_batch_take_large(alone);
    replog_status status = add_to(alone, f, r, err);
    replog_batch_free(alone);
    if (status) return status;
    if (f->whole_batches || f->has_conditions || !f->has_timers)
        return error_set(err, limit.status, "%s; only --batch %zu or less keeps these lines atomic",
                         limit.text, n_before);
    /* Records for later do not enter the log together anyway. */
    uint64_t split_records = f->split_records + n_before;
    status = send_batch(f, false, err);
    f->split_records = split_records; /* later batches begin at the same lines as without a split */
    return status ? status : add_to(f->batch, f, r, err);
}

/* ---- The order of keys */

/* Returns true if the current line has a key, and a partition of an exported topic. */
static bool has_origin(const struct append_file *f) {
    const struct append_line *line = &f->parsed;
    bool is_record = line->kind == APPEND_LINE_PUT || line->kind == APPEND_LINE_DELETE;
    return is_record && line->partition != APPEND_NO_PARTITION && !line->log[0] &&
           (line->key.size_bytes || replog_extras_empty_key(line->extras));
}

static enum order_verdict note_origin(struct append_file *f, struct origin *last) {
    struct origin origin = {f->parsed.partition, INT64_MIN};
    if (!replog_extras_event_time(f->parsed.extras, &origin.time_ms)) origin.time_ms = INT64_MIN;
    return order_note(&f->order, contents(&f->parsed.key), origin, last);
}

#define SORT_ADVICE "sort the input by time, as with jq -sc 'sort_by(.event_time_ms // .ts)[]'"
/* jq would replace the bytes that are not UTF-8. The fifth field of kcat is "ts":TIME. */
#define KCAT_SORT_ADVICE "sort the input by time, as with LC_ALL=C sort -s -t, -k5.6,5n"

/* Returns the way to keep the partition of the current line, and another one. */
static const char *keeping_advice(const struct append_file *f, uint64_t other) {
    return max_u64(f->parsed.partition, other) < f->placer->n_partitions
               ? "add --keep-partitions, or "
               : "give the topic as many partitions as the export has, to keep them, or ";
}

/* Refuses a record that may follow a newer one of its key. */
static replog_status check_order(struct append_file *f, replog_error *err) {
    const struct placer *p = f->placer;
    struct origin last = {0};
    if (!has_origin(f) || (p && p->keeps_partitions && !p->drops_times)) return REPLOG_OK;
    enum order_verdict verdict = note_origin(f, &last);
    f->has_reversed_key = verdict == ORDER_REVERSED;
    const char *keep = !p || p->drops_times ? "" : keeping_advice(f, last.partition);
    if (f->has_reversed_key)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "this record of partition %" PRIu64
                         " would follow a newer one of its key, from partition %" PRIu64
                         ": import into an empty %s, and %s%s",
                         f->parsed.partition, last.partition, p ? "topic" : "log", keep,
                         f->parsed.is_from_kcat ? KCAT_SORT_ADVICE : SORT_ADVICE);
    if (verdict == ORDER_KEPT) return REPLOG_OK;
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "%s, so an old record may follow a newer one: %sconfirm the order of the "
                     "input by removing \"partition\"",
                     verdict == ORDER_UNTIMED
                         ? "its key has records from several partitions, without times"
                         : "the input has too many keys to check their order",
                     keep);
}

/* ---- Records */

static replog_status add_placed(struct append_file *f, struct line_record r, replog_error *err) {
    if (f->parsed.n_conditions)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "a topic has no conditions: remove \"if\"");
    r.partition = f->format == APPEND_JSON ? f->parsed.partition : APPEND_NO_PARTITION;
    replog_status status = f->placer->place(f->placer, &r, err);
    if (status) return status;
    if (f->placer->checks_moves && has_origin(f) && r.partition != f->parsed.partition)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "its key would move from partition %" PRIu64 " to %" PRIu64
                         ", which Java's client chooses. Producers with another hash would then "
                         "divide it: %sconfirm with --repartition",
                         f->parsed.partition, r.partition, keeping_advice(f, 0));
    size_t size_bytes =
        r.key.size_bytes + (r.value ? r.value->size_bytes : 0) + replog_extras_bytes(r.extras);
    size_t max_bytes =
        f->placer->max_parts > REPLOG_MAX_PARTS ? WIDE_BATCH_BYTES : PLACED_BATCH_BYTES;
    if (replog_batch_bytes(f->batch) + size_bytes > max_bytes ||
        (!f->has_partition[r.partition] && f->n_parts >= f->placer->max_parts))
        status = append_file_flush(f, err);
    client_batch_widen(f->batch);
    prepare_large(f, r);
    if (!status) status = add_to(f->batch, f, r, err);
    if (status) return status;
    f->n_parts += !f->has_partition[r.partition];
    f->has_partition[r.partition] = true;
    f->may_be_rejected = true;
    f->batch_last_line = f->lines;
    return REPLOG_OK;
}

static replog_status add_record(struct append_file *f, struct line_record r, replog_error *err) {
    if (!f->batch) f->batch = replog_batch_new();
    if (!f->batch) return error_no_memory(err, "a batch");
    if (check_order(f, err)) return REPLOG_INVALID_ARGUMENT;
    if (f->placer) return add_placed(f, r, err);
    size_t n_before = replog_batch_count(f->batch);
    f->has_conditions |= f->parsed.n_conditions > 0;
    f->has_timers |= f->parsed.has_timer;
    if (f->split_records && (f->whole_batches || f->has_conditions))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "a line with \"if\" or \"log\" needs a whole batch, but a limit has split this one: lower --batch");
    prepare_large(f, r);
    replog_status status = add_to(f->batch, f, r, err);
    if (status == REPLOG_INVALID_ARGUMENT && n_before && !f->in_exported_batch)
        status = split_batch(f, r, n_before, err);
    if (!status && f->format == APPEND_JSON && (f->parsed.log[0] || f->defaults.log))
        status = note_log(f, err);
    if (status) return status;
    f->may_be_rejected |= f->has_conditions;
    f->batch_last_line = f->lines;
    bool is_full = f->split_records + replog_batch_count(f->batch) >= f->batch_records;
    return is_full ? append_file_flush(f, err) : REPLOG_OK;
}

/* ---- Formats */

/* Moves the bytes before the first separator from *text to *head, and drops the separator. Returns
 * false and changes nothing if there is no separator. */
static bool split(struct slice *text, char separator, struct slice *head) {
    const uint8_t *at = text->size_bytes ? memchr(text->data, separator, text->size_bytes) : NULL;
    if (!at) return false;
    *head = (struct slice){text->data, (size_t)(at - text->data)};
    *text = (struct slice){at + 1, text->size_bytes - head->size_bytes - 1};
    return true;
}

/* Returns true for an empty line. In text, spaces and the tabs of an empty row are blank, too. */
static bool is_blank(const struct append_file *f, struct slice text) {
    for (size_t i = 0; i < text.size_bytes; i++)
        if (f->format == APPEND_BYTES || (text.data[i] != ' ' && text.data[i] != '\t'))
            return false;
    return true;
}

static struct slice without_cr(struct slice line) {
    line.size_bytes -= line.size_bytes && line.data[line.size_bytes - 1] == '\r';
    return line;
}

/* Refuses a doubtful line. A first one without a key or value may be a title: the next ones show
 * that. */
static replog_status check_line(struct append_file *f, struct slice text, replog_error *err) {
    const char *doubt = doubt_about_line(&f->shape, text);
    f->is_about_table = f->shape.is_csv;
    if (doubt) return error_set(err, REPLOG_INVALID_ARGUMENT, "%s", doubt);
    if (f->shape.lines > 1 || f->shape.has_pair) return REPLOG_OK;
    const char *lack = !f->shape.has_tabs     ? "it has no tab"
                       : text.data[0] == '\t' ? "its key is empty"
                                              : "its value is empty";
    struct table_shape shape = f->shape;
    struct slice ahead = f->ahead;
    for (uint64_t line = f->lines + 1;
         shape.lines < DOUBTS_FIRST_LINES && split(&ahead, '\n', &text); line++) {
        text = without_cr(text);
        doubt = is_blank(f, text) ? NULL : doubt_about_line(&shape, text);
        if (!doubt) continue;
        f->is_about_table = true;
        if (!shape.has_tabs || (f->shape.has_tabs && !shape.has_pair))
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "%s, and line %" PRIu64 " is doubtful: %s", lack, line, doubt);
        f->omitting_skip = line - 1;
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "%s, unlike %sline %" PRIu64 ": correct it, or confirm with --format tsv",
                         lack, f->shape.has_tabs ? "that of " : "", line);
    }
    return REPLOG_OK;
}

static replog_status take_tsv(struct append_file *f, struct slice text, replog_error *err) {
    struct slice key = {0};
    bool is_text = f->format != APPEND_BYTES;
    if ((is_text || f->skips_blank) && is_blank(f, text)) return REPLOG_OK;
    if (is_text && !json_is_utf8(text.data, text.size_bytes))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "it is not UTF-8: convert the input, as with 'iconv -f WINDOWS-1252 -t "
                         "UTF-8', or keep its bytes with --format bytes");
    if (is_text && !f->has_format && check_line(f, text, err)) return REPLOG_INVALID_ARGUMENT;
    (void)split(&text, '\t', &key);
    return add_record(f, (struct line_record){key, &text, .extras = f->defaults.all}, err);
}

static replog_status take_json_record(struct append_file *f, replog_error *err) {
    const struct append_line *line = &f->parsed;
    if (f->in_exported_batch && !line->has_ends_batch)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "record lacks \"ends_batch\", but the batch before it has not ended");
    if (!f->dumped_log[0]) memcpy(f->dumped_log, line->dumped_log, sizeof f->dumped_log);
    if (line->dumped_log[0] && strcmp(line->dumped_log, f->dumped_log) != 0)
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "--log would join the logs %s and %s: select the lines of one, or remove \"log\"",
            f->dumped_log, line->dumped_log);
    if (line->has_ends_batch && !line->ends_batch && !f->placer) {
        replog_status status = append_file_flush(f, err);
        if (status) return status;
        f->in_exported_batch = true;
    }
    f->whole_batches |= line->log[0] != '\0';
    struct slice value = contents(&line->value);
    const struct line_record record = {contents(&line->key),
                                       line->kind == APPEND_LINE_DELETE ? NULL : &value,
                                       .extras = line->extras};
    return add_record(f, record, err);
}

static replog_status take_json(struct append_file *f, struct slice text, replog_error *err) {
    const struct append_line *line = &f->parsed;
    replog_status status = append_json_parse(text, &f->defaults, &f->parsed, err);
    if (status || line->kind == APPEND_LINE_EMPTY) return status;
    if (line->kind == APPEND_LINE_SCAN_PAIR) f->in_scan = f->has_scan = true;
    if (line->kind == APPEND_LINE_SCAN_END)
        f->in_scan = false;
    else if (line->kind != APPEND_LINE_MARKER)
        status = take_json_record(f, err);
    if (status || !f->in_exported_batch || !line->ends_batch) return status;
    f->batch_last_line = f->lines;
    return send_batch(f, false, err);
}

/* Checks that the skipped lines do not end within an exported batch. */
static replog_status skip_line(struct append_file *f, struct slice text, replog_error *err) {
    const struct append_line *line = &f->parsed;
    if (f->format != APPEND_JSON) return REPLOG_OK;
    bool is_sound = append_json_parse(text, &f->defaults, &f->parsed, NULL) == REPLOG_OK;
    if (is_sound && has_origin(f)) (void)note_origin(f, &(struct origin){0});
    if (!is_sound || line->kind != APPEND_LINE_EMPTY) {
        f->in_scan = f->has_scan = is_sound && line->kind == APPEND_LINE_SCAN_PAIR;
        f->is_skip_unclear = !is_sound || !line->has_ends_batch;
        if (!f->is_skip_unclear) f->in_skipped_batch = !line->ends_batch;
    }
    if (f->lines < f->skip_lines || !f->in_skipped_batch || f->placer) return REPLOG_OK;
    f->has_wrong_skip = true;
    if (f->is_skip_unclear)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--skip may divide an atomic batch: skip up to a line with "
                         "\"ends_batch\":true, or confirm by removing the skipped lines");
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "--skip divides an atomic batch: skip up to a line with \"ends_batch\":true");
}

/* ---- Lines */

/* Rejects input that is no text up to its first line end, which in UTF-16 may end with a NUL. Also
 * rejects unsupported line ends. */
static replog_status check_beginning(const struct append_file *f, struct slice text,
                                     bool has_newline, replog_error *err) {
    const char *doubt = first_line(f) == 1 ? doubt_about_packing(text) : NULL;
    if (doubt) return error_set(err, REPLOG_INVALID_ARGUMENT, "%s", doubt);
    if (first_line(f) == 1 ? text.size_bytes && memchr(text.data, 0, text.size_bytes)
                           : f->lines == 2 && text.size_bytes && !*text.data)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "it has a NUL byte: convert the input to UTF-8, as with 'iconv -f "
                         "UTF-16LE -t UTF-8', or keep its bytes with --format bytes");
    if (f->lines == 1 && !has_newline && text.size_bytes > 1 &&
        memchr(text.data, '\r', text.size_bytes - 1))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "lines end with CR alone: convert them with tr '\\r' '\\n', or keep the "
                         "bytes with --format bytes");
    return REPLOG_OK;
}

/* Returns the last line of the current record that is not blank. */
static uint64_t last_line(const struct append_file *f, struct slice text) {
    uint64_t line = f->lines;
    for (size_t i = text.size_bytes; i > 0 && text.data[i - 1] <= ' '; i--)
        line -= text.data[i - 1] == '\n';
    return line;
}

/* Notes that the record up to this line is refused. Without it, other lines must keep their atomic
 * batches. */
static void note_refusal(struct append_file *f, uint64_t line) {
    bool is_alone = f->batch_records == 1 && !f->in_exported_batch &&
                    (!f->parsed.has_ends_batch || f->parsed.ends_batch);
    if (!f->is_about_table && (f->placer || is_alone)) f->omitting_skip = line;
}

static replog_status take_text(struct append_file *f, struct slice text, bool has_newline,
                               replog_error *err) {
    if (f->format != APPEND_BYTES) {
        if (check_beginning(f, text, has_newline, err)) return REPLOG_INVALID_ARGUMENT;
        text = without_cr(text);
        if (!text.size_bytes && !has_newline) return REPLOG_OK;
    }
    if (first_line(f) <= f->skip_lines) {
        f->has_wrong_skip = last_line(f, text) > f->skip_lines;
        if (!f->has_wrong_skip) return skip_line(f, text, err);
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "--skip divides an object: skip up to its last line, %" PRIu64, f->lines);
    }
    replog_status status = (f->format == APPEND_JSON ? take_json : take_tsv)(f, text, err);
    if (status == REPLOG_INVALID_ARGUMENT) note_refusal(f, last_line(f, text));
    return status;
}

/* Processes f->text, which ends with the line f->lines. */
static replog_status take_record(struct append_file *f, bool has_newline, replog_error *err) {
    replog_error cause;
    replog_status status = take_text(f, contents(&f->text), has_newline, &cause);
    if (status) return error_set(err, status, "line %" PRIu64 ": %s", first_line(f), cause.text);
    buffer_clear(&f->text);
    f->open_lines = 0;
    return REPLOG_OK;
}

static replog_status take_line(struct append_file *f, bool has_newline, replog_error *err) {
    f->lines++;
    return take_record(f, has_newline, err);
}

static replog_status extend_line(struct append_file *f, struct slice part, replog_error *err) {
    size_t size_bytes = f->text.size_bytes + part.size_bytes;
    if (size_bytes > APPEND_MAX_LINE_BYTES && !f->has_long_lines && f->takes_large &&
        f->lines >= f->skip_lines)
        f->has_long_lines = f->defaults.log && f->takes_large(f->user, f->defaults.log);
    int limit_bytes = f->has_long_lines ? APPEND_MAX_LARGE_LINE_BYTES : APPEND_MAX_LINE_BYTES;
    if (size_bytes <= (size_t)limit_bytes) {
        buffer_append(&f->text, part.data, part.size_bytes);
    } else if (f->lines >= f->skip_lines) {
        if (!f->open_lines) note_refusal(f, f->lines + 1);
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "line %" PRIu64 ": longer than %d bytes: end each record with a newline; "
                         "the limit of a value is %u bytes",
                         first_line(f) + 1, limit_bytes,
                         f->has_long_lines ? REPLOG_MAX_LARGE_VALUE_BYTES : REPLOG_MAX_VALUE_BYTES);
    }
    return f->text.failed ? error_no_memory(err, "a line") : REPLOG_OK;
}

static replog_status take_step(struct append_file *f, enum frame_step step, replog_error *err) {
    if (step == FRAME_PUNCTUATION) return extend_line(f, slice_of_text(" "), err);
    if (step == FRAME_LINE_END && f->frames.depth) {
        f->lines++;
        f->open_lines++;
        return extend_line(f, slice_of_text("\n"), err);
    }
    if (step != FRAME_RESTART) return take_line(f, true, err);
    /* The last line end and the indent after it are no part of the record that is cut off. */
    const uint8_t *end = memrchr(f->text.data, '\n', f->text.size_bytes);
    if (end) f->text.size_bytes = (size_t)(end - f->text.data);
    f->open_lines--;
    return take_record(f, true, err);
}

static replog_status feed_json(struct append_file *f, struct slice bytes, replog_error *err) {
    size_t begin = 0;
    for (size_t i = 0; i < bytes.size_bytes; i++) {
        if (f->frames.in_string)
            i = frames_pass_string(&f->frames, bytes.data, i, bytes.size_bytes - 1);
        enum frame_step step = frames_step(&f->frames, bytes.data[i]);
        if (step == FRAME_TEXT) continue;
        replog_status status = extend_line(f, (struct slice){bytes.data + begin, i - begin}, err);
        if (!status) status = take_step(f, step, err);
        if (status) return status;
        begin = i + (step == FRAME_PUNCTUATION || step == FRAME_LINE_END);
    }
    return extend_line(f, (struct slice){bytes.data + begin, bytes.size_bytes - begin}, err);
}

static replog_status feed_lines(struct append_file *f, struct slice bytes, replog_error *err) {
    if (f->format == APPEND_JSON && bytes.size_bytes) return feed_json(f, bytes, err);
    for (struct slice part; split(&bytes, '\n', &part);) {
        replog_status status = extend_line(f, part, err);
        f->ahead = bytes;
        if (!status) status = take_line(f, true, err);
        f->ahead = (struct slice){0};
        if (status) return status;
    }
    return extend_line(f, bytes, err);
}

static replog_status feed(struct append_file *f, struct slice bytes, bool is_last,
                          replog_error *err) {
    if (f->format == APPEND_BYTES) return feed_lines(f, bytes, err);
    replog_error why;
    buffer_clear(&f->decoded);
    replog_status flaw = text_decode(&f->decoder, bytes, is_last, &f->decoded, &why);
    replog_status status = feed_lines(f, contents(&f->decoded), err);
    if (status || !flaw) return status;
    return error_set(err, flaw, "line %" PRIu64 ": %s, or keep its bytes with --format bytes",
                     f->lines + 1, why.text);
}

static replog_status take_end(struct append_file *f, replog_error *err) {
    replog_status status = feed(f, (struct slice){0}, true, err);
    if (!status && f->text.size_bytes) status = take_line(f, false, err);
    if (status) return status;
    f->has_wrong_skip = f->lines < f->skip_lines;
    if (f->has_wrong_skip)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "input has only %" PRIu64 " lines, fewer than --skip", f->lines);
    if (frames_in_array(&f->frames))
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "array is cut off before its ']': repeat the export");
    if (f->in_exported_batch)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "export is cut off inside a batch: repeat it, or remove \"ends_batch\" "
                         "from filtered records");
    if (f->in_scan)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "scan is cut off before \"as_of_seq\": repeat it, or remove \"seq\" from "
                         "filtered records, and from the output of 'get'");
    return append_file_flush(f, err);
}

/* Sends the lines before a fault of the input. Only the batches of a placer are its own choice: all
 * others are atomic because the user has asked for that. */
static replog_status send_rest(struct append_file *f, replog_status status) {
    if (status == REPLOG_INVALID_ARGUMENT && f->placer) (void)append_file_flush(f, NULL);
    return status;
}

replog_status append_file_feed(struct append_file *f, struct slice bytes, replog_error *err) {
    return send_rest(f, feed(f, bytes, false, err));
}

replog_status append_file_end(struct append_file *f, replog_error *err) {
    return send_rest(f, take_end(f, err));
}

void append_file_free(struct append_file *f) {
    order_free(&f->order);
    replog_batch_free(f->batch);
    buffer_free(&f->text);
    buffer_free(&f->decoded);
    text_decoder_free(&f->decoder);
    forget_logs(f);
    append_line_free(&f->parsed);
}
