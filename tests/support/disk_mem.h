/* disk_mem.h: a disk in memory behind the table of disk/disk.h, for tests. It keeps, loses and
 * tears data as a machine with a page cache does.
 *
 * Every call that returns a status is counted, from 1. disk_mem_cut_at arms a power cut: the call
 * with that number and all later ones fail with UNAVAILABLE ("power is off"). Half of the data of
 * that call may have been written. disk_mem_crash then replaces the contents by the data that
 * survive. File handles from before a crash are dead: they return UNAVAILABLE, but can be closed
 * and unlocked. disk_mem_free frees handles that were not closed.
 *
 * The directories "." and "/" always exist, others are created with make_dir. rename works within
 * one directory only. Thread-safe. */
#ifndef SUPPORT_DISK_MEM_H
#define SUPPORT_DISK_MEM_H

#include "disk/disk.h"

struct disk_mem;
struct disk_mem *disk_mem_new(uint64_t capacity_bytes); /* 0: unlimited */
void disk_mem_free(struct disk_mem *mem);
/* Returns a new disk with durable copies of all files, as `cp -a` makes them. The caller frees
 * it. */
struct disk_mem *disk_mem_copy(struct disk_mem *mem);
const struct disk *disk_mem_table(struct disk_mem *mem); /* valid as long as mem */

enum disk_mem_loss {
    DISK_LOSE_ALL,    /* undo all writes, renames and new or deleted names that were not synced */
    DISK_LOSE_NONE,   /* keep all of them */
    DISK_LOSE_RANDOM, /* keep some 512-byte sectors and some changes of names. A name may be kept
                         without its content, but no change without earlier ones of that name */
};
uint64_t disk_mem_calls(const struct disk_mem *mem); /* calls so far */
void disk_mem_cut_at(struct disk_mem *mem, uint64_t call_number);
/* Turns the power off and on: closes all files and locks, applies the loss, disarms the power
 * cut. */
void disk_mem_crash(struct disk_mem *mem, enum disk_mem_loss loss, uint64_t seed);
/* Makes the next n calls of sync and sync_dir fail with UNAVAILABLE. Like a page cache, the disk
 * then treats the data as clean although the device does not have them: reads return them, a later
 * sync succeeds without making them durable, and a crash loses them, unless they are written
 * again. */
void disk_mem_fail_syncs(struct disk_mem *mem, unsigned n);
/* Does the same after `good` successful calls. */
void disk_mem_fail_syncs_after(struct disk_mem *mem, unsigned good, unsigned n);
/* Makes the next n writes fail with UNAVAILABLE. Half of the data is written. */
void disk_mem_fail_writes(struct disk_mem *mem, unsigned n);
/* Makes all reads of the files whose paths begin like this fail with CAUSE_UNREADABLE, also after
 * a crash. An empty text ends that. */
void disk_mem_fail_reads(struct disk_mem *mem, const char *beginning);
bool disk_mem_fails_to_read(const struct disk_mem *mem, const char *path);
void disk_mem_set_capacity(struct disk_mem *mem, uint64_t capacity_bytes);
/* Returns true if the power cut has happened: all calls fail until disk_mem_crash. */
bool disk_mem_is_off(const struct disk_mem *mem);
/* Returns how many calls have failed because of the functions above. */
uint64_t disk_mem_n_failed(const struct disk_mem *mem);
/* Turns counting and failing of calls off or on again, so that a checker can read the disk. Pairs
 * of calls may be nested. */
void disk_mem_observe(struct disk_mem *mem, bool on);
/* Returns true if the device has these bytes of the file, so that a crash does not lose them. */
bool disk_mem_is_durable(struct disk_mem *mem, const char *path, uint64_t offset,
                         size_t size_bytes);
/* Damages a file, cached and durable: flips bits of one byte. Returns NOT_FOUND if there is no such
 * file, and OUT_OF_RANGE after its end. */
replog_status disk_mem_damage(struct disk_mem *mem, const char *path, uint64_t offset,
                              uint8_t xor_mask);
/* Damages a file in other ways: replaces bytes, or makes it shorter. Errors are the same. */
replog_status disk_mem_overwrite(struct disk_mem *mem, const char *path, uint64_t offset,
                                 const void *data, size_t size_bytes);
replog_status disk_mem_shorten(struct disk_mem *mem, const char *path, uint64_t size_bytes);
/* Renames a directory, durably and without faults. Deletes the tree at `to` first. If `to` is NULL,
 * deletes the tree at `from`. */
void disk_mem_move_dir(struct disk_mem *mem, const char *from, const char *to);

#endif
