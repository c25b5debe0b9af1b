/* transaction.h: open transactions in the descriptions of topics and groups. */
#ifndef CLIENT_CLI_TOPICS_TRANSACTION_H
#define CLIENT_CLI_TOPICS_TRANSACTION_H

#include "client/cli/topics/group_view.h"
#include "client/cli/topics/rows.h"

/* Prints the details `held`, if open transactions hold back any partitions of a measured view. */
replog_status transaction_print_held(struct rows *r, struct kafka_caller *k,
                                     const struct group_view *v);
#define TRANSACTION_HELD_HELP                                                                      \
    "  held[].topic            only if an open transaction holds readers back: its topic\n"        \
    "  held[].partition        its partition. 'replog transaction list' names the producer\n"      \
    "  held[].offset           the offset at which readers wait\n"

#endif
