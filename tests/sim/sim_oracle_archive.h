/* sim_oracle_archive.h: the part of the oracle that follows the ARCHIVE records. It knows which
 * blocks each object has, and since when no log needs it. */
#ifndef SIM_ORACLE_ARCHIVE_H
#define SIM_ORACLE_ARCHIVE_H

#include "record/archive_record.h"
#include "sim_oracle.h"

/* The oracle's access to the archive. */
struct sim_archive_hooks {
    /* Returns the bytes of an object with old blocks; none if it is missing. */
    struct slice (*content)(struct sim *sim, struct archive_object object);
    /* Checks a committed ENABLE. */
    void (*enabled)(struct sim *sim, const struct archive_record *record);
    /* Checks that an object may become the only copy of its blocks. */
    void (*added)(struct sim *sim, struct archive_object object);
    bool (*has_lied)(struct sim *sim);
};
/* Follows sim_oracle_begin. Keeps the pointer. */
void sim_oracle_archive_begin(struct sim *sim, const struct sim_archive_hooks *hooks);

/* Returns the seq since which no log has the object, or can get it; UINT64_MAX: one does. */
uint64_t sim_oracle_unused_since(struct sim *sim, uint64_t object_id);
/* Returns true if the block has records that a trim or the deletion of its log has dropped. */
bool sim_oracle_is_dropped(struct sim *sim, const struct block_header *h);
/* Returns the size of the blocks in the stores. */
uint64_t sim_oracle_stored_bytes(struct sim *sim);
/* Returns true if the text is about damage in the archive, and a read has met some. A member that
 * is behind by more than keep_ms may also miss an object of dropped records. */
bool sim_oracle_blames_archive(struct sim *sim, const char *text);

#endif
