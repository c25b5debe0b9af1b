/* end_file.h: the file END, which records how far the log was durable. The durable marks in a
 * segment are lost together with its end; this file is not. A log that is shorter is damaged.
 *
 * The file has two slots, at offset 0 and at 4 KiB. Each begins with:
 *   offset size
 *     0     8  hash: XXH3-64 of bytes 8 .. 64
 *     8     4  magic "RLE1"
 *    12     4  format version, 1
 *    16     8  counter, raised by each save. Its lowest bit is the number of the slot
 *    24     8  incarnation of the directory
 *    32     8  epoch of the manifest when the log had this end
 *    40     8  last durable seq
 *    48     8  last seq that was durable and known to be committed; 0: none
 *    56     8  1 if a leader has contradicted these committed records, else 0
 *
 * A save follows the sync of the records, and writes one slot. So each valid slot is true, and a
 * torn write leaves the other one. The slot with the higher counter is used.
 *
 * A truncation of the tail makes all earlier content void. The manifest has its epoch, also if an
 * older version has written it: versions up to 0.3 ignore this file. A file that is missing, void
 * or has no valid slot proves nothing, and is no error. */
#ifndef WAL_END_FILE_H
#define WAL_END_FILE_H

#include "wal/manifest.h"

struct wal_end {
    uint64_t epoch, durable_seq, commit_seq;
    bool has_diverged;
};

struct end_file {
    struct disk_file *file; /* NULL before the first save */
    uint64_t incarnation, counter;
    struct wal_end end; /* the newest content; all zero: none */
};

/* Reads the file in `dir`. Returns errors of the disk, except that the file is missing. Call it
 * before anything else is read from a log that another process may write. With DISK_WRITE, a
 * file that cannot be saved later is an error now. */
replog_status end_file_load(const struct disk *disk, const char *dir, enum disk_open mode,
                            struct end_file *f, replog_error *err);
/* Clears f->end unless it is true for the log with this manifest. */
void end_file_match(struct end_file *f, const struct manifest *manifest);
/* Writes `end`, and creates the file if necessary. It is durable on return. */
replog_status end_file_save(const struct disk *disk, const char *dir, struct end_file *f,
                            struct wal_end end, replog_error *err);
/* Replaces the file with a new one that has f->end. */
replog_status end_file_replace(const struct disk *disk, const char *dir, struct end_file *f,
                               replog_error *err);

#endif
