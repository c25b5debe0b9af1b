/* users_and_acls.h: the users and ACLs as one member knows them, and what they permit on both
 * ports. A request is permitted if the access file or an ACL permits it, and no ACL denies it.
 * The functions are thread-safe, except for those that use `proof`. */
#ifndef SERVER_RULES_USERS_AND_ACLS_H
#define SERVER_RULES_USERS_AND_ACLS_H

#include "access/credential.h"
#include "access/caller_acls.h"
#include "server/rules/method.h"

struct users_and_acls {
    struct rights *rights;
    bool is_loaded;     /* a read index has confirmed `rights` at least once */
    bool is_doubtful;   /* no recent read index has, so they permit nothing */
    bool is_unfilled;   /* `rights` may lack any DENY, so no grant permits anything either */
    bool needs_trust;   /* this member has TLS, so unconfirmed entries permit nothing */
    uint64_t secret[2]; /* of this process, for the proofs of passwords */
};
#define ACLS_DOUBT                                                                                 \
    "this member cannot confirm the users and ACLs with a majority: retry, or ask another member"

/* The credential with which a user has logged in. */
struct login_ticket {
    char user[USER_MAX_NAME_BYTES + 1]; /* empty: there was no login */
    enum mechanism mechanism;
    uint64_t since_seq;
};
/* Returns a credential that counts, or NULL. Accepts any name. */
struct right *users_find(const struct users_and_acls *s, struct slice user,
                         enum mechanism mechanism);
struct login_ticket users_ticket(const struct right *credential);
/* Returns false if the credential of a ticket was deleted, also if it exists again. */
bool users_honour(const struct users_and_acls *s, const struct login_ticket *ticket);
/* Notes that a password matches a credential. */
void users_remember(const struct users_and_acls *s, struct right *credential,
                    struct slice password);
/* Returns the present credential of the user for which that password was noted, or NULL. */
struct right *users_recognize(const struct users_and_acls *s, struct slice user,
                              struct slice password);
/* Splits "Bearer USER:PASSWORD". Returns false for any other header. */
bool users_split_header(const char *authorization, struct slice *user, struct slice *password);

/* Returns the name by which ACLs cover a log: that of its topic, or else its own. It is empty for
 * the log of Kafka's groups. */
struct slice acls_topic_of(struct slice log);
/* Returns the operations that a method needs for a log. As in Kafka, a further partition of a topic
 * also needs ALTER. */
unsigned acls_needed(const struct method *method, struct slice log);

struct caller_rights {
    enum role role;
    const char *grants; /* see grants.h */
    const struct caller_acls *acls;
};
struct verdict {
    bool is_permitted;
    struct acl acl; /* that decides; its permission is 0 if none does */
};
/* Deleting a topic itself. Like CREATE, it may be permitted for the whole cluster, as in Kafka. */
#define ACL_DELETE_TOPIC ACL_OPERATIONS
/* The same at replog's own port, where a DENY for the topic prevails over the cluster's ALLOW. */
#define ACL_DELETE_LOG ((enum acl_operation)(ACL_OPERATIONS + 1))
/* Decides about an operation, for both ports and `replog acl check`. A DENY prevails below the role
 * admin. The name of a topic may be that of any log, and is empty for the default log. */
struct verdict rights_judge(struct caller_rights caller, enum acl_resource resource,
                            struct slice name, enum acl_operation operation);
/* Returns the lowest role or grant that permits an operation. */
enum role acls_role_for(enum acl_resource resource, enum acl_operation operation);

enum { ACLS_REFUSAL_BYTES = 480 };
/* Writes which DENY refuses a caller. */
void acls_describe_denial(const char *caller, const struct acl *denial,
                          char text[ACLS_REFUSAL_BYTES]);
/* Writes which ACL a caller lacks. */
void acls_describe_lack(const char *caller, enum acl_resource resource, struct slice name,
                        unsigned operations, char text[ACLS_REFUSAL_BYTES]);

#endif
