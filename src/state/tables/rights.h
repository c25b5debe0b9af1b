/* rights.h: the users, ACLs, quotas and settings of groups, as sorted entries. src/access knows
 * their contents.
 *
 * A table never changes: each LOG_ACCESS record makes a new one, which shares the other entries. So
 * any thread may use a table to which it has a reference. NULL is the table before the first
 * record. */
#ifndef STATE_TABLES_RIGHTS_H
#define STATE_TABLES_RIGHTS_H

#include "record/log_record.h"

enum {
    RIGHTS_MAX_USERS = 16384,
    RIGHTS_MAX_ACLS = 65536,
    RIGHTS_MAX_QUOTAS = 65536,
    RIGHTS_MAX_SETTINGS = 65536,
    RIGHT_PROOF_BYTES = 32
};
/* The first byte of a key. The keys of one user differ only in their last byte. */
enum right_kind {
    RIGHT_ACL = 'a',
    RIGHT_GROUP_SETTING = 'g',
    RIGHT_QUOTA = 'q',
    RIGHT_CREDENTIAL = 'u'
};

struct right {
    _Atomic uint32_t refs;
    bool is_anonymous;  /* its last change had LOG_ANONYMOUS */
    uint64_t seq;       /* of that change */
    uint64_t since_seq; /* from which the key has existed without interruption */
    struct slice key, value;
    /* Not replicated: a hash of the last password that has matched this credential here. Only
     * server/call uses it, under its own lock. */
    uint8_t proof[RIGHT_PROOF_BYTES];
    uint8_t bytes[];
};

struct rights {
    _Atomic uint32_t refs;
    uint64_t seq;           /* of the last record */
    uint64_t confirmed_seq; /* an administrator has confirmed the anonymous changes up to here */
    size_t n, n_users, n_acls, n_quotas, n_settings, n_unconfirmed;
    size_t n_names; /* also users that have only a mark. All versions must apply one limit to it */
    struct right *items[];
};

/* Returns an empty table with room for n entries, or NULL. Its creator adds the entries in the
 * order of their keys, after it has set the two seqs. */
struct rights *rights_new(size_t n);
/* Adds a copy of an entry to such a table. Returns false if out of memory. */
bool rights_add(struct rights *t, const struct right *entry);
/* Both accept NULL. */
struct rights *rights_ref(struct rights *t);
void rights_unref(struct rights *t);

/* Returns the table after the record at `seq`, whatever its size is; NULL if out of memory. */
struct rights *rights_apply(const struct rights *t, uint64_t seq, const struct log_record *record);

static inline size_t rights_count(const struct rights *t) {
    return t ? t->n : 0;
}
/* Returns true if there are users or ACLs. */
static inline bool rights_decide_access(const struct rights *t) {
    return t && t->n > t->n_quotas + t->n_settings;
}
static inline bool right_is_quota(const struct right *entry) {
    return entry->key.data[0] == RIGHT_QUOTA;
}
/* Returns true for the entry that marks a user of 'replog acl apply'. It is no password. */
static inline bool right_is_mark(const struct right *entry) {
    return entry->key.data[0] == RIGHT_CREDENTIAL &&
           entry->key.data[entry->key.size_bytes - 1] == 0;
}
/* Returns true for an entry that does not count on a member with TLS. A quota permits nothing, and
 * so always counts. Of the settings of a group, only the copies of dead letters wait. */
static inline bool right_is_unconfirmed(const struct rights *t, const struct right *entry) {
    return entry->is_anonymous && entry->seq > t->confirmed_seq && !right_is_quota(entry);
}
/* Returns the entry with this key, or NULL. */
struct right *rights_find(const struct rights *t, struct slice key);

/* The entries from `first` up to `end`, whose keys share their first skip_bytes. */
struct right_range {
    size_t first, end, skip_bytes;
};
static inline struct right_range rights_all(const struct rights *t) {
    return (struct right_range){0, rights_count(t), 0};
}
/* Returns the part of a range whose keys continue with `more`. An empty part is at the place where
 * such keys would be. */
struct right_range rights_narrow(const struct rights *t, struct right_range range,
                                 struct slice more);

#endif
