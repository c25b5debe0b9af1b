/* scrub_round.h: reads the WAL, the tables and the history of a member, at a low rate, so that
 * damage is found before the data are needed.
 *
 * Each round ends. It leaves data that arrive meanwhile to the next one, passes damage, reads
 * faster if the store is large, and continues after a restart. The file SCRUB in the member's
 * directory has its place. Without that file, a new round
 * begins. For the scrub worker. */
#ifndef REPLICA_REPAIR_SCRUB_ROUND_H
#define REPLICA_REPAIR_SCRUB_ROUND_H

#include "replica/repair/small_file_mender.h"
#include "state/entries/continuity.h"

enum scrub_phase { SCRUB_RESTS, SCRUB_WAL, SCRUB_TABLES, SCRUB_HISTORY };

struct scrub_round {
    const struct scrub_worker_options *options;
    enum scrub_phase phase;
    uint64_t due_ms, saved_ms;
    bool has_file;
    uint64_t end_seq; /* of the log, when the round began */
    uint64_t done_bytes, total_bytes;
    bool has_missed;   /* an error other than damage has kept it from reading something */
    bool is_continued; /* it began before this start */
    bool checks_rest;  /* it reads the WAL once although it is off: damage rarely comes alone */

    uint64_t seq; /* in the WAL; 0: its beginning */
    struct wal_reader *reader;
    unsigned slices; /* since the reader was opened */
    struct buffer table_position;
    struct continuity_walk walk;
    struct small_file_mender small_files;
};

/* Borrows the options, and reads the file. */
void scrub_round_init(struct scrub_round *s, const struct scrub_worker_options *options);
/* Reads the next slice if it is due. Returns the time until the next one, or WORKER_SLEEPS. */
uint64_t scrub_round_step(struct scrub_round *s);
/* Reads the WAL from a place that was repaired. A round in the store then continues at its
 * place. */
void scrub_round_go_on(struct scrub_round *s, uint64_t seq);
/* Writes the file, if it has anything new. An error only costs progress. */
void scrub_round_save(struct scrub_round *s);
void scrub_round_free(struct scrub_round *s);

#endif
