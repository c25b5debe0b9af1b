/* checks.h: the checks of everything but the records. `plan` and `finish` share them, so that no
 * refusal comes first during the downtime. A refusal counts in im->n_problems, and is no error. */
#ifndef CLIENT_KAFKA_IMPORT_CHECKS_H
#define CLIENT_KAFKA_IMPORT_CHECKS_H

#include "client/kafka_import/acls.h"
#include "client/kafka_import/quotas.h"

/* Begins as zeros. */
struct checks {
    struct sight sight;
    size_t n_groups; /* that have positions */
    struct chosen_acls acls;
    struct chosen_quotas quotas;
};
/* Runs the checks for that moment, and renews the positions of the topics. Changes nothing. */
replog_status checks_run(struct import *im, enum moment moment, struct checks *c,
                         replog_error *err);
void checks_free(struct checks *c);

#endif
