/* admission.h: decides which connections a server keeps, and which calls they may begin.
 *
 * A connection is new until its first call begins. From then on it belongs to a group with a limit:
 * ordinary clients, or members and administrators (privileged). If the new ones or a group are
 * full, the connection that has waited longest without a call makes room. A connection with an open
 * call is never closed for another one, and an ordinary client never takes the place of a
 * privileged one. Calls that anybody may make, such as health checks, do not count: otherwise,
 * clients without credentials could take all places.
 *
 * Not thread-safe: server.c holds its lock. */
#ifndef RPC_ADMISSION_H
#define RPC_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

enum {
    /* The limit of new connections is a sixteenth of that for clients, within these bounds. */
    ADMISSION_FEWEST_NEW = 256,
    ADMISSION_MOST_NEW = 1024,
    /* They also get this many free places of clients, except for the last ADMISSION_FEWEST_NEW.
     * When thousands connect at once, the server may need seconds to read their first calls. */
    ADMISSION_MOST_LENT = 3072,
    ADMISSION_MAX_PRIVILEGED = 256,
    ADMISSION_NEW_MS = 250, /* each new connection has this time for its first call */
    ADMISSION_BATCH_MS = 20 /* a pause is this much longer, so that it serves for several ones */
};

enum admission_kind {
    ADMISSION_CLIENT,
    ADMISSION_PRIVILEGED,
    ADMISSION_READER,
    ADMISSION_VISITOR /* has a privileged place, until it makes a call of a client or reader */
};

enum admission_state {
    ADMISSION_NONE, /* not added, removed, or replaced by another one */
    ADMISSION_NEW,
    ADMISSION_IDLE,
    ADMISSION_BUSY /* has an open call */
};

/* The part of a connection that belongs to this module. Initially all zero. */
struct admission_entry {
    enum admission_state state;
    bool is_privileged, is_visitor;
    uint64_t added_ms;
    struct admission_entry *prev, *next;
};

struct admission_list {
    struct admission_entry *first, *last; /* `first` has waited longest */
    uint32_t n;
};

struct admission_group {
    struct admission_list idle;
    uint32_t n_busy, limit;
};

struct admission {
    struct admission_list fresh;       /* new connections */
    struct admission_group members[2]; /* indexed by is_privileged */
    /* Each connection adds a millisecond to this time, which its first call takes back. So about
     * 1000 a second are accepted that make no call, which limits the processor time that hostile
     * clients can use up. */
    uint64_t paid_until_ms;
};

/* Returns the limit of new connections. */
uint32_t admission_max_new(const struct admission *a);
/* Returns the number of clients with open calls at which a call of that kind finds no place. */
uint32_t admission_max_busy(const struct admission *a, enum admission_kind kind);
/* Adds a new connection. Returns the one that the caller must close for it, or NULL. */
struct admission_entry *admission_add(struct admission *a, struct admission_entry *entry,
                                      uint64_t now_ms);
/* Returns the time for which the server should accept no more connections, in ms. */
uint32_t admission_pause_ms(const struct admission *a, uint64_t now_ms);
/* Begins a call. After a privileged one, the connection remains privileged; if there are too many
 * of these, it counts as an ordinary one. *replaced is the connection that the caller must close,
 * or NULL. Returns false if the connection was replaced itself (its state is ADMISSION_NONE), or if
 * admission_max_busy others have open calls. */
bool admission_begin(struct admission *a, struct admission_entry *entry, enum admission_kind kind,
                     struct admission_entry **replaced);
/* Reports that the last open call has ended. */
void admission_end(struct admission *a, struct admission_entry *entry);
/* Returns an idle ordinary connection that the caller must close because the limit is lower than
 * before, or NULL. */
struct admission_entry *admission_take_excess(struct admission *a);
/* Returns the number of connections; of privileged ones only. */
uint32_t admission_count(const struct admission *a);
uint32_t admission_privileged(const struct admission *a);
/* Removes a connection that has ended. */
void admission_remove(struct admission *a, struct admission_entry *entry);

#endif
