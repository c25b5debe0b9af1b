/* usage: objects_driver LOCATION CREDENTIALS
 * Runs each line of its input in a thread of its own, and prints "STATUS IS_REFUSED TEXT" for it:
 *   put NAME TEXT, get NAME OFFSET SIZE, list FOLDER [AFTER], remove NAME
 * "hold NAME TEXT" is a held put, until a line "end release" or "end cancel", which prints nothing.
 * The end of the input sets is_stopping. */
#include <stdio.h>
#include <stdlib.h>

#include "base/cause.h"
#include "base/thread.h"
#include "server/objects/location.h"

enum { MAX_CALLS = 1000 };

static struct objects *o;
static atomic_int hold;
static struct call {
    struct thread thread;
    char line[200];
} calls[MAX_CALLS];

static void *run(void *line) {
    char verb[200] = "", name[200] = "", a[200] = "", b[200] = "";
    struct buffer out = {0};
    replog_error err;
    bool has_more = false;
    (void)sscanf(line, "%199s %199s %199s %199s", verb, name, a, b);
    replog_status status = *verb == 'h'   ? o->ops->put_held(o, name, slice_of_text(a), &hold, &err)
                           : *verb == 'p' ? o->ops->put(o, name, slice_of_text(a), &err)
                           : *verb == 'g' ? o->ops->get(o, name, strtoull(a, NULL, 10),
                                                        strtoull(b, NULL, 10), &out, &err)
                           : *verb == 'l' ? o->ops->list(o, name, a, &out, &has_more, &err)
                                          : o->ops->remove(o, name, &err);
    for (size_t i = 0; i < out.size_bytes; i++)
        if (!out.data[i]) out.data[i] = ',';
    if (has_more) buffer_printf(&out, "...");
    buffer_u8(&out, 0);
    printf("%s %d %s\n", replog_status_name(status),
           status && replog_error_cause(&err) == CAUSE_OBJECT_REFUSED,
           status ? err.text : (const char *)out.data);
    (void)fflush(stdout);
    buffer_free(&out);
    return NULL;
}

int main(int argc, char **argv) {
    size_t n = 0;
    if (argc != 3 || location_open(argv[1], argv[2], &o, NULL) != REPLOG_OK) return 2;
    while (n < MAX_CALLS && fgets(calls[n].line, sizeof calls[n].line, stdin)) {
        char *line = calls[n].line;
        if (*line == 'h') hold = PUT_HELD;
        if (*line == 'e')
            hold = strstr(line, "release") ? PUT_RELEASED : PUT_CANCELLED;
        else if (thread_start(&calls[n++].thread, "call", run, line, NULL))
            return 2;
    }
    atomic_store(&o->is_stopping, true);
    while (n > 0) thread_join(calls[--n].thread);
    o->ops->close(o);
    return 0;
}
