/* vote.h: the file VOTE, which stores a member's term and vote.
 *
 * The file has two slots, at offset 0 and at 4 KiB. Each is a page:
 *   offset size
 *     0     8  hash: XXH3-64 of bytes 8 .. 4096
 *     8     4  magic "RLV1"
 *    12     2  format version, 1
 *    14     2  zero
 *    16     8  counter, raised by each save
 *    24     8  incarnation of the directory
 *    32     8  term
 *    40     8  incarnation of the member that got the vote, 0: nobody. Versions up to 0.2 saved
 *              the member's number
 *    48     8  time at which this file was created, in nanoseconds since 1970, 0: unknown
 *    56     8  number of its inode. Both 0: saved by version 0.2 or older
 *    64        zeros
 *
 * A save writes the same content to both slots, and syncs after each. It begins with the slot that
 * was damaged or older when the file was loaded. After a torn write or later damage of one slot,
 * the other one alone is therefore sufficient. If a crash interrupts the first write, the other
 * slot has the old vote. This is correct, because the member has not sent a message that depends on
 * the new vote.
 *
 * If both slots are valid, the one with the higher counter is used. If neither is valid, loading
 * returns DATA_LOSS.
 *
 * A copy of the file is recognised by its time of creation, or by its inode if the file system
 * knows no such time. Tools that copy directories cannot preserve these.
 *
 * Opening a log for writing saves the loaded vote again. That repairs a damaged
 * slot, and makes a vote durable that may have been only in the page cache. */
#ifndef WAL_VOTE_H
#define WAL_VOTE_H

#include "disk/disk.h"
#include "record/types.h"

struct vote_file {
    const struct disk *disk;
    struct disk_file *file; /* NULL: the file was loaded read-only */
    uint64_t incarnation, counter;
    uint64_t first_slot; /* index of the slot to be written first */
    bool has_both_slots; /* both were valid when the file was loaded */
    struct wal_vote vote;
    struct disk_file_id id; /* of the file itself */
    bool is_copy;           /* `id` shows that the file is a copy, perhaps an old one; the next
                               save stores the id of the copy */
};

/* Returns true if `stored` identifies the file that has the id `now`, or if it is unknown. */
bool vote_is_file(const struct disk_file_id *stored, const struct disk_file_id *now);

/* Creates the file. Overwrites a file that an interrupted creation has left. */
replog_status vote_create(const struct disk *disk, const char *path, uint64_t incarnation,
                          replog_error *err);
/* Reads the file, and keeps it open for saving unless read_only. Returns NOT_FOUND if it does not
 * exist, DATA_LOSS if both slots are damaged, or an error of the disk. */
replog_status vote_load(const struct disk *disk, const char *path, bool read_only,
                        struct vote_file *vote, replog_error *err);
/* Writes both slots; they are durable on return. Does not update `vote->vote`: the caller does.
 * After an error the file may have the old vote or the new one. */
replog_status vote_save(struct vote_file *vote, struct wal_vote value, replog_error *err);
/* Replaces the file in `dir` with a new one that has `vote->vote`. *renamed as for disk_replace:
 * if it is true, `vote` uses the new file. */
replog_status vote_replace(struct vote_file *vote, const char *dir, bool *renamed,
                           replog_error *err);
void vote_close(struct vote_file *vote);

#endif
