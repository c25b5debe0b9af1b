#include "client/lib/jobs/process_name.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "record/control_record.h"

enum { HOST_BYTES = REPLOG_MAX_WORKER_BYTES - (sizeof ":4294967295:ffff" - 1) };

/* Uses no lock, because a child of fork() could inherit it while it is held. */
static uint16_t random_digits(void) {
    static _Atomic uint64_t drawn; /* the owner, and 16 random bits */
    uint64_t owner = (uint64_t)thread_generation() + 1, seen = drawn;
    if (seen >> 16 != owner)
        (void)atomic_compare_exchange_strong(&drawn, &seen, owner << 16 | (uint16_t)random_u64());
    return (uint16_t)drawn;
}

void process_name(char name[REPLOG_MAX_WORKER_BYTES + 1]) {
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host);
    host[HOST_BYTES] = '\0';
    for (char *at = host; *at; at++)
        if (*at == ':' || !name_is_valid((struct slice){(const uint8_t *)at, 1})) *at = '-';
    snprintf(name, REPLOG_MAX_WORKER_BYTES + 1, "%.*s:%u:%04x", HOST_BYTES, host,
             (unsigned)getpid(), (unsigned)random_digits());
}
