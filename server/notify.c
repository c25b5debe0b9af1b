#include "server/notify.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"

#define EXTEND "EXTEND_TIMEOUT_USEC=30000000"

enum { WORKING_MS = 20 /* processor time between two extensions that counts as progress */ };

/* ---- Sending */

bool notify_is_wanted(void) {
    const char *path = getenv("NOTIFY_SOCKET");
    return path && (path[0] == '/' || path[0] == '@') && path[1];
}

/* Replaces control characters. A text of another member could otherwise add lines. */
static void make_plain(char *text) {
    for (; *text; text++)
        if ((unsigned char)*text < ' ' || *text == 0x7f) *text = ' ';
}

bool notify_send(const char *lines, const char *format, ...) {
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const char *path = getenv("NOTIFY_SOCKET");
    if (!path || !notify_is_wanted() || strlen(path) >= sizeof to.sun_path) return false;
    memcpy(to.sun_path, path, strlen(path));
    if (path[0] == '@') to.sun_path[0] = '\0'; /* an abstract address, which is no file */
    char status[NOTIFY_STATE_BYTES], text[NOTIFY_STATE_BYTES + 200];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(status, sizeof status, format, args);
    va_end(args);
    make_plain(status);
    (void)snprintf(text, sizeof text, "%s%sSTATUS=%s\n", lines ? lines : "", lines ? "\n" : "",
                   status);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return false;
    ssize_t sent =
        sendto(fd, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL, (const struct sockaddr *)&to,
               (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path)));
    (void)close(fd);
    return sent > 0;
}

/* ---- States */

static void describe(const struct replica_view *view, enum ailment ailment, char *text,
                     size_t size) {
    const char *why = fitness_text(ailment);
    if (why && ailment != AILMENT_SEEDING)
        (void)snprintf(text, size, "running, but cannot serve: %s",
                       view->refused[0] ? view->refused : why);
    else if (view->leader == view->self)
        (void)snprintf(text, size, "leader in term %" PRIu64, view->term);
    else
        (void)snprintf(text, size, "%s member %" PRIu64 " in term %" PRIu64,
                       view->is_seeding ? "receives the store from" : "follows", view->leader,
                       view->term);
}

void notify_state(struct replica *replica, char last[NOTIFY_STATE_BYTES]) {
    struct replica_view view;
    char text[NOTIFY_STATE_BYTES];
    if (!notify_is_wanted()) return;
    replica_view(replica, &view);
    describe(&view, replica_lacks(replica, NEED_HEALTH), text, sizeof text);
    if (strcmp(text, last) != 0 && notify_send("READY=1", "%s", text))
        memcpy(last, text, sizeof text);
}

void notify_reloading(void) {
    char lines[80];
    (void)snprintf(lines, sizeof lines, "RELOADING=1\nMONOTONIC_USEC=%" PRIu64,
                   clock_mono_ns() / 1000);
    (void)notify_send(lines, "reading the settings");
}

/* ---- Long starts */

/* Returns a number that grows while the process works: with its processor time, and with the blocks
 * that it reads from a disk. */
static uint64_t work_done(void) {
    struct rusage usage;
    if (getrusage(RUSAGE_SELF, &usage) != 0) return 0;
    uint64_t seconds = (uint64_t)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec);
    uint64_t us = (uint64_t)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
    return (seconds * 1000 + us / 1000) / WORKING_MS + (uint64_t)usage.ru_inblock;
}

static void *extend(void *arg) {
    struct notify_start *start = arg;
    uint64_t done = work_done();
    mutex_lock(&start->lock);
    while (!start->is_over) {
        if (cond_wait_until(&start->ended, &start->lock, clock_mono_ms() + start->every_ms))
            continue;
        uint64_t before = done;
        done = work_done();
        if (done > before) (void)notify_send(EXTEND, "reading the log and the store");
    }
    mutex_unlock(&start->lock);
    return NULL;
}

void notify_start_begin(struct notify_start *start, uint64_t every_ms) {
    *start = (struct notify_start){.every_ms = every_ms};
    mutex_init(&start->lock);
    cond_init(&start->ended);
    (void)notify_send(NULL, "reading the log and the store");
    if (notify_is_wanted())
        start->runs = thread_start(&start->thread, "notify", extend, start, NULL) == REPLOG_OK;
}

void notify_start_end(struct notify_start *start) {
    mutex_lock(&start->lock);
    start->is_over = true;
    cond_signal(&start->ended);
    mutex_unlock(&start->lock);
    if (start->runs) thread_join(start->thread);
    cond_destroy(&start->ended);
    mutex_destroy(&start->lock);
}
