/* quotas.h: chooses and copies the quotas for the bytes of users and client ids. These belong to
 * the whole cluster, so the selection of topics does not matter. */
#ifndef CLIENT_KAFKA_IMPORT_QUOTAS_H
#define CLIENT_KAFKA_IMPORT_QUOTAS_H

#include "client/kafka_import/import.h"

/* Begins as zeros. */
struct chosen_quotas {
    struct kafka_quota_entry *items;
    size_t n;
    struct kafka_arena arena;    /* has the items */
    struct broker_answer answer; /* has their texts */
};
/* Chooses the rates that replog lacks, unless --without names them. Refuses those that it cannot
 * take, or has with another value. Also refuses a source that does not show its quotas. */
replog_status quotas_choose(struct import *im, struct chosen_quotas *chosen, replog_error *err);
/* Sets the rates. Call it after the last record: they also bind an import without credentials. */
replog_status quotas_create(struct import *im, const struct chosen_quotas *chosen,
                            replog_error *err);
void quotas_free(struct chosen_quotas *chosen);

#endif
