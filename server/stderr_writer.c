#include "server/stderr_writer.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/logger.h"
#include "base/thread.h"

enum {
    QUEUE_BYTES = 256 << 10,
    WAIT_MS = 5, /* a thread waits this long for its line, so that a crash does not lose it */
    FLUSH_MS = 1000
};

/* There is one stderr in a process. */
static struct {
    struct mutex lock;
    struct cond work, written;
    char queue[QUEUE_BYTES];
    size_t first, end; /* the lines that wait; only the writer moves `first` */
    bool is_behind;    /* a thread has waited in vain; none waits until the queue is empty */
    uint64_t n_dropped;
} out;

static void put_line(const char *line, size_t size_bytes) {
    mutex_lock(&out.lock);
    if (size_bytes > QUEUE_BYTES - out.end) {
        out.n_dropped++;
    } else {
        memcpy(out.queue + out.end, line, size_bytes);
        out.end += size_bytes;
        cond_signal(&out.work);
    }
    uint64_t until_ms = clock_mono_ms() + WAIT_MS;
    while (out.end > 0 && !out.is_behind)
        if (!cond_wait_until(&out.written, &out.lock, until_ms)) out.is_behind = out.end > 0;
    mutex_unlock(&out.lock);
}

/* Errors are ignored: there is no other place to report them. */
static void write_all(const char *bytes, size_t size_bytes) {
    while (size_bytes > 0) {
        ssize_t n = write(STDERR_FILENO, bytes, size_bytes);
        if (n < 0 && errno == EAGAIN)
            (void)poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, -1);
        else if (n < 0 && errno != EINTR)
            return;
        if (n <= 0) continue;
        bytes += n;
        size_bytes -= (size_t)n;
    }
}

/* Writes one line at a time, so that those of several processes do not mix. */
static void *writer_main(void *unused) {
    (void)unused;
    mutex_lock(&out.lock);
    for (;;) {
        while (out.first == out.end) cond_wait(&out.work, &out.lock);
        const char *line = out.queue + out.first;
        size_t size_bytes = (size_t)((char *)memchr(line, '\n', out.end - out.first) - line) + 1;
        mutex_unlock(&out.lock);
        write_all(line, size_bytes);
        mutex_lock(&out.lock);
        out.first += size_bytes;
        if (out.first < out.end) continue;
        uint64_t n_dropped = out.n_dropped;
        out.first = out.end = out.n_dropped = 0;
        out.is_behind = n_dropped > 0; /* this thread must not wait for itself */
        cond_broadcast(&out.written);
        if (n_dropped == 0) continue;
        mutex_unlock(&out.lock);
        log_event(NULL, LOG_ERROR, "log_lines_dropped", log_u64("lines", n_dropped));
        mutex_lock(&out.lock);
    }
    return NULL;
}

static void flush(void) {
    uint64_t until_ms = clock_mono_ms() + FLUSH_MS;
    mutex_lock(&out.lock);
    while (out.end > 0 && cond_wait_until(&out.written, &out.lock, until_ms)) continue;
    mutex_unlock(&out.lock);
}

void stderr_writer_start(void) {
    struct thread thread;
    mutex_init(&out.lock);
    cond_init(&out.work);
    cond_init(&out.written);
    if (thread_start(&thread, "stderr", writer_main, NULL, NULL) != REPLOG_OK) return;
    thread_detach(thread);
    log_set_output(put_line, flush);
}
