/* changes.h: reads and changes the users and ACLs for a request, at any member. */
#ifndef SERVER_KAFKA_ACCESS_CHANGES_H
#define SERVER_KAFKA_ACCESS_CHANGES_H

#include "access/credential.h"
#include "access/acl.h"
#include "replica/peer/log_change.h"
#include "server/kafka/connections/state.h"

#define ACLS_UNUSED                                                                                \
    "no port of this member would enforce an ACL: set up TLS, or the setting plaintext_logins"

/* The `state` of such a request. */
struct access_work {
    struct log_changing changing; /* must be the first field */
    struct request *r;
    struct rights *rights; /* as of the request's last read index */
    size_t at;             /* for the handler, like the next field */
    void *user;
    struct buffer changes; /* in any order */
    uint64_t confirmed_seq;
    /* The outcome of access_work_commit. After TIMED_OUT, the changes may still take effect. */
    enum kafka_error error;
    struct slice message;

    step_fn *next;
    struct slice rest; /* of the sorted changes */
    uint64_t retry_ms;
};

/* Continues with `next` when the request has its state, with current rights. */
enum step access_work_begin(struct request *r, step_fn *next);
/* Frees that state early, so that the request can go on with another one. */
void access_work_end(struct request *r);
/* Returns true if an entry counts on this member. */
bool access_work_counts(const struct access_work *w, const struct right *entry);
/* Warns a caller of Admin.Kafka of the entries that do not. */
void access_work_warn(const struct access_work *w);
/* Returns CLUSTER_AUTHORIZATION_FAILED, with its reason, if the client may change nothing. */
enum kafka_error access_work_permit(struct request *r, struct slice *message);
/* Adds a change, and logs it with that text. Frees the three buffers; an empty value deletes. */
void access_work_add(struct access_work *w, struct buffer *key, struct buffer *value,
                     struct buffer *text);
/* Adds the change of an ACL. The origin 0 deletes it. */
void access_work_add_acl(struct access_work *w, const struct acl *acl, enum acl_origin origin);
/* Returns the origin of a stored ACL; 0 if there is none. */
enum acl_origin access_work_origin(const struct access_work *w, const struct acl *acl);
/* Adds the deletion of an entry, unless that is NULL. */
void access_work_delete(struct access_work *w, const struct right *entry);
/* Returns the entry of a user, also an unconfirmed one, or NULL. Accepts any name. */
const struct right *access_work_find(const struct access_work *w, struct slice user,
                                     int64_t mechanism);
/* Appends a text that names an entry, without its secrets. */
void access_describe_entry(const struct right *entry, struct buffer *text);
/* Returns the error, with its reason, for an ACL that cannot be added. */
enum kafka_error access_check_new_acl(struct request *r, const struct acl *acl,
                                      struct slice *message);
/* Replicates the changes, and continues with `next`. This member then uses them. */
enum step access_work_commit(struct access_work *w, step_fn *next);

#endif
