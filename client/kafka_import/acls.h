/* acls.h: chooses and copies the ACLs that belong to the imported topics. These are the ACLs that
 * apply to such a topic, and the ACLs of the same principals for groups, transactional ids and the
 * cluster. Each DENY that limits one of these, or a group with a position, belongs to them.
 *
 * An ALLOW that applies to something or somebody else needs ACLS_ALL, and is otherwise withheld. A
 * DENY is never just withheld: replog may have an ALLOW or a grant of its own that it limits. */
#ifndef CLIENT_KAFKA_IMPORT_ACLS_H
#define CLIENT_KAFKA_IMPORT_ACLS_H

#include "client/kafka_import/sight.h"

/* Begins as zeros. The texts point into the sight. */
struct chosen_acls {
    struct kafka_acl_creation *items; /* the DENYs come first */
    size_t n, n_denies;
    struct slice *new_users; /* the principals that replog does not know */
    size_t n_new_users;
};
/* Chooses those that replog lacks. Reports the others, and for AT_PLAN the new users. Refuses
 * each DENY that it does not choose. Needs the positions of the topics, except for AT_RUN. That
 * chooses only the DENYs for topics, and also refuses the topics of a refused one. */
replog_status acls_choose(struct import *im, const struct sight *sight, enum moment moment,
                          struct chosen_acls *chosen, replog_error *err);
/* Precedes the first record, which replog's own clients can read at once: creates the DENYs. Also
 * saves and reports the new users, so that they still count as Kafka's once they have a
 * password. */
replog_status acls_prepare(struct import *im, const struct chosen_acls *chosen, replog_error *err);
/* Creates all chosen ACLs. */
replog_status acls_create(struct import *im, const struct chosen_acls *chosen, replog_error *err);
void acls_free(struct chosen_acls *chosen);

#endif
