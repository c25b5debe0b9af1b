/* replica_impl.h: the parts of a replica. assembly/assembly.c puts them together, and
 * replica_queries.c lets other threads read their state. */
#ifndef REPLICA_REPLICA_IMPL_H
#define REPLICA_REPLICA_IMPL_H

#include "replica/replica.h"
#include "replica/run_loop.h"
#include "replica/damage.h"
#include "replica/upkeep.h"
#include "replica/view/topic_widths.h"
#include "replica/workers/store_space.h"
#include "replica/workers/run_workers.h"
#include "replica/view/compressed_logs.h"

struct replica {
    struct replica_options options;
    const struct replica_io *io;
    struct replica_owner owner;
    const struct replica_observer *observer;

    struct wal *wal;
    struct reserve log_reserve;
    struct store_space store_space;
    struct store *index, *store; /* the second one adds the runs to the first */
    struct applier *applier;
    struct core *core; /* only used within a turn */
    struct inbox inbox;

    struct fill_worker *fill;
    struct write_worker *writer;
    struct store_worker *applying;
    struct run_workers run_workers;
    struct read_workers *readers[READ_KINDS];
    struct feed_worker *feeds;
    struct lookup_worker lookups;
    struct search_worker search;
    struct job_reader jobs;
    struct archive_link *archive;
    struct cold_cache *cold;
    struct log_meter *meter;
    struct job_meter *job_meter;
    atomic_uint n_followers; /* see replica_follow_logs */
    atomic_uint read_offer;  /* see replica_offer_reads */
    struct seed_target *seed;
    struct snapshots *snapshots;
    struct seed_shelf *seeds;
    struct scrub_worker *scrub;
    struct age_file *ages;
    struct time_file *time_file;
    struct streams *streams;
    struct run_loop *loop;
    struct watchdog *watchdog;

    struct compressed_logs compressed;
    struct topic_widths widths;
    struct mutex view_lock;
    struct replica_view view;
    struct replica_waiting waiting[REPLICA_MAX_WAITING]; /* under the same lock */
    unsigned n_waiting;
    struct replica_holding holding[REPLICA_MAX_HOLDING]; /* under the same lock */
    unsigned n_holding;
    struct copy_meter copy_meter;                                   /* under the same lock */
    struct replica_lags lags;                                       /* under the same lock */
    struct replica_client_address client_addresses[CORE_MAX_PEERS]; /* under the same lock */
    /* Copies of members of the view, which can be read without its lock. */
    _Atomic uint64_t readable_seq;
    _Atomic uint32_t ailments; /* see fitness.h; without AILMENT_DAMAGED */
    uint32_t view_ailments;    /* those that the last view has shown; only used within a turn */
    atomic_bool is_seeding, draining;
    atomic_bool must_restart; /* see replica_start_again */
    struct damage damage;
    bool skips_compactions;  /* the store was opened with the mark STORE_DAMAGED */
    bool has_store_returned; /* during this start, from where it was set aside */
    struct pace pace;        /* of all that is fetched for the store */
    struct replica_stats stats;
};

/* Ends the replica after a fatal error. `replica` is a struct replica *. */
void replica_fail(void *replica, const char *text);
/* Does the same, and makes its owner open it again. */
void replica_start_again(void *replica, const char *text);

#endif
