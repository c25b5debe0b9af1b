/* addresses.h: the rules for the addresses among replogd's options. */
#ifndef SERVER_CONFIG_ADDRESSES_H
#define SERVER_CONFIG_ADDRESSES_H

#include "server/config/options.h"

/* Checks all addresses, and fills kafka_bound and kafka_advertised. Fails with INVALID_ARGUMENT. */
replog_status addresses_complete(struct options *o, replog_error *err);

#endif
