#include "client/kafka_import/import.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "base/json.h"
#include "base/visible.h"

enum { TEXT_BYTES = 2400 };

struct import_name import_name_of(struct slice name) {
    struct import_name copy;
    size_t n = 0;
    for (size_t i = 0; i < name.size_bytes && n + 2 < sizeof copy.text; i++) {
        if (!name.data[i]) copy.text[n++] = '\\';
        copy.text[n++] = (char)(name.data[i] ? name.data[i] : '0');
    }
    copy.text[n] = '\0';
    return copy;
}

struct import_topic *import_find(const struct import *im, const char *name) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, im->n_topics, strcmp(im->topics[i].name, name) < 0);
    return i < im->n_topics && strcmp(im->topics[i].name, name) == 0 ? &im->topics[i] : NULL;
}

bool import_omits(const struct import *im, const char *kind, const char *name) {
    const size_t kind_bytes = strlen(kind);
    const bool takes_prefix = !strcmp(kind, "topic") || !strcmp(kind, "group");
    for (size_t i = 0; i < im->omissions.n; i++) {
        const char *given = im->omissions.items[i];
        if (strncmp(given, kind, kind_bytes) != 0 || given[kind_bytes] != (name ? ':' : '\0'))
            continue;
        if (!name || !strcmp(given += kind_bytes + 1, name)) return true;
        const size_t n = strlen(given);
        if (takes_prefix && n > 1 && given[n - 1] == '*' && !strncmp(given, name, n - 1))
            return true;
    }
    return false;
}

bool import_is_internal(const char *name) {
    return !strcmp(name, "__consumer_offsets") || !strcmp(name, "__transaction_state") ||
           !strcmp(name, "__share_group_state");
}

bool import_may_select(const struct import *im, const char *name) {
    return !import_omits(im, "topic", name) &&
           (im->pattern ? !import_is_internal(name) : strncmp(name, "__", 2) != 0);
}

bool import_is_over(const struct import *im) {
    EACH_TOPIC (im, t)
        if (t->stage <= STAGE_BEGUN) return false;
    return true;
}

bool import_selects(const struct import *im, const char *name) {
    if (!import_may_select(im, name)) return false;
    if (!im->pattern) return true;
    replog_status status = pattern_match(im->pattern, slice_of_text(name), NULL, NULL);
    CHECK(status != REPLOG_RESOURCE_EXHAUSTED); /* no topic may be left out silently */
    return status == REPLOG_OK;
}

void import_forget(struct import *im) {
    EACH_TOPIC (im, t) positions_free(&t->positions);
    broker_answer_free(&im->metadata_memory);
    free(im->topics);
    free(im->partitions);
    im->metadata = (struct kafka_metadata_reply){0};
    im->topics = NULL;
    im->partitions = NULL;
    im->n_topics = im->n_partitions = im->turn = im->n_problems = 0;
}

void import_say(struct import *im, const char *kind, const char *subject, const char *format, ...) {
    char text[TEXT_BYTES], shown[2][2 * TEXT_BYTES];
    struct buffer line = {0};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    im->n_problems += strcmp(kind, "refused") == 0;
    if (im->cli.json) {
        json_object_of(&line, NULL, JSON_TEXT("kind", kind), JSON_TEXT("subject", subject),
                       JSON_TEXT("text", text));
    } else {
        visible_copy(shown[0], sizeof *shown, subject);
        visible_copy(shown[1], sizeof *shown, text);
        buffer_printf(&line, "%-9s %s: %s", kind, shown[0], shown[1]);
    }
    (void)cli_print(&line);
    (void)cli_flush();
    buffer_free(&line);
}

void import_refuse(struct import *im, const char *kind, const char *name, const char *format, ...) {
    char text[TEXT_BYTES], quoted[TEXT_BYTES];
    size_t n = 0;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (const char *c = name ? name : ""; *c && n + sizeof "'\\''" < sizeof quoted; c++)
        n += (size_t)snprintf(quoted + n, sizeof quoted - n, *c == '\'' ? "'\\%c'" : "%c", *c);
    quoted[n] = '\0';
    if (!import_omits(im, kind, name))
        import_say(im, "refused", name ? name : kind,
                   "%s. To move without it, give --without '%s%s%s'", text, kind, name ? ":" : "",
                   quoted);
    else if (im->lists)
        import_say(im, "omitted", name ? name : kind, "%s", text);
}

void import_stop(struct import *im, struct import_partition *p, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (!p->is_stopped)
        import_say(im, "refused", p->topic->name, "partition %d: %s", p->index, text);
    p->is_stopped = true;
}

replog_status import_check_signal(replog_error *err) {
    if (!cli_interrupted()) return REPLOG_OK;
    return error_set(err, REPLOG_CANCELLED, "interrupted: the same command continues");
}

replog_status import_fail(int64_t code, const char *what, replog_error *err) {
    bool is_denied =
        code >= KAFKA_TOPIC_AUTHORIZATION_FAILED && code <= KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    return error_set(err, is_denied ? REPLOG_PERMISSION_DENIED : REPLOG_UNAVAILABLE,
                     "source: %.140s: %s", what, rd_kafka_err2str((rd_kafka_resp_err_t)code));
}
