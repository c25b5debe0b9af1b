/* sight.h: shows that Kafka hides nothing that the import was asked for. Kafka omits the topics and
 * groups that a user may not describe, without an error. Only a request by name fails. */
#ifndef CLIENT_KAFKA_IMPORT_SIGHT_H
#define CLIENT_KAFKA_IMPORT_SIGHT_H

#include "access/acl.h"
#include "client/kafka_import/import.h"

/* The request for all ACLs, and an item of its reply. */
#define ALL_ACLS                                                                                   \
    ((struct kafka_describe_acls_request){ACL_ANY, .pattern_type_filter = ACL_ANY,                 \
                                          .operation = ACL_ANY, .permission_type = ACL_ANY})
#define ACL_OF_DESCRIPTION(r, d)                                                                   \
    ((struct acl){(r)->resource_type, (r)->resource_name, (r)->pattern_type, (d)->principal,       \
                  (d)->host, (d)->operation, (d)->permission_type})

/* Begins as zeros. */
struct sight {
    /* Kafka's user has DESCRIBE on the cluster. Otherwise Kafka hides all ACLs, and groups. */
    bool sees_cluster;
    struct acl *acls; /* all of Kafka, which replog may consider invalid */
    size_t n_acls;
    struct broker_answer answer; /* has their texts */
};
/* Fills the sight, and refuses a user without DESCRIBE on the cluster. */
replog_status sight_fetch(struct import *im, struct sight *sight, replog_error *err);
void sight_free(struct sight *sight);

/* Refuses each part of --topics that matches no topic, and each name or prefix under which Kafka
 * may hide a selected topic. */
replog_status sight_check_topics(struct import *im, const struct sight *sight, replog_error *err);
/* Names the topics that --without leaves out, and on request all others that are not selected. */
void sight_list_omitted(struct import *im, bool lists_unmatched);

#endif
