/* write_cache.h: the newest bytes of the active segment, in memory. Groups are written to the disk
 * from here, usually without the page cache (disk.h). Readers close to the tail copy the bytes from
 * here instead of reading the file.
 *
 * The memory is a ring: the byte at offset n of the file is at index n modulo the size of the ring.
 * A reader gets only bytes that were written to the file. Bytes after the tail may belong to a
 * failed write, but no reader requests them.
 *
 * The writing thread calls, for each write: write_cache_begin, write_cache_put, write_cache_pieces,
 * the disk's write, write_cache_end. Any thread may call write_cache_read. */
#ifndef WAL_WRITE_CACHE_H
#define WAL_WRITE_CACHE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/thread.h"
#include "disk/cache_demand.h"

enum {
    WRITE_CACHE_BYTES = 4 << 20,
    /* The limit of one write. The system splits it into requests that are in flight together. */
    WRITE_CACHE_WRITE_BYTES = 2 << 20,
    WRITE_CACHE_PIECES = 2
};

struct write_cache {
    struct mutex mutex; /* protects `segment`, `from` and `to` */
    uint8_t *bytes;     /* the ring; NULL: not in use */
    uint64_t segment;   /* number of the segment file */
    uint64_t from, to;  /* range of the file that can be read from the ring */
    uint64_t put;       /* used by the writer: offset of the next byte of the current write */
    struct cache_demand demand; /* of the readers that have missed the ring */
};

void write_cache_init(struct write_cache *r);
/* Allocates the ring. Needed before the first write_cache_begin. Returns false if out of memory. */
bool write_cache_reserve(struct write_cache *r);
void write_cache_free(struct write_cache *r);

/* Begins a write of bytes offset .. offset + size_bytes of the file. Both are multiples of a page,
 * and size_bytes is at most WRITE_CACHE_WRITE_BYTES. The ring has space for the last
 * WRITE_CACHE_BYTES before the end of the write, and loses older bytes. A previous write without
 * write_cache_end is dropped. */
void write_cache_begin(struct write_cache *r, uint64_t segment, uint64_t offset, size_t size_bytes);
/* Copies the next bytes of the write into the ring. If data is NULL, writes zeros. */
void write_cache_put(struct write_cache *r, const void *data, size_t size_bytes);
/* Sets `pieces` to the places of the write's bytes in the ring, for one call to the disk, and
 * returns the number of pieces. `offset` is that of the write. */
size_t write_cache_pieces(const struct write_cache *r, uint64_t offset,
                          struct iovec pieces[WRITE_CACHE_PIECES]);
/* Ends a write that has succeeded, so that readers can find its bytes. */
void write_cache_end(struct write_cache *r);

/* Empties the ring if it has bytes of this segment, whose file is about to be replaced. */
void write_cache_forget(struct write_cache *r, uint64_t segment);

/* Copies bytes of the file to *out. Returns false if the ring does not contain all of them; *out is
 * then undefined. */
bool write_cache_read(struct write_cache *r, uint64_t segment, uint64_t offset, void *out,
                      size_t size_bytes);

#endif
