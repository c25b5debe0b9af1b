/* preload.c: a library for LD_PRELOAD that makes the system fail. Variables of the environment
 * select the faults, and can be combined. Without them nothing fails.
 *
 * FAULTS names a directory (tests/lib/faulty_system.py), in which these files take effect:
 *     sync     fdatasync waits while the file exists
 *     read     pread waits while the file exists
 *     sector   a hard link to a file, of which the 4 KiB at the offset in `offset` return EIO
 *     eio      a symbolic link to a text: pread returns EIO for all files with that in their paths
 *     nng      nng_aio_abort replaces the result of a finished operation, as in nng 1.12
 *     NAME     a symbolic link to the address that the host NAME has
 *
 * The disks of the tests are in memory, and would never be caught between a write and its sync.
 * TORTURE_DISK selects another one:
 *   lies      fsync and fdatasync return success and do nothing. This simulates a log that forgets
 *             to sync; the torture tests must detect the loss.
 *   slow:US   each sync starts up to US microseconds later.
 *
 * TORTURE_PAGE_CACHE, which `lies` includes, makes open() reject O_DIRECT. Otherwise overwritten
 * data would be durable at once, because the disks of the tests have no cache of their own. A power
 * cut could then lose only what is in the page cache.
 *
 * TORTURE_SYNCS names a file for four numbers of 8 bytes, in microseconds of CLOCK_MONOTONIC. They
 * are the start of the last sync (the first one, if several overlap), the end of the last sync, the
 * last time when a watching thread was awake, and the longest time that it overslept. After a loss
 * they show if a sync was running, and if the machine had stalled.
 *
 * REPLOG_FAULT names a file that holds a `struct control`, which selects single calls.
 * tests/torture/faults.py maps it with the same layout, and its changes take effect at once.
 *
 * Files: counts calls of the kinds in `disk_ops` on paths that contain `disk_path`. Call number
 * disk_at and the following disk_repeat - 1 get `disk_action`.
 *
 * Memory: counts allocations by the objects in `mem_who`. Number mem_at and the following
 * mem_repeat - 1 return NULL. The return address identifies the caller, so that allocations inside
 * nng, RocksDB or libc can be left alone. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
    OP_OPEN = 1,
    OP_WRITE = 2, /* write, pwrite, pwritev */
    OP_FDATASYNC = 4,
    OP_FSYNC = 8,
    OP_ALLOCATE = 16, /* posix_fallocate, fallocate */
    OP_TRUNCATE = 32,
    OP_RENAME = 64,
    OP_UNLINK = 128,
    OP_READ = 256 /* pread; read is not intercepted */
};

enum {
    DO_NOTHING = 0, /* count only */
    DO_ERRNO = 1,   /* fail without an effect */
    DO_SHORT = 2,   /* transfer only half of the bytes */
    DO_KILL_BEFORE = 3,
    DO_KILL_AFTER = 4,
    DO_THEN_ERRNO = 5, /* carry out the call, but report an error */
    DO_LOSE = 6,       /* fdatasync: fail, and zero what was written since the last one */
    DO_LIE = 7         /* like DO_LOSE, but report success: checks that the tests detect it */
};

enum { WHO_PROGRAM = 1, WHO_NGHTTP2 = 2, WHO_NNG = 4, WHO_PROTOBUF = 8, WHO_OTHERS = 16 };

struct control {
    _Atomic uint32_t magic; /* set by the library when it is loaded */
    _Atomic uint32_t disk_ops, disk_action, disk_errno;
    _Atomic uint64_t disk_at, disk_repeat, disk_seen, disk_hits, disk_hit_ns;
    char disk_path[128];
    char disk_last[256]; /* the last call that was changed: "fdatasync /path" */
    _Atomic uint32_t mem_who, reserved;
    _Atomic uint64_t mem_at, mem_repeat, mem_seen, mem_hits, mem_where;
};

enum { MAGIC = 0x52504c46, MAX_DIRTY = 512, MAX_OBJECTS = 64 };

static struct control *control; /* NULL without REPLOG_FAULT */

/* Declares `next` as the function that this library hides. */
#define NEXT(function)                                                                             \
    static __typeof__(function) *next;                                                             \
    if (!next) *(void **)&next = dlsym(RTLD_NEXT, #function)

static void *map_file(const char *path, size_t size_bytes) {
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0 || ftruncate(fd, (off_t)size_bytes) != 0) abort();
    void *map = mmap(NULL, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED) abort();
    close(fd);
    return map;
}

static uint64_t now_ns(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* ---- FAULTS */
enum { SECTOR_BYTES = 4096, TEXT_BYTES = 64, LOOK_US = 20000 };
static const char *faults;

static const char *path_of(const char *name) {
    static _Thread_local char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", faults, name);
    return path;
}

static bool is_on(const char *name) {
    return faults && access(path_of(name), F_OK) == 0;
}

static bool read_link(const char *name, char text[TEXT_BYTES]) {
    ssize_t n = faults ? readlink(path_of(name), text, TEXT_BYTES - 1) : 0;
    if (n > 0) text[n] = '\0';
    return n > 0;
}

/* Returns true if a read begins in the bad sector. Shortens one that begins before it. */
static bool hits_bad_sector(int fd, size_t *size_bytes, off64_t at) {
    struct stat file, bad;
    char text[TEXT_BYTES];
    if (!faults || stat(path_of("sector"), &bad) || fstat(fd, &file) || file.st_ino != bad.st_ino ||
        !read_link("offset", text))
        return false;
    off64_t from = strtol(text, NULL, 10) / SECTOR_BYTES * SECTOR_BYTES;
    if (at < from && at + (off64_t)*size_bytes > from) *size_bytes = (size_t)(from - at);
    return at >= from && at < from + SECTOR_BYTES;
}

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
                struct addrinfo **found) {
    NEXT(getaddrinfo);
    char address[TEXT_BYTES];
    if (name && !(hints && hints->ai_flags & AI_NUMERICHOST) && read_link(name, address))
        name = address;
    return next(name, port, hints, found);
}

static _Thread_local void *aborted;
static _Thread_local int abort_error;

void nng_aio_abort(void *aio, int error) {
    NEXT(nng_aio_abort);
    aborted = is_on("nng") ? aio : NULL;
    abort_error = error;
    next(aio, error);
}

void nng_stream_recv(void *stream, void *aio) {
    NEXT(nng_stream_recv);
    aborted = NULL;
    next(stream, aio);
}

void nng_stream_send(void *stream, void *aio) {
    NEXT(nng_stream_send);
    aborted = NULL;
    next(stream, aio);
}

int nng_aio_result(void *aio) {
    NEXT(nng_aio_result);
    return aio == aborted ? abort_error : next(aio);
}

/* ---- TORTURE_DISK, TORTURE_SYNCS */
static int lies, page_cache;
static uint64_t sleep_us;
static _Atomic uint64_t state;
enum { WATCH_US = 5000 };
enum time_index { SYNC_BEGAN, SYNC_ENDED, AWAKE, OVERSLEPT, N_TIMES };
static _Atomic uint64_t *times; /* NULL without TORTURE_SYNCS */
static _Atomic int under_way;

static void *watch(void *unused) {
    (void)unused;
    for (;;) {
        const uint64_t began_us = times[AWAKE];
        nanosleep(&(struct timespec){.tv_nsec = WATCH_US * 1000L}, NULL);
        times[AWAKE] = now_ns() / 1000;
        const uint64_t slept_us = times[AWAKE] - began_us;
        if (slept_us > WATCH_US + times[OVERSLEPT]) times[OVERSLEPT] = slept_us - WATCH_US;
    }
    return NULL;
}

static void open_times(const char *path) {
    pthread_t thread;
    times = map_file(path, N_TIMES * sizeof *times);
    for (int i = 0; i < N_TIMES; i++) times[i] = 0; /* forget the previous process */
    times[AWAKE] = now_ns() / 1000;
    sigset_t all, before; /* or this thread would get the signals that the program waits for */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&thread, NULL, watch, NULL) != 0) abort();
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_detach(thread);
}

static void wait_a_little(void) {
    if (sleep_us == 0) return;
    uint64_t z = atomic_fetch_add(&state, UINT64_C(0x9e3779b97f4a7c15));
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) % sleep_us;
    struct timespec t = {.tv_sec = (time_t)(z / 1000000), .tv_nsec = (long)(z % 1000000) * 1000};
    nanosleep(&t, NULL);
}

static int sync_with(int (*sync)(int), int fd) {
    if (lies) return 0;
    uint64_t began_us =
        now_ns() / 1000; /* taken before it is counted: another sync may end in between */
    if (times && atomic_fetch_add(&under_way, 1) == 0) times[SYNC_BEGAN] = began_us;
    wait_a_little();
    int rv = sync(fd);
    /* taken before it is counted: another sync may start in between */
    uint64_t ended_us = now_ns() / 1000;
    if (times && atomic_fetch_sub(&under_way, 1) == 1) times[SYNC_ENDED] = ended_us;
    return rv;
}

/* ---- Callers of malloc */
struct object {
    uintptr_t from, to; /* address range of its code */
    uint32_t who;
};
static struct object objects[MAX_OBJECTS];
static size_t n_objects;
static uintptr_t program_base;

static int note_object(struct dl_phdr_info *info, size_t size, void *first) {
    (void)size;
    bool *is_first = first;
    uint32_t who = WHO_OTHERS;
    if (*is_first) {
        who = WHO_PROGRAM;
        program_base = info->dlpi_addr;
    } else if (strstr(info->dlpi_name, "libnghttp2")) {
        who = WHO_NGHTTP2;
    } else if (strstr(info->dlpi_name, "libnng")) {
        who = WHO_NNG;
    } else if (strstr(info->dlpi_name, "libprotobuf-c")) {
        who = WHO_PROTOBUF;
    }
    *is_first = false;
    for (int i = 0; i < info->dlpi_phnum && n_objects < MAX_OBJECTS; i++) {
        const ElfW(Phdr) *p = &info->dlpi_phdr[i];
        if (p->p_type != PT_LOAD || !(p->p_flags & PF_X)) continue;
        uintptr_t from = info->dlpi_addr + p->p_vaddr;
        objects[n_objects++] = (struct object){from, from + p->p_memsz, who};
    }
    return 0;
}

__attribute__((constructor)) static void begin(void) {
    const char *how = getenv("TORTURE_DISK"), *syncs = getenv("TORTURE_SYNCS");
    faults = getenv("FAULTS");
    state = now_ns() * 2654435761u + (uint64_t)getpid();
    lies = how && strcmp(how, "lies") == 0;
    page_cache = lies || getenv("TORTURE_PAGE_CACHE") != NULL;
    if (how && strncmp(how, "slow:", 5) == 0) sleep_us = strtoull(how + 5, NULL, 10);
    if (syncs) open_times(syncs);
    const char *path = getenv("REPLOG_FAULT");
    if (!path) return;
    bool first = true;
    dl_iterate_phdr(note_object, &first);
    struct control *c = map_file(path, sizeof *c);
    atomic_store(&c->magic, MAGIC);
    control = c;
}

/* ---- Memory. A sanitizer needs its own allocator. */
#ifndef WITH_SANITIZER
extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t n, size_t size);
extern void *__libc_realloc(void *p, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);

static uint32_t who_is(uintptr_t address) {
    for (size_t i = 0; i < n_objects; i++)
        if (address >= objects[i].from && address < objects[i].to) return objects[i].who;
    return WHO_OTHERS;
}

static bool memory_fails(void *caller) {
    struct control *c = control;
    if (!c || !atomic_load_explicit(&c->mem_who, memory_order_relaxed)) return false;
    if (!(who_is((uintptr_t)caller) & atomic_load(&c->mem_who))) return false;
    uint64_t n = atomic_fetch_add(&c->mem_seen, 1) + 1, at = atomic_load(&c->mem_at);
    if (!at || n < at || n - at >= atomic_load(&c->mem_repeat)) return false;
    atomic_fetch_add(&c->mem_hits, 1);
    atomic_store(&c->mem_where, (uintptr_t)caller - program_base);
    errno = ENOMEM;
    return true;
}

void *malloc(size_t size) {
    return memory_fails(__builtin_return_address(0)) ? NULL : __libc_malloc(size);
}

void *calloc(size_t n, size_t size) {
    return memory_fails(__builtin_return_address(0)) ? NULL : __libc_calloc(n, size);
}

void *realloc(void *p, size_t size) {
    return memory_fails(__builtin_return_address(0)) ? NULL : __libc_realloc(p, size);
}

void *aligned_alloc(size_t alignment, size_t size) {
    return memory_fails(__builtin_return_address(0)) ? NULL : __libc_memalign(alignment, size);
}

static char *copy_text(const char *text, size_t n) {
    char *copy = __libc_malloc(n + 1);
    if (!copy) return NULL;
    memcpy(copy, text, n);
    copy[n] = 0;
    return copy;
}

char *strdup(const char *text) {
    return memory_fails(__builtin_return_address(0)) ? NULL : copy_text(text, strlen(text));
}

char *strndup(const char *text, size_t n) {
    return memory_fails(__builtin_return_address(0)) ? NULL : copy_text(text, strnlen(text, n));
}
#endif

/* ---- Writes since the last fdatasync, for DO_LOSE */
struct dirty {
    /* identifies the file, because it may be written and synced through different descriptors */
    dev_t device;
    ino_t inode;
    uint64_t offset, size_bytes;
};
static struct dirty dirty[MAX_DIRTY];
static size_t n_dirty;
static atomic_flag dirty_lock = ATOMIC_FLAG_INIT;

static void lock_dirty(void) {
    while (atomic_flag_test_and_set(&dirty_lock)) continue;
}
static void unlock_dirty(void) {
    atomic_flag_clear(&dirty_lock);
}

static void note_dirty(int fd, uint64_t offset, uint64_t size_bytes) {
    struct stat st;
    if (!control || fstat(fd, &st) < 0) return;
    lock_dirty();
    if (n_dirty < MAX_DIRTY)
        dirty[n_dirty++] = (struct dirty){st.st_dev, st.st_ino, offset, size_bytes};
    unlock_dirty();
}

/* Forgets the unsynced writes of a file. `lose`: overwrites them with zeros through fd. */
static void forget_inode(const struct stat *st, int fd, bool lose) {
    static const char zeros[4096];
    lock_dirty();
    for (size_t i = 0; i < n_dirty;) {
        struct dirty *d = &dirty[i];
        if (d->device != st->st_dev || d->inode != st->st_ino) {
            i++;
            continue;
        }
        NEXT(pwrite);
        for (uint64_t at = 0; lose && at < d->size_bytes; at += sizeof zeros) {
            uint64_t n = d->size_bytes - at < sizeof zeros ? d->size_bytes - at : sizeof zeros;
            if (next(fd, zeros, n, (off_t)(d->offset + at)) < 0) break;
        }
        *d = dirty[--n_dirty];
    }
    unlock_dirty();
}

static void forget_dirty(int fd, bool lose) {
    struct stat st;
    if (control && fstat(fd, &st) == 0) forget_inode(&st, fd, lose);
}

/* ---- Files */
static __thread char path_of_fd[256];

static const char *fd_path(int fd) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path_of_fd, sizeof path_of_fd - 1);
    path_of_fd[n > 0 ? n : 0] = 0;
    return path_of_fd;
}

/* Returns the path of a name in an open directory. */
static const char *path_at(int dir_fd, const char *name) {
    static __thread char path[512];
    if (!control || dir_fd == AT_FDCWD || name[0] == '/') return name;
    snprintf(path, sizeof path, "%s/%s", fd_path(dir_fd), name);
    return path;
}

/* Returns the action for this call. `path` NULL: the path of fd. */
static uint32_t judge(uint32_t op, const char *name, int fd, const char *path) {
    struct control *c = control;
    if (!c || !(atomic_load_explicit(&c->disk_ops, memory_order_relaxed) & op)) return DO_NOTHING;
    int errnum = errno;
    if (!path) path = fd_path(fd);
    bool counts = strstr(path, c->disk_path) != NULL;
    errno = errnum;
    if (!counts) return DO_NOTHING;
    uint64_t n = atomic_fetch_add(&c->disk_seen, 1) + 1, at = atomic_load(&c->disk_at);
    if (!at || n < at || n - at >= atomic_load(&c->disk_repeat)) return DO_NOTHING;
    atomic_store(&c->disk_hit_ns, now_ns());
    atomic_fetch_add(&c->disk_hits, 1);
    snprintf(c->disk_last, sizeof c->disk_last, "%s %.200s", name, path);
    uint32_t action = atomic_load(&c->disk_action);
    if (action == DO_KILL_BEFORE) kill(getpid(), SIGKILL);
    return action;
}

static int fails(void) {
    errno = (int)atomic_load(&control->disk_errno);
    return -1;
}

/* Returns the result of a call that was carried out. */
static int settle(uint32_t action, int result) {
    if (action == DO_KILL_AFTER) kill(getpid(), SIGKILL);
    return action == DO_THEN_ERRNO && result == 0 ? fails() : result;
}

static bool refuses(uint32_t action) {
    return action == DO_ERRNO;
}

static int open_it(int dir_fd, const char *path, int flags, mode_t mode) {
    NEXT(openat);
    uint32_t action = judge(OP_OPEN, "open", -1, path_at(dir_fd, path));
    if (refuses(action)) return fails();
    if (page_cache && (flags & O_DIRECT)) {
        errno = EINVAL; /* like a file system without O_DIRECT */
        return -1;
    }
    int fd = next(dir_fd, path, flags | O_LARGEFILE, mode);
    if (action == DO_KILL_AFTER) kill(getpid(), SIGKILL);
    return fd;
}

int open(const char *path, int flags, ...) {
    va_list args;
    va_start(args, flags);
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(args, mode_t) : 0;
    va_end(args);
    return open_it(AT_FDCWD, path, flags, mode);
}
int open64(const char *path, int flags, ...) __attribute__((alias("open")));

int openat(int dir_fd, const char *path, int flags, ...) {
    va_list args;
    va_start(args, flags);
    mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(args, mode_t) : 0;
    va_end(args);
    return open_it(dir_fd, path, flags, mode);
}
int openat64(int dir_fd, const char *path, int flags, ...) __attribute__((alias("openat")));

static size_t total(const struct iovec *pieces, int n) {
    size_t sum = 0;
    for (int i = 0; i < n; i++) sum += pieces[i].iov_len;
    return sum;
}

/* Copies the first half of the bytes in `pieces` to `out`. Returns the number of pieces. */
static int half_of(const struct iovec *pieces, int n, struct iovec *out) {
    size_t left = total(pieces, n) / 2;
    int count = 0;
    for (int i = 0; i < n && left; i++) {
        out[count] = pieces[i];
        if (out[count].iov_len > left) out[count].iov_len = left;
        left -= out[count++].iov_len;
    }
    return count;
}

static ssize_t written(uint32_t action, int fd, uint64_t offset, ssize_t n) {
    if (n > 0) note_dirty(fd, offset, (uint64_t)n);
    if (action == DO_KILL_AFTER) kill(getpid(), SIGKILL);
    return action == DO_THEN_ERRNO && n > 0 ? fails() : n;
}

ssize_t pwritev64(int fd, const struct iovec *pieces, int n, off64_t offset) {
    NEXT(pwritev64);
    uint32_t action = judge(OP_WRITE, "pwritev", fd, NULL);
    if (refuses(action)) return fails();
    struct iovec half[1024];
    if (action == DO_SHORT && n <= 1024) {
        int count = half_of(pieces, n, half);
        if (count) return written(action, fd, (uint64_t)offset, next(fd, half, count, offset));
    }
    return written(action, fd, (uint64_t)offset, next(fd, pieces, n, offset));
}

ssize_t pwritev(int fd, const struct iovec *pieces, int n, off_t offset) {
    return pwritev64(fd, pieces, n, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t n, off64_t offset) {
    NEXT(pwrite64);
    uint32_t action = judge(OP_WRITE, "pwrite", fd, NULL);
    if (refuses(action)) return fails();
    if (action == DO_SHORT && n > 1) n /= 2;
    return written(action, fd, (uint64_t)offset, next(fd, data, n, offset));
}

ssize_t pwrite(int fd, const void *data, size_t n, off_t offset) {
    return pwrite64(fd, data, n, offset);
}

ssize_t write(int fd, const void *data, size_t n) {
    NEXT(write);
    uint32_t action = judge(OP_WRITE, "write", fd, NULL);
    if (refuses(action)) return fails();
    if (action == DO_SHORT && n > 1) n /= 2;
    ssize_t done = next(fd, data, n);
    if (action == DO_KILL_AFTER) kill(getpid(), SIGKILL);
    return action == DO_THEN_ERRNO && done > 0 ? fails() : done;
}

int fdatasync(int fd) {
    NEXT(fdatasync);
    while (is_on("sync")) (void)usleep(LOOK_US);
    uint32_t action = judge(OP_FDATASYNC, "fdatasync", fd, NULL);
    bool lose = action == DO_LOSE || action == DO_LIE;
    if (refuses(action) || lose) {
        if (lose) forget_dirty(fd, true);
        return action == DO_LIE ? 0 : fails();
    }
    int result = sync_with(next, fd);
    if (result == 0) forget_dirty(fd, false);
    return settle(action, result);
}

int fsync(int fd) {
    NEXT(fsync);
    uint32_t action = judge(OP_FSYNC, "fsync", fd, NULL);
    return refuses(action) ? fails() : settle(action, sync_with(next, fd));
}

int posix_fallocate64(int fd, off64_t offset, off64_t size) {
    NEXT(posix_fallocate64);
    uint32_t action = judge(OP_ALLOCATE, "posix_fallocate", fd, NULL);
    if (refuses(action)) return (int)atomic_load(&control->disk_errno);
    int result = next(fd, offset, size);
    if (action == DO_KILL_AFTER) kill(getpid(), SIGKILL);
    return action == DO_THEN_ERRNO && !result ? (int)atomic_load(&control->disk_errno) : result;
}

int posix_fallocate(int fd, off_t offset, off_t size) {
    return posix_fallocate64(fd, offset, size);
}

int ftruncate64(int fd, off64_t size) {
    NEXT(ftruncate64);
    uint32_t action = judge(OP_TRUNCATE, "ftruncate", fd, NULL);
    return refuses(action) ? fails() : settle(action, next(fd, size));
}

int ftruncate(int fd, off_t size) {
    return ftruncate64(fd, size);
}

int renameat(int from_dir, const char *from, int to_dir, const char *to) {
    NEXT(renameat);
    uint32_t action = judge(OP_RENAME, "rename", -1, path_at(from_dir, from));
    return refuses(action) ? fails() : settle(action, next(from_dir, from, to_dir, to));
}

int rename(const char *from, const char *to) {
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int unlinkat(int dir_fd, const char *path, int flags) {
    NEXT(unlinkat);
    uint32_t action = judge(OP_UNLINK, "unlink", -1, path_at(dir_fd, path));
    struct stat st; /* a new file may get the same inode number */
    if (control && !refuses(action) && fstatat(dir_fd, path, &st, 0) == 0)
        forget_inode(&st, -1, false);
    return refuses(action) ? fails() : settle(action, next(dir_fd, path, flags));
}

int unlink(const char *path) {
    return unlinkat(AT_FDCWD, path, 0);
}

ssize_t pread64(int fd, void *data, size_t n, off64_t offset) {
    NEXT(pread64);
    while (is_on("read")) (void)usleep(LOOK_US);
    char text[TEXT_BYTES];
    if (hits_bad_sector(fd, &n, offset) || (read_link("eio", text) && strstr(fd_path(fd), text))) {
        errno = EIO;
        return -1;
    }
    uint32_t action = judge(OP_READ, "pread", fd, NULL);
    if (refuses(action)) return fails();
    if (action == DO_SHORT && n > 1) n /= 2;
    return next(fd, data, n, offset);
}

ssize_t pread(int fd, void *data, size_t n, off_t offset) {
    return pread64(fd, data, n, offset);
}

/* Leaves reads from the page cache to pread, which has the faults. */
ssize_t preadv64v2(int fd, const struct iovec *pieces, int n, off64_t offset, int flags) {
    NEXT(preadv64v2);
    if (!(flags & RWF_NOWAIT)) return next(fd, pieces, n, offset, flags);
    errno = EAGAIN;
    return -1;
}
