/* acls.h: chooses and copies the ACLs that belong to the imported topics. These are the ACLs that
 * apply to such a topic, and the ACLs of the same principals for groups, transactional ids and the
 * cluster. Each DENY that limits one of these belongs to them. An ACL that applies to something or
 * somebody else needs ACLS_ALL, and so does an ALLOW that such a DENY limits. */
#ifndef CLIENT_KAFKA_IMPORT_ACLS_H
#define CLIENT_KAFKA_IMPORT_ACLS_H

#include "client/kafka_import/import.h"

/* Begins as zeros. */
struct chosen_acls {
    struct kafka_acl_creation *items; /* point into `event` */
    size_t n;
    rd_kafka_event_t *event;
};
/* Chooses those that replog lacks. Reports the others, and the users that need a password. Needs
 * the positions of the topics. Both functions fail with im->k.err. */
replog_status acls_choose(struct import *im, struct chosen_acls *chosen, bool lists_all);
replog_status acls_create(struct import *im, const struct chosen_acls *chosen);
void acls_free(struct chosen_acls *chosen);

#endif
