#include "client/lib/calls/inherited.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/error.h"

replog_status client_inherited_error(const replog_client *c, replog_error *err) {
    return error_set(err, REPLOG_FAILED_PRECONDITION,
                     "this client was opened by process %d before fork(): open a new client in "
                     "this process",
                     (int)c->pid);
}

bool client_keep_inherited(const replog_client *c, void *handle) {
    static struct kept {
        struct kept *next;
        void *handle;
    } * _Atomic all;
    if (!client_is_inherited(c)) return false;
    struct kept *kept = malloc(sizeof *kept);
    if (kept) {
        kept->handle = handle;
        kept->next = atomic_exchange(&all, kept);
    }
    return true;
}
