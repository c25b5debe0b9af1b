/* The driver of the C library for the conformance tests. README.md describes its protocol. */
#include "driver.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "replog/get_many.h"
#include "replog/logs.h"
#include "replog/records.h"
#include "replog/timers.h"
#include "replog/topics.h"

enum {
    MAX_WORDS = 2 * REPLOG_MAX_GET_KEYS,
    MAX_APPENDS = 20000,
    FLUSH_MS = 600000,
    N_THREADS = 64
};

struct append {
    replog_error error;
    replog_append_result result;
};

static const char *const outcomes[] = {"unknown", "not-applied", "applied"};
replog_client *owner, *client;
static replog_reader *reader;
static replog_producer *producer;
static struct buffer sent;                  /* the lines of its callbacks */
static replog_extras *extras, *last_extras; /* of the present item, and of the last record */
static bool shows_extras;
replog_error err;
static struct append appends[MAX_APPENDS];
static size_t n_appends;
static replog_reader *followers[REPLOG_MAX_READERS];
static size_t n_followers;
static atomic_size_t next_follower, n_failed;

/* Returns the value of NAME=VALUE in a list that ends with NULL, or NULL. */
char *option(char **words, const char *name) {
    size_t n = strlen(name);
    for (; *words; words++)
        if (strncmp(*words, name, n) == 0 && (*words)[n] == '=') return *words + n + 1;
    return NULL;
}

uint64_t number(const char *text) {
    return text ? strtoull(text, NULL, 10) : 0;
}

/* Decodes xHEX in place, and returns the number of bytes. */
size_t decode(char *text) {
    size_t n = text ? strlen(text) / 2 : 0;
    for (size_t i = 0; i < n; i++)
        text[i] = (char)strtoul((char[]){text[2 * i + 1], text[2 * i + 2], 0}, NULL, 16);
    return n;
}

void print_bytes(const void *bytes, size_t n) {
    printf(" x");
    for (size_t i = 0; i < n; i++) printf("%02x", ((const uint8_t *)bytes)[i]);
}

/* Begins the last line of an answer. Returns true if that is "ok". */
bool answer(replog_status status) {
    if (status)
        printf("error %s %s", replog_status_name(status), err.text);
    else
        printf("ok");
    return !status;
}

static void on_result(void *user, replog_status status, const replog_append_result *result,
                      const replog_error *error) {
    struct append *append = user;
    if (status)
        append->error = *error;
    else
        append->result = *result;
}

bool is_item(const char *word) {
    return word && word[strcspn(word, ":=")] == ':';
}

/* Sets `extras` to the options of an item; NULL: it has none. */
static replog_status take_options(char *list, replog_error *why) {
    replog_status status = REPLOG_OK;
    replog_extras_clear(extras);
    while (list && !status) {
        char *value = strsep(&list, ","), *name = strsep(&value, "=");
        if (strcmp(name, "time") == 0) replog_extras_set_event_time(extras, (int64_t)number(value));
        if (strcmp(name, "ttl") == 0) status = replog_extras_set_ttl(extras, number(value), why);
        if (strcmp(name, "delay") == 0)
            status = replog_extras_set_delay(extras, number(value), why);
        if (strcmp(name, "at") == 0)
            status = replog_extras_set_due(extras, (int64_t)number(value), why);
        if (strcmp(name, "log") == 0) status = replog_extras_set_log(extras, value, why);
        if (strcmp(name, "h") != 0) continue;
        name = strsep(&value, ":");
        if (*value == '-') value = NULL;
        status = replog_extras_add_header(extras, name, decode(name), value, decode(value), why);
    }
    if (status) why->outcome = REPLOG_OUTCOME_NOT_APPLIED;
    return status;
}

/* Adds items to a batch. Conditions after the last one with a log go into the options. */
replog_status take_items(char **items, replog_batch *batch, replog_append_options *options,
                         replog_error *why) {
    static replog_condition conditions[MAX_WORDS];
    replog_status status = REPLOG_OK;
    uint32_t n = 0;
    for (; is_item(*items) && !status; items++) {
        char *list = *items, *rest = strsep(&list, ",");
        char *kind = strsep(&rest, ":"), *key = strsep(&rest, ":");
        if (strcmp(kind, "if") == 0) {
            conditions[n++] = (replog_condition){key, decode(key), number(rest)};
            for (uint32_t i = 0; list && i < n && !status; i++)
                status = replog_batch_add_condition(
                    batch, i + 1 == n ? list + strlen("log=") : NULL, &conditions[i], why);
            if (list) n = 0;
        } else if (!(status = take_options(list, why))) {
            status = strcmp(kind, "put") == 0
                         ? replog_batch_put_with(batch, key, decode(key), rest, decode(rest),
                                                 extras, why)
                         : replog_batch_delete_with(batch, key, decode(key), extras, why);
        }
    }
    options->conditions = conditions;
    options->n_conditions = n;
    if (status) why->outcome = REPLOG_OUTCOME_NOT_APPLIED; /* the batch could not be built */
    return status;
}

static void print_value(const char *before, const replog_header *h) {
    printf("%s%s", before, h->value ? "x" : "-");
    for (size_t i = 0; i < h->value_bytes; i++) printf("%02x", ((const uint8_t *)h->value)[i]);
}

/* Ends the line of a record or a job. `offset` may be NULL. */
void print_extras(const uint64_t *offset, const replog_extras *x) {
    int64_t time_ms;
    replog_header h;
    if (shows_extras) {
        offset ? printf(" %" PRIu64, *offset) : printf(" -");
        replog_extras_event_time(x, &time_ms) ? printf(" %" PRId64, time_ms) : printf(" -");
        replog_extras_ttl(x) ? printf(" %" PRIu64, replog_extras_ttl(x)) : printf(" -");
        for (size_t at = 0; replog_extras_next_header(x, &at, &h);) {
            print_bytes(h.name, h.name_bytes);
            print_value(":", &h);
        }
    }
    printf("\n");
}

static void find_header(char *name) {
    replog_header h = {0};
    (void)replog_extras_find_header(last_extras, name, decode(name), &h);
    print_value("ok ", &h);
}

static void submit(char **items) {
    replog_append_options options = {0};
    replog_batch *batch = replog_batch_new();
    CHECK(batch && n_appends < MAX_APPENDS);
    struct append *append = &appends[n_appends++];
    *append = (struct append){0};
    if (option(items, "large_values")) replog_batch_take_large(batch);
    const char *ack = option(items, "ack");
    if (ack)
        options.ack = *ack == 'a'   ? REPLOG_ACK_ALL
                      : *ack == 'l' ? REPLOG_ACK_LEADER
                                    : REPLOG_ACK_QUORUM;
    if (!take_items(items, batch, &options, &append->error) &&
        replog_append_async(client, batch, &options, on_result, append, &err))
        append->error = err;
    replog_batch_free(batch);
    answer(REPLOG_OK);
}

static void results(void) {
    replog_status status = replog_flush(client, FLUSH_MS, &err);
    for (const struct append *a = appends; a < appends + n_appends; a++) {
        if (a->error.status && !status) err = a->error;
        if (a->error.status)
            printf("failed %s %s %llu %s\n", replog_status_name(a->error.status),
                   outcomes[a->error.outcome], a->error.actual_seq, a->error.text);
        else
            printf("appended %" PRIu64 " %" PRIu64 "\n", a->result.first_seq, a->result.last_seq);
    }
    n_appends = 0;
    answer(status);
}

static void session(void) {
    replog_session s;
    if (answer(replog_get_session(client, 0, &s, &err)))
        printf(" %" PRIu64 " %" PRIu64, s.last_sequence, s.last_seq);
}

static void get(char **words) {
    void *value;
    size_t n;
    uint64_t seq;
    if (!answer(replog_get(client, *words, decode(*words), false, 0, &value, &n, &seq, &err)))
        return;
    print_bytes(value, n);
    printf(" %" PRIu64, seq);
    free(value);
}

static void get_many(char **words) {
    static replog_key keys[MAX_WORDS];
    replog_value *values = NULL;
    size_t n = 0;
    uint64_t as_of_seq = 0;
    bool is_stale = number(option(words, "stale"));
    for (; words[n] && *words[n] == 'x'; n++) keys[n] = (replog_key){words[n], decode(words[n])};
    replog_status status = replog_get_many(client, keys, n, is_stale, 0, &values, &as_of_seq, &err);
    for (size_t i = 0; !status && i < n; i++) {
        printf(values[i].value ? "value" : "absent\n");
        if (!values[i].value) continue;
        print_bytes(values[i].value, values[i].value_bytes);
        printf(" %" PRIu64 "\n", values[i].seq);
    }
    if (answer(status)) printf(" %" PRIu64, as_of_seq);
    free(values);
}

static void show_expiry(char *key) {
    const replog_key keys[] = {{"absent", 6}, {key, decode(key)}};
    const replog_scan_options options = {.prefix = key, .prefix_bytes = keys[1].key_bytes};
    replog_value *values = NULL;
    replog_scan *s = NULL;
    replog_value *one = NULL;
    replog_status status = replog_get_many(client, &keys[1], 1, false, 0, &one, NULL, &err);
    if (!status) status = replog_get_many(client, keys, 2, false, 0, &values, NULL, &err);
    if (!status) status = replog_scan_open(client, &options, &s, &err);
    if (!status) status = replog_scan_next(s, &(replog_pair){0}, &err);
    if (answer(status))
        printf(" %" PRIu64 " %" PRIu64 " %" PRIu64, replog_values_expiries(one, 1)[0],
               replog_values_expiries(values, 2)[1], replog_scan_expiry(s));
    replog_scan_close(s);
    free(values);
    free(one);
}

static void open_producer(char **words) {
    const replog_producer_options options = {
        .max_bytes = number(option(words, "max_bytes")),
        .timeout_ms = (uint32_t)number(option(words, "timeout_ms")),
        .batch_bytes = (uint32_t)number(option(words, "batch_bytes"))};
    answer(replog_producer_open(client, &options, &producer, &err));
}

static void on_sent(void *lines, replog_status status, const replog_send_result *result,
                    const replog_error *error) {
    if (status)
        buffer_printf(lines, "failed %s %s 0 %s\n", replog_status_name(status),
                      outcomes[error->outcome], error->text);
    else
        buffer_printf(lines, "sent %" PRIu64 "\n", result->seq);
}

static void send_records(char **items) {
    const char *count = option(items, "count");
    replog_send_fn fn = number(option(items, "silent")) ? NULL : on_sent;
    replog_status status = REPLOG_OK;
    for (; is_item(*items) && !status; items++) {
        char *list = *items, *value = strsep(&list, ",");
        char *kind = strsep(&value, ":"), *prefix = strsep(&value, ":");
        status = take_options(list, &err);
        size_t prefix_bytes = decode(prefix), value_bytes = decode(value);
        struct buffer key = {0};
        buffer_append(&key, prefix, prefix_bytes);
        for (uint64_t i = 0, n = count ? number(count) : 1; i < n && !status; i++) {
            key.size_bytes = prefix_bytes;
            if (count) buffer_printf(&key, "%" PRIu64, i);
            if (strcmp(kind, "put") == 0)
                status = replog_producer_send_with(producer, key.data, key.size_bytes, value,
                                                   value_bytes, extras, fn, &sent, &err);
            else
                status = replog_producer_delete_with(producer, key.data, key.size_bytes, extras, fn,
                                                     &sent, &err);
        }
        buffer_free(&key);
    }
    answer(status);
}

static void flush_producer(char **words) {
    bool closes = number(option(words, "close"));
    replog_status status = (closes ? replog_producer_close : replog_producer_flush)(producer, &err);
    if (closes) producer = NULL;
    if (sent.size_bytes) fwrite(sent.data, 1, sent.size_bytes, stdout);
    buffer_free(&sent);
    answer(status);
}

static void list_timers(void) {
    static const char *const kinds[] = {"records", "expiry", "outdated"};
    replog_timers *list = NULL;
    replog_timer t;
    replog_status status = replog_timers_open(client, &list, &err);
    while (!status && !(status = replog_timers_next(list, 0, &t, &err))) {
        printf("timer %" PRIu64 " %" PRIu64 " %s %u %" PRIu64, t.seq, t.due_us, kinds[t.kind],
               t.records, t.bytes);
        print_bytes(t.key, t.key_bytes);
        printf("\n");
    }
    replog_timers_close(list);
    answer(status == REPLOG_NOT_FOUND ? REPLOG_OK : status);
}

static void cancel_timer(const char *seq) {
    replog_status status = replog_cancel_timer(client, number(seq), 0, &err);
    bool is_absent = status && replog_error_cause(&err) == REPLOG_CAUSE_NO_TIMER;
    if (answer(is_absent ? REPLOG_OK : status)) printf(" %d", !is_absent);
}

static void count_timers(const char *log) {
    uint64_t n, size_bytes, late_ms;
    if (answer(replog_count_timers(client, log, 0, &n, &size_bytes, &late_ms, &err)))
        printf(" %" PRIu64 " %" PRIu64 " %" PRIu64, n, size_bytes, late_ms);
}

static void scan(char **words) {
    const replog_scan_options options = {.limit = number(option(words + 1, "limit")),
                                         .reverse = number(option(words + 1, "reverse")),
                                         .prefix = *words,
                                         .prefix_bytes = decode(*words)};
    replog_scan *s = NULL;
    replog_pair pair;
    replog_status status = replog_scan_open(client, &options, &s, &err);
    while (!status && !(status = replog_scan_next(s, &pair, &err))) {
        printf("pair");
        print_bytes(pair.key, pair.key_bytes);
        print_bytes(pair.value, pair.value_bytes);
        printf(" %" PRIu64 "\n", pair.seq);
    }
    if (answer(status == REPLOG_NOT_FOUND ? REPLOG_OK : status))
        printf(" %" PRIu64, replog_scan_as_of(s));
    replog_scan_close(s);
}

static void close_reader(void) {
    replog_reader_close(reader);
    reader = NULL;
}

static void open_reader(char **words) {
    char *prefix = option(words, "prefix");
    replog_position at = {number(option(words, "cluster")), number(option(words, "from"))};
    if (option(words, "at") && replog_position_parse(option(words, "at"), &at, &err)) {
        answer(err.status);
        return;
    }
    const char *offset = option(words, "offset");
    const replog_read_options options = {.from_seq = at.next_seq,
                                         .cluster_id = at.cluster_id,
                                         .consumer = option(words, "consumer"),
                                         .follow = number(option(words, "follow")),
                                         .from_end = number(option(words, "end")),
                                         .since_us = number(option(words, "since")),
                                         .key_prefix = prefix,
                                         .key_prefix_bytes = decode(prefix),
                                         .count = number(option(words, "count")),
                                         .has_from_offset = offset != NULL,
                                         .from_offset = number(offset),
                                         .omits_kept = option(words, "kept") &&
                                                       !number(option(words, "kept"))};
    close_reader();
    replog_status status = replog_reader_open(client, &options, &reader, &err);
    if (!status && number(option(words, "kept"))) status = replog_reader_include_kept(reader, &err);
    answer(status);
}

static void print_record(const replog_entry *e) {
    printf("record %" PRIu64 " %s", e->seq, e->op == REPLOG_OP_PUT ? "put" : "delete");
    print_bytes(e->key, e->key_bytes);
    print_bytes(e->value, e->value_bytes);
    printf(" %d", e->ends_batch);
    uint64_t offset;
    print_extras(replog_reader_offset(reader, &offset) ? &offset : NULL,
                 replog_reader_extras(reader));
    CHECK(!replog_extras_copy(last_extras, replog_reader_extras(reader), NULL));
}

static void next(char **words) {
    replog_status status = REPLOG_OK;
    replog_entry e;
    for (uint64_t n = number(*words); n && !(status = replog_reader_next(reader, 0, &e, &err)); n--)
        print_record(&e);
    answer(status == REPLOG_NOT_FOUND ? REPLOG_OK : status);
}

static bool is_timeout(replog_status status) {
    return status == REPLOG_DEADLINE_EXCEEDED || status == REPLOG_UNAVAILABLE;
}

static void poll_record(char **words) {
    replog_entry e;
    uint32_t ms = (uint32_t)max_u64(number(*words), 1); /* 0 would mean the client's timeout */
    replog_status status = replog_reader_next(reader, ms, &e, &err);
    if (!status) print_record(&e);
    answer(status == REPLOG_NOT_FOUND || is_timeout(status) ? REPLOG_OK : status);
}

/* A lasting error after the first record is left to the next command. */
static void next_batch(char **words) {
    replog_status status = REPLOG_OK;
    replog_entry e;
    uint64_t n = 0;
    for (; n < number(*words) && !(status = replog_reader_next(reader, n ? 1 : 0, &e, &err)); n++)
        print_record(&e);
    answer(n || status == REPLOG_NOT_FOUND ? REPLOG_OK : status);
}

static void position(char **words) {
    replog_position p = replog_reader_position(reader);
    char text[REPLOG_POSITION_BYTES];
    if (option(words, "text"))
        printf("ok %s", replog_position_format(p, text));
    else
        printf("ok %" PRIu64 " %" PRIu64, p.cluster_id, p.next_seq);
}

static void commit(char **words) {
    replog_reader_commit(reader, replog_reader_position(reader).next_seq);
    answer(option(words, "wait") ? replog_reader_flush(reader, 0, &err) : REPLOG_OK);
    if (!option(words, "keep")) close_reader();
}

static void close_client(void) {
    close_worker();
    if (owner && producer) replog_flush(owner, FLUSH_MS, NULL);
    if (client != owner) replog_client_close(client);
    replog_client_close(owner);
    client = owner = NULL;
}

static void close_before_reader(void) {
    close_client();
    replog_status status = producer ? replog_producer_flush(producer, &err) : REPLOG_OK;
    answer(reader && !status ? replog_reader_flush(reader, 0, &err) : status);
}

static const char *cause(void) {
    return replog_error_cause(&err) ? replog_cause_name(replog_error_cause(&err)) : "-";
}

/* Takes a record from each follower, and closes those that fail. */
static void *take_records(void *unused) {
    for (size_t i; (i = next_follower++) < n_followers;) {
        replog_entry e;
        replog_error why;
        if (!replog_reader_next(followers[i], 0, &e, &why)) continue;
        if (n_failed++ == 0) err = why;
        replog_reader_close(followers[i]);
        followers[i] = NULL;
    }
    return unused;
}

static void followed(void) {
    pthread_t threads[N_THREADS];
    size_t n = n_followers;
    next_follower = n_failed = 0;
    for (int i = 0; i < N_THREADS; i++)
        CHECK(!pthread_create(&threads[i], NULL, take_records, NULL));
    for (int i = 0; i < N_THREADS; i++) pthread_join(threads[i], NULL);
    n_followers = 0;
    for (size_t i = 0; i < n; i++)
        if (followers[i]) followers[n_followers++] = followers[i];
    if (n_failed) printf("failed %s %s %s\n", replog_status_name(err.status), cause(), err.text);
    printf("ok %zu %zu", n_followers, n - n_followers);
}

static void follow(char **words) {
    for (uint64_t i = 0; i < number(words[1]); i++) {
        char name[REPLOG_MAX_NAME_BYTES + 1];
        replog_client *log;
        snprintf(name, sizeof name, "%s%" PRIu64, words[0], i);
        CHECK(!replog_client_log(owner, name, &log, &err));
        CHECK(!replog_reader_open(log, &(replog_read_options){.follow = true},
                                  &followers[n_followers++], &err));
        replog_client_close(log);
    }
    followed();
}

static void abandon(char **words) {
    replog_status status = REPLOG_OK;
    for (uint64_t n = number(*words); n && !status; n--) {
        replog_reader *r = NULL;
        replog_entry e;
        status = replog_reader_open(client, &(replog_read_options){.follow = true}, &r, &err);
        if (!status) status = replog_reader_next(r, 0, &e, &err);
        replog_reader_close(r);
    }
    answer(status);
}

static void create_consumer(char **words) {
    replog_consumer wanted = {.hold = number(words[1])};
    snprintf(wanted.name, sizeof wanted.name, "%s", words[0]);
    answer(replog_create_consumer(client, &wanted, 0, NULL, &err));
}

static void consumers(void) {
    replog_consumer *list = NULL;
    size_t n = 0;
    replog_status status = replog_list_consumers(client, 0, &list, &n, &err);
    for (size_t i = 0; i < n; i++)
        printf("consumer %s %" PRIu64 " %d %" PRIu64 "\n", list[i].name, list[i].next_seq,
               list[i].hold, list[i].lag);
    free(list);
    answer(status);
}

static void truncate_log(char **words) {
    static replog_truncate_result result;
    if (answer(replog_truncate(client, number(*words), 0, &result, &err)))
        printf(" %" PRIu64, result.first_seq);
}

static void replace_handle(replog_client *chosen) {
    if (client != owner) replog_client_close(client);
    client = chosen;
}

static void use(const char *name) {
    replog_client *chosen = owner;
    if (answer(strcmp(name, "-") ? replog_client_log(client, name, &chosen, &err) : REPLOG_OK))
        replace_handle(chosen);
}

static void use_topic(const char *name) {
    replog_client *chosen;
    if (answer(replog_client_topic(client, name, &chosen, &err))) replace_handle(chosen);
}

static void use_partition(size_t index) {
    replog_client **all;
    size_t n;
    if (!answer(replog_topic_partitions(client, 0, &all, &n, &err))) return;
    for (size_t i = 0; i < n; i++) (i == index ? replace_handle : replog_client_close)(all[i]);
    free((void *)all);
    printf(" %zu", n);
}

static void create_topic(char **words) {
    replog_topic_setting settings[8];
    replog_topic_options options = {(uint32_t)number(*words), settings, 0};
    bool created;
    while (*++words) {
        const char *name = strsep(words, "=");
        settings[options.n_settings++] = (replog_topic_setting){name, *words};
    }
    if (answer(replog_topic_create(client, &options, 0, &created, &err))) printf(" %d", created);
}

static const char *const compressions[] = {"none", "uncompressed", "lz4", "zstd", NULL};

/* Returns an invalid value for an unknown name. */
static replog_compression compression_of(const char *name) {
    unsigned i = 0;
    while (compressions[i] && strcmp(compressions[i], name) != 0) i++;
    return (replog_compression)i;
}

static void show_compression(const char *name) {
    replog_compression compression;
    if (answer(replog_get_log_compression(client, name, 0, &compression, &err)))
        printf(" %s", compressions[compression]);
}

static void show_value_limit(const char *name) {
    uint32_t limit;
    if (answer(replog_get_log_max_value_bytes(client, name, 0, &limit, &err))) printf(" %u", limit);
}

static void create_log(char **words) {
    const char *codec = option(words + 1, "compression");
    const replog_log_settings settings = {.retain_ms = number(option(words + 1, "retain_ms")),
                                          .retain_bytes = number(option(words + 1, "retain_bytes")),
                                          .no_kv = number(option(words + 1, "no_kv")),
                                          .compression = codec ? compression_of(codec)
                                                               : REPLOG_COMPRESSION_NONE,
                                          .has_compression = codec != NULL};
    replog_log_info info;
    if (answer(replog_create_log(client, *words, &settings, 0, &info, NULL, &err)))
        printf(" %" PRIu64, info.id);
}

static void set_log(char **words) {
    const char *ms = option(words + 1, "retain_ms"), *bytes = option(words + 1, "retain_bytes");
    const char *codec = option(words + 1, "compression");
    uint32_t limit = (uint32_t)number(option(words + 1, "max_message_bytes"));
    if (limit)
        answer(replog_set_log_max_message_bytes(client, *words, limit, 0, NULL, &err));
    else if (codec)
        answer(replog_set_log_compression(client, *words, compression_of(codec), 0, NULL, &err));
    else
        answer(replog_set_log(client, *words, ms ? &(uint64_t){number(ms)} : NULL,
                              bytes ? &(uint64_t){number(bytes)} : NULL, 0, NULL, &err));
}

static void logs(const char *prefix) {
    replog_log_info *list = NULL;
    size_t n = 0;
    replog_status status = replog_list_logs(client, prefix, 0, &list, &n, &err);
    for (size_t i = 0; i < n; i++) {
        const replog_log_info *l = &list[i];
        printf("log %s %" PRIu64 " %" PRIu64 " %" PRIu64 " %d", l->name, l->id,
               l->settings.retain_ms, l->settings.retain_bytes, l->settings.no_kv);
        printf(" %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", l->first_seq, l->last_seq,
               l->records, l->lag);
    }
    free(list);
    answer(status);
}

static void run(char *line) {
    static char *words[MAX_WORDS + 1];
    char *name = strtok(line, " \n");
    words[1] = NULL;
    for (size_t n = 0; (words[n] = strtok(NULL, " \n")); n++) CHECK(n < MAX_WORDS);
    run_job_command(name, words);
    if (strcmp(name, "submit") == 0) submit(words);
    if (strcmp(name, "results") == 0) results();
    if (strcmp(name, "outcome") == 0) printf("ok %s", outcomes[err.outcome]);
    if (strcmp(name, "session") == 0) session();
    if (strcmp(name, "get") == 0) get(words);
    if (strcmp(name, "get-many") == 0) get_many(words);
    if (strcmp(name, "expiry") == 0) show_expiry(words[0]);
    if (strcmp(name, "producer") == 0) open_producer(words);
    if (strcmp(name, "send") == 0) send_records(words);
    if (strcmp(name, "flush") == 0) flush_producer(words);
    if (strcmp(name, "extras") == 0) shows_extras = answer(REPLOG_OK);
    if (strcmp(name, "header") == 0) find_header(words[0]);
    if (strcmp(name, "timers") == 0) list_timers();
    if (strcmp(name, "cancel-timer") == 0) cancel_timer(words[0]);
    if (strcmp(name, "log-timers") == 0) count_timers(words[0]);
    if (strcmp(name, "log-compression") == 0) show_compression(words[0]);
    if (strcmp(name, "log-limit") == 0) show_value_limit(words[0]);
    if (strcmp(name, "poll-batch") == 0) poll_record(words + 1);
    if (strcmp(name, "next-batch") == 0) next_batch(words);
    if (strcmp(name, "scan") == 0) scan(words);
    if (strcmp(name, "open") == 0) open_reader(words);
    if (strcmp(name, "next") == 0) next(words);
    if (strcmp(name, "position") == 0) position(words);
    if (strcmp(name, "cause") == 0) printf("ok %s", cause());
    if (strcmp(name, "poll") == 0) poll_record(words);
    if (strcmp(name, "close") == 0) close_before_reader();
    if (strcmp(name, "follow") == 0) follow(words);
    if (strcmp(name, "followed") == 0) followed();
    if (strcmp(name, "abandon") == 0) abandon(words);
    if (strcmp(name, "commit") == 0) commit(words);
    if (strcmp(name, "omitted") == 0)
        printf("ok %" PRIu64, replog_reader_omitted_before_offset(reader));
    if (strcmp(name, "truncated") == 0)
        printf("ok %" PRIu64, replog_reader_truncated_before_us(reader));
    if (strcmp(name, "create-consumer") == 0) create_consumer(words);
    if (strcmp(name, "consumers") == 0) consumers();
    if (strcmp(name, "seek") == 0)
        answer(replog_commit_position(client, words[0], strtoull(words[1], NULL, 10), true, 0, NULL,
                                      &err));
    if (strcmp(name, "delete-consumer") == 0)
        answer(replog_delete_consumer(client, words[0], 0, &err));
    if (strcmp(name, "truncate") == 0) truncate_log(words);
    if (strcmp(name, "use") == 0) use(words[0]);
    if (strcmp(name, "use-topic") == 0) use_topic(words[0]);
    if (strcmp(name, "use-partition") == 0) use_partition(number(words[0]));
    if (strcmp(name, "create-topic") == 0) create_topic(words);
    if (strcmp(name, "create-log") == 0) create_log(words);
    if (strcmp(name, "set-log") == 0) set_log(words);
    if (strcmp(name, "delete-log") == 0)
        answer(replog_delete_log(client, words[0], number(option(words + 1, "force")), 0, &err));
    if (strcmp(name, "logs") == 0) logs(words[0]);
    printf("\n");
    fflush(stdout);
}

int main(int argc, char **argv) {
    const replog_client_options options = {.session_name = option(argv, "session"),
                                           .window = (uint32_t)number(option(argv, "window")),
                                           .timeout_ms =
                                               (uint32_t)number(option(argv, "timeout_ms")),
                                           .fixed_endpoints = number(option(argv, "fixed")) == 1,
                                           .tls_ca = option(argv, "tls_ca"),
                                           .tls_cert = option(argv, "tls_cert"),
                                           .tls_key = option(argv, "tls_key"),
                                           .token = option(argv, "token"),
                                           .client_id = option(argv, "client_id"),
                                           .cluster_id = number(option(argv, "cluster"))};
    CHECK(argc > 1);
    replog_status status = replog_client_open(argv[1], &options, &owner, &err);
    if (status) {
        printf("error %s %s\n", replog_status_name(status), err.text);
        return 1;
    }
    if (option(argv, "large_values")) replog_client_take_large(owner);
    client = owner;
    extras = replog_extras_new();
    last_extras = replog_extras_new();
    CHECK(extras && last_extras);
    char *line = NULL;
    for (size_t capacity = 0; getline(&line, &capacity, stdin) > 0;) run(line);
    free(line);
    close_reader();
    while (n_followers) replog_reader_close(followers[--n_followers]);
    close_client();
    if (replog_producer_close(producer, &err)) fprintf(stderr, "%s\n", err.text);
    return 0;
}
