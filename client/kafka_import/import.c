#include "client/kafka_import/import.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/error.h"
#include "base/json.h"
#include "base/visible.h"

enum { TEXT_BYTES = 1400 };

struct import_topic *import_find(const struct import *im, const char *name) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, im->n_topics, strcmp(im->topics[i].name, name) < 0);
    return i < im->n_topics && strcmp(im->topics[i].name, name) == 0 ? &im->topics[i] : NULL;
}

bool import_selects(const struct import *im, const char *name) {
    if (!im->pattern) return strncmp(name, "__", 2) != 0;
    if (!strcmp(name, "__consumer_offsets") || !strcmp(name, "__transaction_state") ||
        !strcmp(name, "__share_group_state"))
        return false;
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
