/* sim_archive.h: the client that enables and checks the archive, and the rules for what that holds.
 * sim_archive_requests.c judges each request of a member. sim_archive.c restores the cluster at
 * random times, and checks at the end that the archive has caught up and come to rest. */
#ifndef SIM_ARCHIVE_H
#define SIM_ARCHIVE_H

#include "sim_objects.h"

/* Starts the checks. Follows sim_oracle_begin. */
void sim_archive_begin(struct sim *sim);
/* Runs the main thread of the client. `arg` is its struct sim_client. */
void sim_archive_main(void *arg);

/* ---- For sim_archive.c */

struct sim_archive_facts {
    uint64_t enabled_seq;  /* the first ENABLE follows this seq; 0: none is committed */
    uint64_t changed_us;   /* the time of the last put or remove */
    bool has_other_marker; /* the place belongs to another cluster */
};
extern struct sim_archive_facts sim_archive;

/* Returns a name in the folder of the run's cluster. */
struct archive_name sim_archive_name(struct sim *sim, enum archive_folder folder);
/* Lists the bases that have all their parts. The caller frees bases->items. */
void sim_archive_bases(struct sim *sim, struct archive_list *bases);
/* Returns the index of the base with which the backup begins. A late one may precede it: the leader
 * did not find that, and wrote another. */
size_t sim_archive_first_base(struct sim *sim, const struct archive_list *bases);

#endif
