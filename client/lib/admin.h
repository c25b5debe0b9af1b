/* admin.h: consumers together with their policies, for settings.c and the command line. */
#ifndef CLIENT_LIB_ADMIN_H
#define CLIENT_LIB_ADMIN_H

#include "record/job_policy.h"
#include "replog/client.h"
#include "wire/consumer.h"

struct whole_consumer {
    replog_consumer info;
    struct job_policy policy;
    struct listed_jobs listed; /* only from a list */
};

/* Does the same as replog_create_consumer, and overwrites *c with the result. */
replog_status client_create_consumer(replog_client *client, struct whole_consumer *c,
                                     uint32_t timeout_ms, replog_error *err);
/* Changes the settings in policy.changed, and overwrites *c with the result. */
replog_status client_set_consumer(replog_client *client, struct whole_consumer *c,
                                  uint32_t timeout_ms, replog_error *err);
/* Does the same as replog_list_consumers. */
replog_status client_list_consumers(replog_client *client, uint32_t timeout_ms,
                                    struct whole_consumer **consumers, size_t *n,
                                    replog_error *err);

#endif
