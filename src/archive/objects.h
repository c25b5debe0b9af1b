/* objects.h: the interface to an object store. server/objects has a directory and S3, and the
 * simulator has its own.
 *
 * Names consist of lower-case letters, digits and '-', and '/' separates their folders. No object
 * is empty. All functions are thread-safe, and may wait for many seconds. They fail with
 * UNAVAILABLE, unless their comment names another status. A `put` or `remove` that has failed may
 * still take effect, also later. */
#ifndef ARCHIVE_OBJECTS_H
#define ARCHIVE_OBJECTS_H

#include <stdatomic.h>

#include "base/bytes.h"
#include "replog/status.h"

/* A directory has larger pages. The folder "." is the top level: its list has the names of the
 * folders, or those of all objects in them. */
enum { OBJECTS_PAGE = 1000 /* names */, OBJECTS_MAX_BYTES = 32 << 20 };

enum put_hold { PUT_HELD, PUT_RELEASED, PUT_CANCELLED };

struct objects;

struct objects_ops {
    /* Creates or replaces an object, atomically. It is durable on return. */
    replog_status (*put)(struct objects *o, const char *name, struct slice content,
                         replog_error *err);
    /* Replaces *out with up to size_bytes from `offset` on; fewer only at the end of the object.
     * NOT_FOUND: the store works, but has no such object. UNAVAILABLE has CAUSE_OBJECT_REFUSED if
     * repeating the call will not help. */
    replog_status (*get)(struct objects *o, const char *name, uint64_t offset, size_t size_bytes,
                         struct buffer *out, replog_error *err);
    /* Replaces *names with up to OBJECTS_PAGE names of a folder that follow `after`, in the order
     * of their bytes. They lack the folder, like `after`, and each ends with a NUL. Sets *has_more
     * if there may be further ones; *names is not empty then. A missing folder is empty. Fails if
     * the store breaks that order. The folder "." is the top level. A folder within the listed one
     * appears by its name, or by the paths of its objects. */
    replog_status (*list)(struct objects *o, const char *folder, const char *after,
                          struct buffer *names, bool *has_more, replog_error *err);
    /* Deletes an object. Succeeds if there is none. */
    replog_status (*remove)(struct objects *o, const char *name, replog_error *err);
    void (*close)(struct objects *o);
    /* Does the same as `put`, but the object cannot appear before another thread has set *hold to
     * PUT_RELEASED. The content is sent meanwhile. May fail instead of waiting. May be NULL. */
    replog_status (*put_held)(struct objects *o, const char *name, struct slice content,
                              const atomic_int *hold, replog_error *err);
};

struct objects {
    const struct objects_ops *ops;
    const char *location;    /* for messages; has no credentials */
    atomic_bool is_stopping; /* makes running and later calls fail soon */
    _Atomic uint64_t n_requests;
};

#endif
