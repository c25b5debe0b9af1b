/* directory.h: an object store in a directory, which may be on a shared file system. */
#ifndef SERVER_OBJECTS_DIRECTORY_H
#define SERVER_OBJECTS_DIRECTORY_H

#include "archive/objects.h"

/* Borrows `path`. The directory is never created: it may be a mount that is missing. */
replog_status directory_open(const char *path, struct objects **objects, replog_error *err);

#endif
