#include "wal/write_cache.h"

#include <string.h>

#include "base/check.h"
#include "disk/disk.h"

void write_cache_init(struct write_cache *r) {
    *r = (struct write_cache){0};
    mutex_init(&r->mutex);
}

void write_cache_free(struct write_cache *r) {
    disk_buffer_free(r->bytes);
    mutex_destroy(&r->mutex);
}

/* Returns the number of contiguous bytes at an offset before the ring wraps, at most size_bytes. */
static size_t contiguous_bytes(uint64_t offset, size_t size_bytes) {
    size_t left = WRITE_CACHE_BYTES - (size_t)(offset % WRITE_CACHE_BYTES);
    return size_bytes < left ? size_bytes : left;
}

static uint8_t *byte_at(const struct write_cache *r, uint64_t offset) {
    return r->bytes + offset % WRITE_CACHE_BYTES;
}

bool write_cache_reserve(struct write_cache *r) {
    if (!r->bytes) r->bytes = disk_buffer_new(WRITE_CACHE_BYTES);
    return r->bytes != NULL;
}

void write_cache_begin(struct write_cache *r, uint64_t segment, uint64_t offset,
                       size_t size_bytes) {
    CHECK(r->bytes && size_bytes <= WRITE_CACHE_WRITE_BYTES);
    mutex_lock(&r->mutex);
    if (r->segment != segment || r->to != offset) {
        r->segment = segment;
        r->from = r->to = offset;
    }
    uint64_t end = offset + size_bytes;
    if (end > WRITE_CACHE_BYTES && r->from < end - WRITE_CACHE_BYTES)
        r->from = end - WRITE_CACHE_BYTES;
    mutex_unlock(&r->mutex);
    r->put = offset;
}

void write_cache_put(struct write_cache *r, const void *data, size_t size_bytes) {
    const uint8_t *from = data;
    while (size_bytes > 0) {
        size_t part = contiguous_bytes(r->put, size_bytes);
        if (from)
            memcpy(byte_at(r, r->put), from, part);
        else
            memset(byte_at(r, r->put), 0, part);
        if (from) from += part;
        r->put += part;
        size_bytes -= part;
    }
}

size_t write_cache_pieces(const struct write_cache *r, uint64_t offset,
                          struct iovec pieces[WRITE_CACHE_PIECES]) {
    size_t n = 0;
    for (; offset < r->put; offset += pieces[n++].iov_len)
        pieces[n] =
            (struct iovec){byte_at(r, offset), contiguous_bytes(offset, (size_t)(r->put - offset))};
    return n;
}

void write_cache_end(struct write_cache *r) {
    mutex_lock(&r->mutex);
    r->to = r->put;
    mutex_unlock(&r->mutex);
}

void write_cache_forget(struct write_cache *r, uint64_t segment) {
    mutex_lock(&r->mutex);
    if (r->segment == segment) r->from = r->to;
    mutex_unlock(&r->mutex);
}

static bool is_cached(struct write_cache *r, uint64_t segment, uint64_t offset, size_t size_bytes) {
    mutex_lock(&r->mutex);
    bool here = r->segment == segment && offset >= r->from && offset + size_bytes <= r->to;
    mutex_unlock(&r->mutex);
    return here;
}

/* Copies without the mutex, because the writer needs it twice per group, and a reader could be
 * descheduled during the copy. write_cache_begin raises `from` before it overwrites a byte. Bytes
 * that are valid before and after the copy were therefore not overwritten during it. */
bool write_cache_read(struct write_cache *r, uint64_t segment, uint64_t offset, void *out,
                      size_t size_bytes) {
    if (!is_cached(r, segment, offset, size_bytes)) {
        cache_demand_add(&r->demand, size_bytes);
        return false;
    }
    size_t first = contiguous_bytes(offset, size_bytes);
    memcpy(out, byte_at(r, offset), first);
    memcpy((uint8_t *)out + first, r->bytes, size_bytes - first);
    return is_cached(r, segment, offset, size_bytes);
}
