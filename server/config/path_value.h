/* path_value.h: the path that an entry of the settings names. Version 0.3 took quotes and text
 * after '#' as a part of the path, and a member must keep finding the files that it has used. */
#ifndef SERVER_CONFIG_PATH_VALUE_H
#define SERVER_CONFIG_PATH_VALUE_H

#include "server/config/ini_file.h"

/* Returns entry->literal if that path exists, or if it has a number after '#', as in "disk #2".
 * Otherwise returns entry->value, or NULL if that begins with a quote that is not closed. */
const char *path_value(const struct ini_entry *entry);

#endif
