/* A library for LD_PRELOAD that hides IPv6, like the kernel's option ipv6.disable=1. A program that
 * listens on 0.0.0.0 gets 127.0.0.1, so that it stays within the machine. */
#define _GNU_SOURCE
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int socket(int family, int type, int protocol) {
    if (family != AF_INET6) return (int)syscall(SYS_socket, family, type, protocol);
    errno = EAFNOSUPPORT;
    return -1;
}

int bind(int fd, __CONST_SOCKADDR_ARG given, socklen_t size_bytes) {
    struct sockaddr_in in;
    if (given.__sockaddr__->sa_family != AF_INET)
        return (int)syscall(SYS_bind, fd, given.__sockaddr__, size_bytes);
    memcpy(&in, given.__sockaddr__, sizeof in);
    if (in.sin_addr.s_addr == htonl(INADDR_ANY)) in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return (int)syscall(SYS_bind, fd, &in, sizeof in);
}
