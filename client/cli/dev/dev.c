/* replog dev: runs a local cluster in the foreground. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/thread.h"
#include "client/cli/common/cli.h"
#include "client/cli/common/verbs.h"
#include "client/cli/dev/dev_control.h"
#include "client/cli/dev/dev_tls.h"
#include "wire/admin/status.h"

const char help_dev[] =
    "usage: replog dev [--nodes N] [--dir DIR] [--base-port BASE] [--kafka-port PORT]\n"
    "                  [--tls] [--user NAME]\n"
    "       replog dev stop ID [--dir DIR | --base-port BASE]\n"
    "       replog dev kill ID [--dir DIR | --base-port BASE]\n"
    "       replog dev start ID [--dir DIR | --base-port BASE]\n"
    "\n"
    "Runs a local cluster of N members (1 to 7) in the foreground. Member i serves on\n"
    "127.0.0.1:BASE+i, and HTTP on port BASE+50+i. Its data are in DIR/i, its log lines\n"
    "in DIR/i/replogd.log, and its process id in DIR/i/replogd.pid. Prints the line\n"
    "'ready leader=ID endpoints=...' when the cluster serves, and then the line\n"
    "'export REPLOG_ENDPOINTS=...' for the shell in which you use it. The HTTP port of\n"
    "each member serves the status page and /metrics, with the names of logs.\n"
    "'replog archive enable' begins to use DIR/archive.\n"
    "\n"
    "SIGINT or SIGTERM stops all members. The next run with the same DIR continues with\n"
    "their data. A member that ends is reported and not restarted; the command that is\n"
    "printed starts it again. If one ends before the cluster is ready, and the others do\n"
    "not serve within five seconds, all are stopped.\n"
    "\n"
    "  stop   stops a member of the running cluster, and waits until it has ended\n"
    "  kill   does the same with SIGKILL, like a crash\n"
    "  start  starts a member again, and waits until it replies\n"
    "\n"
    "      --nodes N         number of members (default 3)\n"
    "      --dir DIR         directory for the data of all members (default:\n"
    "                        replog/dev-BASE in XDG_STATE_HOME, else in ~/.local/state)\n"
    "      --base-port BASE  number from which the ports are counted (default 7400)\n"
    "      --kafka-port PORT member 1 serves Kafka's clients on this port, member 2 on\n"
    "                        the next one, and so on (default: no such ports)\n"
    "      --tls             uses TLS, with certificates in DIR/tls, and prints a further\n"
    "                        export line. The status page then needs https\n"
    "      --user NAME       does that, too, and runs 'replog user set NAME', which reads\n"
    "                        the password from the terminal or standard input\n"
    "\n"
    "JSON:\n"
    "stop, kill and start print one object. The ready and export lines are always text.\n"
    "  id     the number of the member\n"
    "  state  stopped or running\n";

enum {
    DEFAULT_NODES = 3,
    MAX_NODES = 7,
    MAX_DIR_BYTES = 1000,
    HTTP_OFFSET = 50,
    POLL_MS = 100,
    INIT_MS = 10000,      /* time for all members to start and to form a cluster */
    READY_CALL_MS = 500,  /* timeout of one check that the cluster is ready */
    START_MS = 30000,     /* time for a single member to start again */
    START_CALL_MS = 2000, /* timeout of one check that it replies */
    PORT_WAIT_MS = 5000,  /* time for the members of a killed `replog dev` to end */
    LESS_WAIT_MS = 5000,  /* after one member has ended, time for the others to become ready */
    STOP_MS = 10000       /* time between SIGTERM and SIGKILL */
};

struct node {
    pid_t pid; /* a child of this process; 0: it has ended */
    int other; /* pidfd of a member that was not started by this process; -1: none */
    char dir[MAX_DIR_BYTES + 16], id[16], listen[32], http[32], kafka[48];
    char *argv[15 + DEV_TLS_OPTIONS]; /* of replogd */
};

struct dev {
    unsigned n_nodes;
    unsigned base_port, kafka_port; /* kafka_port 0: none */
    const char *dir;                /* at most MAX_DIR_BYTES */
    char replogd[PATH_MAX], endpoints[400], cluster[400], archive[PATH_MAX];
    struct node nodes[MAX_NODES];
    struct dev_tls tls;
    const struct cli *cli;
};

/* ---- Starting -------------------------------------------------------------------------------- */

static void describe(struct dev *d) {
    size_t e = 0, c = 0;
    snprintf(d->archive, sizeof d->archive, "--archive=%s/archive", d->dir);
    for (unsigned i = 1; i <= d->n_nodes; i++) {
        const char *comma = i > 1 ? "," : "";
        unsigned port = d->base_port + i;
        e += (size_t)snprintf(d->endpoints + e, sizeof d->endpoints - e, "%s127.0.0.1:%u", comma,
                              port);
        c += (size_t)snprintf(d->cluster + c, sizeof d->cluster - c, "%s%u=127.0.0.1:%u", comma, i,
                              port);
    }
    for (unsigned i = 1; i <= d->n_nodes; i++) {
        struct node *node = &d->nodes[i - 1];
        static char id[] = "--id", listen[] = "--listen", cluster[] = "--cluster", dir[] = "--dir",
                    http[] = "--http", names[] = "--http-log-names=on";
        unsigned port = d->base_port + i;
        snprintf(node->dir, sizeof node->dir, "%s/%u", d->dir, i);
        snprintf(node->id, sizeof node->id, "%u", i);
        snprintf(node->listen, sizeof node->listen, "127.0.0.1:%u", port);
        snprintf(node->http, sizeof node->http, "127.0.0.1:%u", port + HTTP_OFFSET);
        snprintf(node->kafka, sizeof node->kafka, "--kafka-listen=127.0.0.1:%u",
                 d->kafka_port + i - 1);
        char *argv[15] = {d->replogd,   id,
                          node->id,     listen,
                          node->listen, cluster,
                          d->cluster,   dir,
                          node->dir,    http,
                          node->http,   names,
                          d->archive,   d->kafka_port ? node->kafka : NULL,
                          NULL};
        memcpy(node->argv, argv, sizeof argv);
        char **end = node->argv;
        while (*end) end++;
        for (int k = 0; k < DEV_TLS_OPTIONS && d->tls.is_on; k++) *end++ = d->tls.options[k];
    }
}

/* Creates the directory of each member and of the archive, and missing parents. */
static bool make_dirs(const struct dev *d) {
    for (unsigned i = 0; i <= d->n_nodes; i++) {
        char path[PATH_MAX + 1];
        snprintf(path, sizeof path, "%s/",
                 i < d->n_nodes ? d->nodes[i].dir : strchr(d->archive, '=') + 1);
        for (char *end = strchr(path + 1, '/'); end; end = strchr(end + 1, '/')) {
            *end = '\0';
            if (mkdir(path, 0777) && errno != EEXIST) {
                cli_failedf(REPLOG_UNAVAILABLE, "making directory %s: %s", path, strerror(errno));
                return false;
            }
            *end = '/';
        }
    }
    return true;
}

/* ---- Other processes ------------------------------------------------------------------------- */

/* Returns true if `pid` is a replogd with its data in `dir`. */
static bool is_node(pid_t pid, const char *dir) {
    char path[64], exe[PATH_MAX], line[8192], theirs[PATH_MAX], ours[PATH_MAX];
    snprintf(path, sizeof path, "/proc/%d/exe", (int)pid);
    ssize_t n = readlink(path, exe, sizeof exe - 1);
    if (n <= 0) return false;
    exe[n] = '\0';
    const char *name = strrchr(exe, '/');
    if (!name || strncmp(name, "/replogd", 8) != 0 || (name[8] && name[8] != ' ')) return false;
    snprintf(path, sizeof path, "/proc/%d/cmdline", (int)pid);
    int fd = open(path, O_RDONLY);
    if (fd < 0) return false;
    n = read(fd, line, sizeof line - 1);
    close(fd);
    if (n <= 0) return false;
    line[n] = '\0';
    for (char *word = line, *end = line + n; word < end; word += strlen(word) + 1) {
        const char *value = NULL;
        if (strcmp(word, "--dir") == 0) value = word + strlen(word) + 1;
        if (strncmp(word, "--dir=", 6) == 0) value = word + 6;
        if (!value || value >= end) continue;
        char joined[PATH_MAX + 64];
        snprintf(joined, sizeof joined, "/proc/%d/cwd/%s", (int)pid, value);
        const char *where = value[0] == '/' ? value : joined;
        return realpath(where, theirs) && realpath(dir, ours) && strcmp(theirs, ours) == 0;
    }
    return false;
}

static pid_t started_by_hand(const struct node *node) {
    char path[PATH_MAX + 16];
    long pid = 0;
    snprintf(path, sizeof path, "%s/replogd.pid", node->dir);
    FILE *f = fopen(path, "r");
    char text[32] = "";
    if (f && fgets(text, sizeof text, f)) pid = strtol(text, NULL, 10);
    if (f) fclose(f);
    if (pid <= 1 || pid > INT_MAX || pid == node->pid) return 0;
    return is_node((pid_t)pid, node->dir) ? (pid_t)pid : 0;
}

/* Locks the directory until this process ends. */
static bool lock_dir(const struct dev *d) {
    char path[MAX_DIR_BYTES + 16];
    snprintf(path, sizeof path, "%s/dev.lock", d->dir);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0) return true;
    if (errno == EWOULDBLOCK) {
        cli_failedf(REPLOG_FAILED_PRECONDITION, "another replog dev runs on %s", d->dir);
    } else {
        cli_failedf(REPLOG_UNAVAILABLE, "locking %s: %s", path, strerror(errno));
    }
    return false;
}

static bool port_is_free(unsigned port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (fd < 0) return true; /* the member will report the problem */
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bool is_free =
        bind(fd, (struct sockaddr *)&address, sizeof address) == 0 || errno != EADDRINUSE;
    close(fd);
    return is_free;
}

/* Waits until all ports are free: the members of a killed `replog dev` need some time to end. If a
 * port were in use, this command could connect to another cluster. */
static bool ports_free(const struct dev *d) {
    uint64_t end = clock_mono_ms() + PORT_WAIT_MS;
    for (unsigned i = 1; i <= d->n_nodes; i++) {
        unsigned port = d->base_port + i;
        bool are_free;
        while (!(are_free = port_is_free(port) && port_is_free(port + HTTP_OFFSET)) ||
               (d->kafka_port && !port_is_free(d->kafka_port + i - 1))) {
            if (clock_mono_ms() < end && !cli_interrupted()) {
                thread_sleep_ms(POLL_MS);
                continue;
            }
            char text[160];
            int pid = (int)started_by_hand(&d->nodes[i - 1]);
            if (pid) {
                snprintf(text, sizeof text, "node %u is already running, as process %d", i, pid);
            } else if (are_free) {
                snprintf(text, sizeof text,
                         "port %u of node %u is in use by another program: change --kafka-port",
                         d->kafka_port + i - 1, i);
            } else {
                snprintf(
                    text, sizeof text,
                    "port %u or %u of node %u is in use by another program: change --base-port",
                    port, port + HTTP_OFFSET, i);
            }
            cli_failed(REPLOG_UNAVAILABLE, text);
            return false;
        }
    }
    return true;
}

/* ---- Children -------------------------------------------------------------------------------- */

static _Noreturn void become_node(struct dev *d, struct node *node, pid_t parent) {
    char log[PATH_MAX + 16];
    setsid(); /* the terminal interrupts only the parent, which stops the members */
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    signal(SIGPIPE, SIG_DFL);
    if (getppid() != parent) _exit(1);
    snprintf(log, sizeof log, "%s/replogd.log", node->dir);
    int in = open("/dev/null", O_RDONLY), out = open(log, O_WRONLY | O_CREAT | O_APPEND, 0666);
    if (in < 0 || out < 0 || dup2(in, 0) < 0 || dup2(out, 1) < 0 || dup2(out, 2) < 0) _exit(126);
    execvp(d->replogd, node->argv);
    fprintf(stderr, "%s: %s\n", d->replogd, strerror(errno));
    _exit(127);
}

static replog_status start_node(struct dev *d, struct node *node, replog_error *err) {
    pid_t parent = getpid(), pid = fork();
    if (pid == 0) become_node(d, node, parent);
    if (pid < 0) return error_errno(err, errno, "cannot start node %s", node->id);
    node->pid = pid;
    return REPLOG_OK;
}

static int start_nodes(struct dev *d) {
    replog_error err;
    for (unsigned i = 0; i < d->n_nodes; i++)
        if (start_node(d, &d->nodes[i], &err)) return cli_failed(err.status, err.text);
    return CLI_DONE;
}

/* ---- Watching -------------------------------------------------------------------------------- */

/* Prints a word of a command, quoted for a shell. */
static void print_quoted(const char *word) {
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "-_./,:=@%+";
    if (*word && !word[strspn(word, plain)]) {
        fprintf(stderr, " %s", word);
        return;
    }
    fputs(" '", stderr);
    for (; *word; word++) {
        if (*word == '\'')
            fputs("'\\''", stderr);
        else
            fputc(*word, stderr);
    }
    fputc('\'', stderr);
}

/* Prints the last line of a log, which has the reason why the member has ended. */
static void print_last_line(const char *log) {
    char tail[1024], *last = tail;
    FILE *f = fopen(log, "r");
    if (!f) return;
    (void)fseek(f, -(long)(sizeof tail - 1),
                SEEK_END); /* fails if the file is shorter; the file is then read from its start */
    size_t n = fread(tail, 1, sizeof tail - 1, f);
    fclose(f);
    while (n && tail[n - 1] == '\n') n--;
    tail[n] = '\0';
    if (!n) return;
    if (strrchr(tail, '\n')) last = strrchr(tail, '\n') + 1;
    fprintf(stderr, "  %s\n", last);
}

static void report_end(const struct dev *d, unsigned i, int status) {
    const struct node *node = &d->nodes[i];
    char log[PATH_MAX + 16];
    snprintf(log, sizeof log, "%s/replogd.log", node->dir);
    fprintf(stderr, "replog dev: node %u ended %s %d; its log is %s; to start it again:\n ", i + 1,
            WIFSIGNALED(status) ? "by signal" : "with status",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), log);
    fprintf(stderr, " replog dev start %s --dir", node->id);
    print_quoted(d->dir);
    fputc('\n', stderr);
    if (!WIFSIGNALED(status)) print_last_line(log);
}

/* Records which children have ended. Returns the number of running ones. */
static unsigned reap(struct dev *d, bool tell) {
    unsigned alive = 0;
    for (unsigned i = 0; i < d->n_nodes; i++) {
        struct node *node = &d->nodes[i];
        int status;
        if (node->pid && waitpid(node->pid, &status, WNOHANG) == node->pid) {
            node->pid = 0;
            if (tell) report_end(d, i, status);
        }
        alive += node->pid != 0;
    }
    return alive;
}

/* Returns true if a leader answers a linearizable read. */
static bool serves(struct cli *cli, uint64_t *leader) {
    void *value = NULL;
    size_t value_bytes;
    replog_cluster_status status;
    replog_status got = replog_get(cli->client, "replog dev", 10, false, READY_CALL_MS, &value,
                                   &value_bytes, NULL, NULL);
    if (!got) free(value);
    if (got && got != REPLOG_NOT_FOUND) return false;
    if (replog_get_status(cli->client, READY_CALL_MS, &status, NULL)) return false;
    *leader = status.leader;
    return status.leader != 0;
}

/* Takes in nodes that are new, because --nodes was lower before. Sets *n_members, to 0 if no node
 * answers. Returns false after an error message if the cluster has more members than --nodes. */
static bool adjust_members(struct cli *cli, const struct dev *d, uint32_t *n_members) {
    struct status_reply reply;
    *n_members = 0;
    if (cli_ask_cluster(cli, &reply, NULL, NULL)) return true;
    const replog_cluster_status s = reply.cluster;
    *n_members = s.n_members;
    for (uint32_t i = 0; i < s.n_waiting && s.leader; i++) {
        replog_change change = {.change = REPLOG_MEMBER_ADD,
                                .id = s.waiting[i].id,
                                .incarnation = s.waiting[i].incarnation};
        (void)replog_change_member(cli->client, &change, READY_CALL_MS, NULL, NULL);
    }
    if (!s.cluster_id || s.n_members <= d->n_nodes) return true;
    cli_failedf(REPLOG_FAILED_PRECONDITION, "the cluster in %s has %u members; use --nodes %u",
                d->dir, s.n_members, s.n_members);
    return false;
}

/* Scripts wait for the first line, also with --json. If it cannot be written, the cluster keeps
 * running, and main reports the error at the end. */
static void print_ready(const struct cli *cli, const struct dev *d, uint64_t leader) {
    printf("ready leader=%" PRIu64 " endpoints=%s\nexport REPLOG_ENDPOINTS=%s\n", leader,
           d->endpoints, d->endpoints);
    (void)cli_flush();
    dev_tls_print(&d->tls, d->kafka_port);
    if (cli->json) cli_ignored("--json", "it is for stop, kill and start");
    unsigned running = 0;
    while (running + 1 < d->n_nodes && !d->nodes[running].pid) running++;
    fprintf(stderr, "replog dev: the status page is at http%s://%s/\n", d->tls.is_on ? "s" : "",
            d->nodes[running].http);
    if (d->kafka_port)
        fprintf(stderr, "replog dev: Kafka's clients connect to 127.0.0.1:%u\n",
                d->kafka_port + running);
    fprintf(stderr, "replog dev: the data are in %s; Ctrl-C stops the cluster\n", d->dir);
}

static int wait_ready(struct cli *cli, struct dev *d) {
    uint64_t leader = 0, less_since_ms = 0;
    while (!cli_interrupted()) {
        unsigned alive = reap(d, true);
        if (alive < d->n_nodes / 2 + 1) {
            return cli_failed(REPLOG_UNAVAILABLE, "too few nodes are left for a majority");
        }
        uint32_t n_members;
        if (!adjust_members(cli, d, &n_members)) return CLI_FAILED;
        /* A new node may still be starting, and begin to wait only later. */
        if (n_members >= alive && serves(cli, &leader)) {
            if (dev_tls_add_user(&d->tls, cli)) return CLI_FAILED;
            print_ready(cli, d, leader);
            return CLI_DONE;
        }
        /* A new cluster needs all members to start. */
        if (alive < d->n_nodes && !less_since_ms) less_since_ms = clock_mono_ms();
        if (less_since_ms && clock_mono_ms() > less_since_ms + LESS_WAIT_MS) {
            return cli_failed(REPLOG_UNAVAILABLE, "the nodes that are left do not serve");
        }
        thread_sleep_ms(POLL_MS);
    }
    return CLI_DONE;
}

/* ---- Stopping -------------------------------------------------------------------------------- */

/* Returns a pidfd of a member that was not started by this process, or -1. Unlike a process id, it
 * never refers to another process, and it becomes readable only when the process has closed its
 * files. /proc cannot be used for that: its entry changes earlier, while the data directory is
 * still locked. */
static int find_other(const struct node *node) {
    pid_t pid = started_by_hand(node);
    if (!pid) return -1;
    int fd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (fd < 0 && errno != ESRCH) {
        fprintf(stderr, "replog dev: process %d on %s was not started here and is left: %s\n",
                (int)pid, node->dir, strerror(errno));
    }
    if (fd < 0) return -1;
    if (is_node(pid, node->dir))
        return fd; /* checked again, because the process id may have been reused before
                      pidfd_open */
    close(fd);
    return -1;
}

static bool other_lives(const struct node *node) {
    struct pollfd end = {.fd = node->other, .events = POLLIN};
    return node->other >= 0 && poll(&end, 1, 0) != 1; /* after an error, it may still be running */
}

static void signal_node(const struct node *node, int number) {
    if (node->pid) kill(node->pid, number);
    if (node->other >= 0) syscall(SYS_pidfd_send_signal, node->other, number, NULL, 0);
}

static void signal_all(struct dev *d, int number) {
    for (unsigned i = 0; i < d->n_nodes; i++) signal_node(&d->nodes[i], number);
}

static bool all_gone(struct dev *d) {
    unsigned left = reap(d, false);
    for (unsigned i = 0; i < d->n_nodes; i++) left += other_lives(&d->nodes[i]);
    return left == 0;
}

static int stop_nodes(struct dev *d) {
    reap(d, false);
    for (unsigned i = 0; i < d->n_nodes; i++) d->nodes[i].other = find_other(&d->nodes[i]);
    signal_all(d, SIGTERM);
    for (uint64_t end = clock_mono_ms() + STOP_MS; clock_mono_ms() < end;) {
        if (all_gone(d)) return CLI_DONE;
        thread_sleep_ms(20);
    }
    cli_failedf(REPLOG_DEADLINE_EXCEEDED, "nodes that do not end within %d s are killed",
                STOP_MS / 1000);
    signal_all(d, SIGKILL);
    for (uint64_t end = clock_mono_ms() + STOP_MS; clock_mono_ms() < end && !all_gone(d);) {
        thread_sleep_ms(20);
    }
    return CLI_FAILED;
}

/* ---- Single members -------------------------------------------------------------------------- */

static replog_status stop_member(struct node *node, int signal_number, replog_error *err) {
    bool lives = true;
    node->other = find_other(node);
    signal_node(node, signal_number);
    for (uint64_t end = clock_mono_ms() + STOP_MS; lives && clock_mono_ms() < end;) {
        thread_sleep_ms(20);
        if (node->pid && waitpid(node->pid, NULL, WNOHANG) == node->pid) node->pid = 0;
        lives = node->pid || other_lives(node);
    }
    if (node->other >= 0) close(node->other);
    node->other = -1;
    if (!lives) return REPLOG_OK;
    return error_set(err, REPLOG_DEADLINE_EXCEEDED,
                     "node %s did not end within %d s: use 'replog dev kill'", node->id,
                     STOP_MS / 1000);
}

static bool is_running(struct dev *d, const struct node *node) {
    reap(d, true);
    return node->pid || started_by_hand(node);
}

static replog_status start_member(struct dev *d, struct node *node, replog_error *err) {
    replog_client *client = NULL;
    replog_cluster_status ignored;
    replog_status status = is_running(d, node) ? REPLOG_OK : start_node(d, node, err);
    struct cli one = *d->cli;
    one.endpoints = node->listen;
    if (!status) status = cli_open_client(&one, NULL, &client, err);
    uint64_t end = clock_mono_ms() + START_MS;
    while (!status && replog_get_status(client, START_CALL_MS, &ignored, NULL)) {
        if (!is_running(d, node) || cli_interrupted() || clock_mono_ms() >= end)
            status = error_set(err, REPLOG_UNAVAILABLE, "node %s did not start: see %s/replogd.log",
                               node->id, node->dir);
        thread_sleep_ms(POLL_MS);
    }
    replog_client_close(client);
    return status;
}

static replog_status handle_request(void *user, struct dev_request request, replog_error *err) {
    struct dev *d = user;
    if (request.action >= DEV_ACTIONS)
        return error_set(err, REPLOG_UNIMPLEMENTED, "unknown action %u", request.action);
    if (request.id < 1 || request.id > d->n_nodes)
        return error_set(err, REPLOG_NOT_FOUND, "node %u does not exist: use 1 to %u", request.id,
                         d->n_nodes);
    struct node *node = &d->nodes[request.id - 1];
    if (request.action == DEV_START) return start_member(d, node, err);
    return stop_member(node, request.action == DEV_KILL ? SIGKILL : SIGTERM, err);
}

/* Runs `replog dev ACTION ID`. */
static int send_request(const struct cli *cli, const char *dir, int n, char **args) {
    uint64_t id;
    replog_error err;
    int action = verb_find(args[0], "stop kill start"); /* in the order of enum dev_action */
    if (action < 0) return CLI_USAGE;
    if (n != 2) return cli_usage("dev", "expected no argument, 'stop ID', 'kill ID' or 'start ID'");
    if (!cli_number("ID", args[1], 1, MAX_NODES, &id)) return CLI_USAGE;
    if (dev_control_call(dir, (struct dev_request){(uint32_t)action, (uint32_t)id}, &err))
        return cli_failed(err.status, err.text);
    const char *state = action == DEV_START ? "running" : "stopped";
    if (cli->json)
        cli_print_object(JSON_NUMBER("id", id), JSON_TEXT("state", state));
    else
        printf("node %" PRIu64 " is %s\n", id, state);
    return CLI_DONE;
}

/* ---- The command ----------------------------------------------------------------------------- */

static int run(struct cli *cli, struct dev *d) {
    cli_find_replogd(d->replogd);
    describe(d);
    cli_catch_signals();
    signal(SIGPIPE, SIG_IGN); /* the reader of the "ready" line may have closed the pipe */
    if (!make_dirs(d) || !lock_dir(d) || !ports_free(d)) return CLI_FAILED;
    int listener;
    replog_error err;
    if (dev_control_listen(d->dir, &listener, &err)) return cli_failed(err.status, err.text);
    /* Credentials in the environment belong to another cluster. */
    *cli = (struct cli){.endpoints = d->endpoints, .json = cli->json};
    d->cli = cli;
    int status = dev_tls_prepare(&d->tls, d->dir, cli);
    if (!status) status = start_nodes(d);
    if (!status) status = cli_connect(cli, NULL);
    if (!status) (void)replog_init_cluster(cli->client, INIT_MS, NULL, NULL);
    if (!status) status = wait_ready(cli, d);
    replog_client_close(cli->client);
    cli->client = NULL;
    while (!status && !cli_interrupted()) {
        reap(d, true);
        dev_control_serve(listener, POLL_MS, handle_request, d);
    }
    dev_control_close(d->dir, listener);
    int stopped = stop_nodes(d);
    return status ? status : stopped;
}

/* Returns the default of --dir, or NULL if the user has no home directory. */
static const char *default_dir(uint64_t base_port) {
    static char dir[PATH_MAX];
    const char *state = getenv("XDG_STATE_HOME");
    bool has_state = state && state[0] == '/';
    const char *parent = has_state ? state : getenv("HOME");
    if (!parent || !*parent) return NULL;
    snprintf(dir, sizeof dir, "%s%s/replog/dev-%" PRIu64, parent, has_state ? "" : "/.local/state",
             base_port);
    return dir;
}

int cmd_dev(struct cli *cli, int argc, char **argv) {
    static const struct option own[] = {{"nodes", required_argument, NULL, 'n'},
                                        {"dir", required_argument, NULL, 'd'},
                                        {"base-port", required_argument, NULL, 'b'},
                                        {"kafka-port", required_argument, NULL, 'k'},
                                        {"tls", no_argument, NULL, 't'},
                                        {"user", required_argument, NULL, 'u'},
                                        {0}};
    static struct dev d;
    const char *dir = NULL;
    uint64_t nodes = 0, base_port = 7400, kafka_port = 0;
    for (int option; (option = cli_option(cli, argc, argv, own)) != -1;) {
        if (option == '?') return CLI_USAGE;
        if (option == 'd') dir = optarg;
        if (option == 'u') d.tls.user = optarg;
        d.tls.is_on |= option == 't' || option == 'u';
        if (option == 'n' && !cli_number("--nodes", optarg, 1, MAX_NODES, &nodes)) return CLI_USAGE;
        if (option == 'b' &&
            !cli_number("--base-port", optarg, 1, 65535 - HTTP_OFFSET - MAX_NODES, &base_port)) {
            return CLI_USAGE;
        }
        if (option == 'k' && !cli_number("--kafka-port", optarg, 1, 65536 - MAX_NODES, &kafka_port))
            return CLI_USAGE;
    }
    if (cli->help) return CLI_DONE;
    cli_offline(cli);
    if (!dir) dir = default_dir(base_port);
    if (!dir) return cli_usage("dev", "HOME is not set: use --dir DIR");
    if (!*dir) return cli_usage("dev", "--dir is empty");
    if (strlen(dir) > MAX_DIR_BYTES) {
        return cli_usage("dev", "--dir is longer than %d bytes", MAX_DIR_BYTES);
    }
    if (optind < argc && nodes)
        return cli_usage("dev", "unexpected argument '%s' with --nodes", argv[optind]);
    if (optind < argc) return send_request(cli, dir, argc - optind, argv + optind);
    if (d.tls.user && !password_is_for_name(d.tls.user)) return CLI_USAGE;
    if (d.tls.user && password_read(d.tls.user, &d.tls.password)) return CLI_FAILED;
    d.n_nodes = nodes ? (unsigned)nodes : DEFAULT_NODES;
    d.base_port = (unsigned)base_port;
    d.kafka_port = (unsigned)kafka_port;
    d.dir = dir;
    return run(cli, &d);
}
