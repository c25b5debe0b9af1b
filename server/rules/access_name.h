/* access_name.h: names of certificates as people write them into the access file. Thread-safe. */
#ifndef SERVER_RULES_ACCESS_NAME_H
#define SERVER_RULES_ACCESS_NAME_H

#include <stdbool.h>

#include "rpc/rpc.h"

/* Writes the form that similar names share. It has no quotes, no spaces around it, no invisible
 * characters, no "CN=", and no capital letters of ASCII and Latin-1. Of the name of a file, such as
 * certs/laptop.crt, only the stem remains; then the function returns true. */
bool access_name_plain(const char name[RPC_NAME_BYTES], char plain[RPC_NAME_BYTES]);

#endif
