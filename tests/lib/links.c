/* links.c: makes hosts, each a network namespace, and joins them by links with a delay and a rate.
 * Packets pass through TUN devices, so TCP behaves as on a real network. None can leave the hosts.
 *
 * `links N` prints the file of each namespace. Host i has the address 10.77.0.i. Each line of
 * stdin, `FROM TO WHAT VALUE`, changes a direction, and is answered with the bytes that it has
 * carried.
 *   delay  microseconds
 *   mbit   the rate in Mbit/s; 0: no limit
 *   mtu    larger packets vanish; 0: none do
 *   reset  for so many milliseconds, TCP packets reset their connection */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { MAX_HOSTS = 7, MTU = 9000, QUEUE_US = 40000, IDLE_US = 100000, BURST = 32 };
enum { NOT_PERMITTED = 77 }; /* exit status: this machine grants no namespaces or no TUN devices */
static const uint32_t network = 0x0a4d0000;

struct packet {
    struct packet *next;
    long due_us;
    size_t size_bytes;
    unsigned char data[];
};
static struct link {
    long delay_us, mbit, mtu, reset_until_us, free_at_us;
    size_t carried_bytes;
    struct packet *first, *last;
} links[MAX_HOSTS + 1][MAX_HOSTS + 1];
static struct pollfd files[MAX_HOSTS + 1]; /* stdin, and the device of each host */
static long n_hosts;

static void require(int is_true, const char *what) {
    if (is_true) return;
    perror(what);
    exit(1);
}

static long now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static void set_address(int control, unsigned long request, uint32_t address) {
    struct ifreq device = {.ifr_name = "link0"};
    struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(address)};
    memcpy(&device.ifr_addr, &in, sizeof in);
    require(!ioctl(control, request, &device), "address");
}

static void make_host(unsigned id) {
    if (unshare(CLONE_NEWNET) || access("/dev/net/tun", R_OK | W_OK)) exit(NOT_PERMITTED);
    int name = open("/proc/self/ns/net", O_RDONLY), control = socket(AF_INET, SOCK_DGRAM, 0);
    files[id] = (struct pollfd){.fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK), .events = POLLIN};
    struct ifreq tun = {.ifr_name = "link0", .ifr_flags = IFF_TUN | IFF_NO_PI};
    require(name >= 0 && !ioctl(files[id].fd, TUNSETIFF, &tun), "/dev/net/tun");
    set_address(control, SIOCSIFADDR, network + id);
    set_address(control, SIOCSIFNETMASK, 0xffffff00);
    require(
        !ioctl(control, SIOCSIFMTU, &(struct ifreq){.ifr_name = "link0", .ifr_mtu = MTU}) &&
            !ioctl(control, SIOCSIFTXQLEN,
                   &(struct ifreq){.ifr_name = "link0", .ifr_qlen = 10000}) &&
            !ioctl(control, SIOCSIFFLAGS,
                   &(struct ifreq){.ifr_name = "link0", .ifr_flags = IFF_UP}) &&
            !ioctl(control, SIOCSIFFLAGS, &(struct ifreq){.ifr_name = "lo", .ifr_flags = IFF_UP}),
        "device");
    close(control);
    printf("/proc/%d/fd/%d\n", getpid(), name);
}

static void obey(char *line) {
    long from = strtol(line, &line, 10), to = strtol(line, &line, 10);
    const char *what = strtok(line, " "), *text = strtok(NULL, " ");
    require(from >= 1 && from <= n_hosts && to >= 1 && to <= n_hosts && text, "command");
    long value = strtol(text, NULL, 10);
    struct link *l = &links[from][to];
    if (!strcmp(what, "delay")) l->delay_us = value;
    if (!strcmp(what, "mbit")) l->mbit = value;
    if (!strcmp(what, "mtu")) l->mtu = value;
    if (!strcmp(what, "reset")) l->reset_until_us = now_us() + 1000 * value;
    printf("%zu\n", l->carried_bytes);
}

/* Sets the flag RST, and corrects the checksum. */
static void make_reset(unsigned char *tcp) {
    enum { RST = 4 };
    if (tcp[13] & RST) return;
    tcp[13] |= RST;
    unsigned sum = (~((unsigned)tcp[16] << 8 | tcp[17]) & 0xffff) + RST;
    sum = ~(sum + (sum >> 16));
    tcp[16] = (unsigned char)(sum >> 8);
    tcp[17] = (unsigned char)sum;
}

/* The queue holds QUEUE_US of data, but at least three of the largest packets. */
static int fits(const struct link *l, long size_bytes, long now) {
    long limit_bytes = l->mbit * QUEUE_US / 8, queued_bytes = (l->free_at_us - now) * l->mbit / 8;
    return queued_bytes + size_bytes <= (limit_bytes > 3L * MTU ? limit_bytes : 3L * MTU);
}

static void take(long from, unsigned char *ip, size_t size_bytes) {
    if (size_bytes < 40 || ip[0] != 0x45 || ip[19] < 1 || ip[19] > n_hosts) return;
    struct link *l = &links[from][ip[19]];
    long now = now_us();
    if ((l->mtu && (long)size_bytes > l->mtu) || !fits(l, (long)size_bytes, now)) return;
    if (now < l->reset_until_us && ip[9] == IPPROTO_TCP) make_reset(ip + 20);
    if (l->free_at_us < now) l->free_at_us = now;
    if (l->mbit) l->free_at_us += (long)size_bytes * 8 / l->mbit;
    struct packet *p = malloc(sizeof *p + size_bytes);
    require(p != NULL, "memory");
    *p = (struct packet){.due_us = l->free_at_us + l->delay_us, .size_bytes = size_bytes};
    memcpy(p->data, ip, size_bytes);
    *(l->first ? &l->last->next : &l->first) = p;
    l->last = p;
    l->carried_bytes += size_bytes;
}

/* Delivers the packets that are due. Returns the delay of the next one, in microseconds. */
static long deliver(void) {
    long now = now_us(), wait_us = IDLE_US;
    for (long from = 1; from <= n_hosts; from++) {
        for (long to = 1; to <= n_hosts; to++) {
            struct link *l = &links[from][to];
            while (l->first && l->first->due_us <= now) {
                struct packet *p = l->first;
                require(write(files[to].fd, p->data, p->size_bytes) > 0, "write");
                l->first = p->next;
                free(p);
            }
            if (l->first && l->first->due_us - now < wait_us) wait_us = l->first->due_us - now;
        }
    }
    return wait_us;
}

int main(int argc, char **argv) {
    static unsigned char packet[MTU];
    char line[128];
    n_hosts = argc == 2 ? strtol(argv[1], NULL, 10) : 0;
    require(n_hosts >= 1 && n_hosts <= MAX_HOSTS, "usage: links 1..7");
    (void)setvbuf(stdin, NULL, _IONBF, 0);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    for (unsigned id = 1; id <= n_hosts; id++) make_host(id);
    /* Otherwise the load of the machine would add to the delays. */
    prctl(PR_SET_TIMERSLACK, 1);
    sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
    files[0] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    for (;;) {
        ppoll(files, (nfds_t)n_hosts + 1, &(struct timespec){.tv_nsec = deliver() * 1000}, NULL);
        if (files[0].revents && !fgets(line, sizeof line, stdin)) return 0;
        if (files[0].revents) obey(line);
        for (long id = 1; id <= n_hosts; id++) {
            for (int i = 0; files[id].revents && i < BURST; i++) {
                ssize_t n = read(files[id].fd, packet, sizeof packet);
                if (n <= 0) break;
                take(id, packet, (size_t)n);
            }
        }
    }
}
