#include "wal/group.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/hash.h"

enum { SCAN_WINDOW_BYTES = 256 << 10 };

static const uint8_t group_magic[4] = {'R', 'L', 'G', '1'};

void group_encode(const struct group_header *h, uint8_t out[GROUP_HEADER_BYTES]) {
    memcpy(out + 8, group_magic, 4);
    put_u16(out + 12, 1);
    put_u16(out + 14, 0);
    put_u32(out + 16, h->length);
    put_u32(out + 20, h->n_blocks);
    put_u64(out + 24, h->segment);
    put_u64(out + 32, h->offset);
    put_u64(out + 40, h->epoch);
    put_u64(out + 48, h->incarnation);
    put_u64(out + 56, h->mark.seq);
    put_u64(out + 64, h->mark.term);
    put_u64(out + 72, h->mark.chain);
    put_u64(out + 80, h->first_seq);
    put_u64(out, hash64(out + 8, GROUP_HEADER_BYTES - 8));
}

bool group_decode(const uint8_t in[GROUP_HEADER_BYTES], struct group_header *h) {
    if (memcmp(in + 8, group_magic, 4) != 0 || get_u16(in + 12) != 1) return false;
    if (get_u64(in) != hash64(in + 8, GROUP_HEADER_BYTES - 8)) return false;
    *h = (struct group_header){.length = get_u32(in + 16),
                               .n_blocks = get_u32(in + 20),
                               .segment = get_u64(in + 24),
                               .offset = get_u64(in + 32),
                               .epoch = get_u64(in + 40),
                               .incarnation = get_u64(in + 48),
                               .mark = {get_u64(in + 56), get_u64(in + 64), get_u64(in + 72)},
                               .first_seq = get_u64(in + 80)};
    return true;
}

void scan_seek(struct scan *scan, uint64_t offset) {
    scan->offset = offset;
    scan->blocks_left = 0;
    scan->window_bytes = scan->bad_end = 0;
    scan->group = (struct group_header){0};
}

void scan_free(struct scan *scan) {
    free(scan->window);
    scan->window = NULL;
    scan->window_capacity = scan->window_bytes = 0;
}

static replog_status grow_window(struct scan *scan, size_t n, replog_error *err) {
    size_t capacity = n < SCAN_WINDOW_BYTES ? SCAN_WINDOW_BYTES : page_align(n);
    if (capacity <= scan->window_capacity) return REPLOG_OK;
    uint8_t *window = realloc(scan->window, capacity);
    if (!window)
        return error_no_memory(err, "a buffer of %zu bytes to read %s", capacity, scan->path.text);
    scan->window = window;
    scan->window_capacity = capacity;
    return REPLOG_OK;
}

/* Reads the file page by page. Replaces pages that cannot be read with zeros. */
static void read_pages(const struct scan *scan, uint8_t *out, size_t size_bytes, uint64_t offset,
                       size_t *got) {
    *got = 0;
    while (*got < size_bytes) {
        size_t left = size_bytes - *got, n = WAL_PAGE_BYTES - (offset + *got) % WAL_PAGE_BYTES;
        if (n > left) n = left;
        size_t n_read = n;
        if (scan->disk->read(scan->file, out + *got, n, offset + *got, &n_read, NULL)) {
            memset(out + *got, 0, n);
            n_read = n;
        }
        *got += n_read;
        if (n_read < n) return;
    }
}

/* Reads up to size_bytes, of which the caller needs least_bytes. A bad sector among the others must
 * neither fail the call, nor be read again for each block before it. */
static replog_status read_window(struct scan *scan, uint8_t *out, size_t least_bytes,
                                 size_t size_bytes, uint64_t offset, size_t *got,
                                 replog_error *err) {
    replog_error why;
    if (offset < scan->bad_end) size_bytes = least_bytes;
    replog_status status = scan->disk->read(scan->file, out, size_bytes, offset, got, &why);
    if (status == REPLOG_DATA_LOSS && size_bytes > least_bytes && scan->may_end_early) {
        scan->bad_end = offset + size_bytes;
        status = scan->disk->read(scan->file, out, least_bytes, offset, got, &why);
    }
    if (!status) return REPLOG_OK;
    if ((status != REPLOG_UNAVAILABLE && status != REPLOG_DATA_LOSS) || !scan->unreadable) {
        scan->has_read_error = true;
        return error_copy(err, &why);
    }
    if (!scan->unreadable->status) *scan->unreadable = why;
    read_pages(scan, out, size_bytes, offset, got);
    return REPLOG_OK;
}

replog_status scan_bytes(struct scan *scan, uint64_t offset, size_t n, const uint8_t **bytes,
                         replog_error *err) {
    if (offset > scan->limit || scan->limit - offset < n) return REPLOG_NOT_FOUND;
    uint64_t have_end = scan->window_offset + scan->window_bytes;
    bool inside = offset >= scan->window_offset && offset <= have_end;
    if (!inside || have_end - offset < n) {
        replog_status status = grow_window(scan, n, err);
        if (status) return status;
        size_t kept = inside ? (size_t)(have_end - offset) : 0;
        if (kept) memmove(scan->window, scan->window + (offset - scan->window_offset), kept);
        scan->window_offset = offset;
        scan->window_bytes = kept;
        uint64_t want = scan->limit - offset;
        if (want > scan->window_capacity) want = scan->window_capacity;
        size_t got = (size_t)want - kept;
        if (!scan->cache ||
            !write_cache_read(scan->cache, scan->segment, offset + kept, scan->window + kept, got))
            status =
                read_window(scan, scan->window + kept, n - kept, got, offset + kept, &got, err);
        if (status) return status;
        scan->window_bytes += got;
        if (scan->window_bytes < n) return REPLOG_NOT_FOUND;
    }
    *bytes = scan->window + (offset - scan->window_offset);
    return REPLOG_OK;
}

static replog_status damage_error(const struct scan *scan, uint64_t offset, const char *what,
                                  replog_error *err) {
    return error_set(err, REPLOG_DATA_LOSS, "%s: offset %" PRIu64 ", seq %" PRIu64 ": %s",
                     scan->path.text, offset, scan->pos.seq + 1, what);
}

static const char *group_fault(const struct scan *scan, const struct group_header *h) {
    if (h->segment != scan->segment || h->offset != scan->offset)
        return "the group belongs at another position";
    if (h->incarnation != scan->incarnation) return "the group belongs to another directory";
    if (h->epoch < scan->epoch) return "the group is from an earlier epoch";
    if (scan->chain_known && h->first_seq != scan->pos.seq + 1)
        return "the group does not continue the previous one";
    return NULL;
}

enum { HEADER_READS = 10 };

/* Reads a group header directly from the file, because scan->window may be outdated. The writer may
 * be rewriting the header at this moment, so an invalid one is read several times. */
static bool read_group_header(struct scan *scan, uint64_t offset, struct group_header *header) {
    for (int i = 0; i < HEADER_READS; i++) {
        uint8_t bytes[GROUP_HEADER_BYTES];
        size_t got = 0;
        replog_error ignored;
        if (scan->disk->read(scan->file, bytes, sizeof bytes, offset, &got, &ignored)) return false;
        if (got == sizeof bytes && group_decode(bytes, header)) return true;
    }
    return false;
}

bool scan_has_grown(struct scan *scan) {
    const struct group_header old = scan->group;
    struct group_header now;
    if (!scan->grows || !old.n_blocks || scan->blocks_left) return false;
    if (!read_group_header(scan, scan->group_offset, &now)) return false;
    if (now.segment != old.segment || now.epoch != old.epoch || now.first_seq != old.first_seq ||
        now.n_blocks <= old.n_blocks)
        return false;
    scan->offset = scan->group_offset + GROUP_HEADER_BYTES + old.length;
    scan->blocks_left = now.n_blocks - old.n_blocks;
    scan->group = now;
    scan->window_bytes = 0; /* the window was filled before the new blocks were written */
    return true;
}

replog_status scan_group(struct scan *scan, replog_error *err) {
    const uint8_t *bytes;
    replog_status status = scan_bytes(scan, scan->offset, WAL_PAGE_BYTES, &bytes, err);
    if (status) return status;
    struct group_header header;
    bool is_valid = group_decode(bytes, &header);
    if (!is_valid && scan->grows) {
        is_valid = read_group_header(scan, scan->offset, &header);
        scan->window_bytes = 0;
    }
    if (!is_valid) return damage_error(scan, scan->offset, "no valid group header", err);
    const char *fault = group_fault(scan, &header);
    if (fault) return damage_error(scan, scan->offset, fault, err);
    scan->group = header;
    scan->group_offset = scan->offset;
    scan->epoch = header.epoch;
    scan->blocks_left = header.n_blocks;
    if (!scan->chain_known) scan->pos.seq = header.first_seq - 1;
    scan->offset += header.n_blocks ? GROUP_HEADER_BYTES : WAL_PAGE_BYTES;
    if (!header.n_blocks && header.length)
        return damage_error(scan, scan->group_offset, "an empty group has a nonzero length", err);
    return REPLOG_OK;
}

/* Returns the offset after the last block of the current group. */
static uint64_t group_end(const struct scan *scan) {
    return scan->group_offset + GROUP_HEADER_BYTES + scan->group.length;
}

/* Reads the block at scan->offset and checks it, but not whether it continues the chain. */
static replog_status load_block(struct scan *scan, struct block_header *header,
                                const uint8_t **bytes, replog_error *err) {
    replog_error why = {.status = REPLOG_OK};
    uint64_t end = group_end(scan);
    replog_status status = scan_bytes(scan, scan->offset, BLOCK_HEADER_BYTES, bytes, err);
    if (!status) {
        if (block_peek(*bytes, BLOCK_HEADER_BYTES, header, &why))
            return damage_error(scan, scan->offset, why.text, err);
        if (header->length > end - scan->offset)
            return damage_error(scan, scan->offset, "the block is longer than its group", err);
        status = scan_bytes(scan, scan->offset, header->length, bytes, err);
    }
    if (status == REPLOG_NOT_FOUND)
        return damage_error(scan, scan->offset, "the file ends within a block", err);
    if (status) return status;
    if (block_check(*bytes, header->length, header, &why))
        return damage_error(scan, scan->offset, why.text, err);
    return REPLOG_OK;
}

replog_status scan_block(struct scan *scan, struct block_header *header, const uint8_t **bytes,
                         replog_error *err) {
    if (!scan->blocks_left) return REPLOG_NOT_FOUND;
    struct block_header h = {0};
    const uint8_t *found = NULL;
    replog_status status = load_block(scan, &h, &found, err);
    if (status) return status;
    if (h.first_seq != scan->pos.seq + 1)
        return damage_error(scan, scan->offset, "the block does not continue the sequence numbers",
                            err);
    if (scan->chain_known && (h.prev_chain != scan->pos.chain || h.term < scan->pos.term))
        return damage_error(scan, scan->offset, "the block does not continue the chain", err);
    uint64_t end = group_end(scan);
    uint64_t next = scan->offset + h.length;
    if (scan->blocks_left == 1 && next != end)
        return damage_error(scan, scan->offset, "the blocks do not fill their group", err);
    scan->blocks_left--;
    scan->offset = scan->blocks_left ? next : page_align(next);
    scan->pos = (struct wal_pos){block_last_seq(&h), h.term, h.hash};
    scan->chain_known = true;
    *header = h;
    *bytes = found;
    return REPLOG_OK;
}

replog_status scan_next(struct scan *scan, struct block_header *header, const uint8_t **bytes,
                        replog_error *err) {
    for (;;) {
        replog_status status = scan_block(scan, header, bytes, err);
        if (status != REPLOG_NOT_FOUND) return status;
        replog_error why;
        status = scan_group(scan, &why);
        if (!status || scan_has_grown(scan)) continue;
        if (err && status != REPLOG_NOT_FOUND) *err = why;
        return status;
    }
}

/* ---- Search */
bool scan_owns(const struct scan *scan, const struct group_header *group, uint64_t offset) {
    return group->segment == scan->segment && group->offset == offset &&
           group->incarnation == scan->incarnation && group->epoch >= scan->epoch;
}

replog_status scan_find_header(struct scan *scan, uint64_t *offset, struct group_header *group,
                               replog_error *err) {
    for (;; *offset += WAL_PAGE_BYTES) {
        const uint8_t *bytes;
        replog_status status = scan_bytes(scan, *offset, WAL_PAGE_BYTES, &bytes, err);
        if (status) return status;
        if (group_decode(bytes, group) && scan_owns(scan, group, *offset)) return REPLOG_OK;
    }
}

/* The same as scan_find_group, but the caller sets and resets scan->unreadable. */
static replog_status find_group(struct scan *scan, uint64_t seq, replog_error *err) {
    scan->blocks_left = 0;
    scan->chain_known = false;
    for (uint64_t at = scan->offset;; at += group_padded_bytes(scan->group.length)) {
        struct group_header group;
        replog_status status = scan_find_header(scan, &at, &group, err);
        if (status == REPLOG_NOT_FOUND || (!status && group.first_seq > seq)) return REPLOG_OK;
        if (status) return status;
        scan->offset = at;
        scan->group = group;
        scan->epoch = group.epoch;
    }
}

/* Returns true if a valid block header is at `offset`. */
static bool peek_block(struct scan *scan, uint64_t offset, struct block_header *header) {
    const uint8_t *bytes;
    return !scan_bytes(scan, offset, BLOCK_HEADER_BYTES, &bytes, NULL) &&
           !block_peek(bytes, BLOCK_HEADER_BYTES, header, NULL);
}

/* Moves *at forward to the next place in the group where the bytes of a chain value are. Returns
 * NOT_FOUND, without an error text, after the last one. */
static replog_status find_chain(struct scan *scan, uint64_t chain, uint64_t *at,
                                replog_error *err) {
    uint8_t wanted[8];
    put_u64(wanted, chain);
    uint64_t end = group_end(scan);
    if (end > scan->limit) end = scan->limit; /* truncation has dropped the rest of the group */
    while (*at + sizeof wanted <= end) {
        uint64_t left = end - *at;
        size_t n = left < SCAN_WINDOW_BYTES ? (size_t)left : SCAN_WINDOW_BYTES;
        const uint8_t *bytes;
        replog_status status = scan_bytes(scan, *at, n, &bytes, err);
        if (status) return status;
        const uint8_t *found = memmem(bytes, n, wanted, sizeof wanted);
        *at += found ? (size_t)(found - bytes) : n - (sizeof wanted - 1);
        if (found) return REPLOG_OK;
    }
    return REPLOG_NOT_FOUND;
}

/* Finds the offset in the current group at which `pos` ends. The chain value is in the header of
 * the block that ends there, and in that of the next block, which is the better proof: the length
 * of the first one may be damaged. */
static replog_status find_pos(struct scan *scan, const struct wal_pos *pos, uint64_t *offset,
                              replog_error *err) {
    uint64_t begin = scan->offset;
    bool found = false;
    for (uint64_t at = begin;; at++) {
        struct block_header h;
        replog_status status = find_chain(scan, pos->chain, &at, err);
        if (status == REPLOG_NOT_FOUND) break;
        if (status) return status;
        uint64_t next = at - BLOCK_CHAIN_OFFSET;
        if (at >= begin + BLOCK_CHAIN_OFFSET && peek_block(scan, next, &h) &&
            h.first_seq == pos->seq + 1) {
            *offset = next;
            return REPLOG_OK;
        }
        if (peek_block(scan, at, &h) && block_last_seq(&h) == pos->seq) {
            *offset = at + h.length;
            found = *offset <= group_end(scan);
        }
    }
    if (found) return REPLOG_OK;
    return damage_error(scan, scan->group_offset, "the group does not contain the previous block",
                        err);
}

/* Returns the number of blocks from `offset` to the end of the group. Stops after a damaged block,
 * which is counted, because a scan cannot pass it. */
static uint32_t count_blocks(struct scan *scan, uint64_t offset) {
    struct block_header h;
    uint32_t n = 0;
    for (; offset < group_end(scan); offset += h.length) {
        n++;
        if (!peek_block(scan, offset, &h)) break;
    }
    return n;
}

static replog_status go_to(struct scan *scan, const struct wal_pos *pos, replog_error *err) {
    replog_status status = find_group(scan, pos->seq + 1, err);
    if (status) return status;
    uint64_t offset = scan->offset;
    scan->pos = *pos; /* for the error */
    status = scan_group(scan, err);
    scan->pos = *pos;
    scan->chain_known = true;
    if (status == REPLOG_NOT_FOUND) return damage_error(scan, offset, "the file ends", err);
    if (!status && scan->group.first_seq <= pos->seq) {
        status = find_pos(scan, pos, &offset, err);
        if (!status) scan->blocks_left = count_blocks(scan, offset);
    } else {
        scan->blocks_left = 0;
    }
    scan->offset = scan->blocks_left ? offset : page_align(offset);
    return status;
}

/* Ends a search that has read unreadable pages as zeros. If the search has failed, these pages are
 * the reason. */
static replog_status end_search(struct scan *scan, replog_status status, replog_error *err) {
    const replog_error *why = scan->unreadable;
    scan->unreadable = NULL;
    if (why->status) scan->window_bytes = 0;
    return status && why->status ? error_set(err, why->status, "%s", why->text) : status;
}

replog_status scan_find_group(struct scan *scan, uint64_t seq, replog_error *err) {
    replog_error unreadable = {.status = REPLOG_OK};
    scan->unreadable = &unreadable;
    return end_search(scan, find_group(scan, seq, err), err);
}

replog_status scan_continue(struct scan *scan, const struct wal_pos *pos, replog_error *err) {
    replog_error unreadable = {.status = REPLOG_OK};
    scan->unreadable = &unreadable;
    return end_search(scan, go_to(scan, pos, err), err);
}
