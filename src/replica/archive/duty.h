/* duty.h: what the workers of the archiver share. Each has a duty, which it carries out in
 * steps while its member leads. A step that fails is repeated after a growing pause. */
#ifndef REPLICA_ARCHIVE_DUTY_H
#define REPLICA_ARCHIVE_DUTY_H

#include "replica/archive/witnesses.h"
#include "replica/cold/archive_link.h"
#include "replica/replica.h"

enum { DUTY_IDLE_MS = 100 };

struct duty;
struct transfers;

struct duty_kind {
    enum archive_work work;
    size_t size_bytes; /* of its state, which begins with struct duty and is zero otherwise */
    /* Does a bounded piece of work. Sets d->wait_ms if there is nothing to do at once. */
    replog_status (*step)(struct duty *d, replog_error *err);
    /* Releases what the state refers to. */
    void (*end)(struct duty *d);
    /* Replaces `step` while the member does not lead, or stops. May be NULL. */
    void (*follow)(struct duty *d, bool is_stopping);
    unsigned n_transfers; /* the places of its queue (transfers.h); 0: it has none */
};
extern const struct duty_kind uploader_kind, mover_kind, sweeper_kind, watcher_kind;
/* Logs which committed records the backup may lack. `d` is the uploader. Thread-safe. */
void uploader_log_missing(struct duty *d, const char *reason);

/* Requests from one worker to another. */
struct duty_signals {
    atomic_bool wants_base;   /* the uploader has found no backup that it could continue */
    atomic_bool has_swept;    /* it is worth looking again */
    atomic_bool lacks_backup; /* the watcher has found that a restore would fail */
    atomic_uint wanted_self_test, ended_self_test; /* a check waits until these numbers are equal */
    atomic_bool is_stopping, has_last_upload;      /* the second one: it has ended, or failed */
};

struct duty {
    struct replica_request request; /* must be the first field */
    const struct duty_kind *kind;
    struct replica *replica;
    struct archive_link *link;
    struct objects *objects;
    struct duty_signals *signals;
    const struct replica_io *io;
    struct worker *worker;
    struct transfers *transfers;
    const atomic_int *hold; /* for duty_put, as in put_held; NULL: none */
    atomic_bool must_stop, is_asking;

    struct archive_view view; /* as of the beginning of the step */
    uint64_t term, marker;    /* for which the state is valid; term 0: it has none */
    bool has_seen_marker;     /* since the last error */
    uint64_t wait_ms, pause_ms, retry_ms;
    struct replica_reply reply; /* to the last duty_ask */
    struct witnesses witnesses;
    uint64_t silent_ms; /* since then, a witness does not answer; 0: all have */
    /* The uploader's last report, also after its term. uploaded_ms is 0 unless it led then. */
    _Atomic uint64_t uploaded_seq, uploaded_ms;
};

/* Sends a request to the replica. The next step follows its reply, which is in d->reply. */
void duty_ask(struct duty *d, const struct core_event *question);
/* Appends a record likewise. It must stay unchanged until then. */
void duty_append(struct duty *d, const struct archive_record *record, const char *log);
/* Returns true if the store has applied that record, or it was refused. Otherwise sets wait_ms. */
bool duty_is_applied(struct duty *d);
/* Has other members read a sample. The next step follows their answers. */
void duty_ask_members(struct duty *d, enum witness_group group, struct archive_sample sample);
/* Returns their result, as in witnesses.h. */
replog_status duty_take_answers(struct duty *d, replog_error *err);
/* Returns the interval of the daily work: a day, or keep_ms if that is shorter. */
uint64_t duty_day_ms(const struct duty *d);
/* Returns a copy of the progress. */
struct archive_progress duty_progress(struct duty *d);
/* Sets is_proven in the progress. While that is false, the watcher repeats its self-test. */
void duty_set_proven(struct duty *d, bool is_proven);
/* Ends the reported problem. A step that has nothing to do calls that, too. */
void duty_succeeded(struct duty *d);

/* Returns a name in this cluster's folder. The caller sets its numbers. */
struct archive_name duty_name(const struct duty *d, enum archive_folder folder);
/* Reads the marker. That shows that the requests before it have reached the right archive. */
replog_status duty_check_marker(struct duty *d, replog_error *err);
/* Writes an object between two such checks. */
replog_status duty_put(struct duty *d, const struct archive_name *name, struct slice content,
                       replog_error *err);
/* Does the same, and reads the object back into *scratch. */
replog_status duty_put_checked(struct duty *d, const struct archive_name *name,
                               struct slice content, struct buffer *scratch, replog_error *err);

#endif
