/* state.h: the state of replogd that its services share.
 *
 * The replica's loop calls back into the services (reads_wake, requests' `done`) on any thread, but
 * only one at a time. */
#ifndef SERVER_CALL_STATE_H
#define SERVER_CALL_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "replica/replica.h"
#include "rpc/rpc.h"
#include "server/config/options.h"

struct access;
struct appends;
struct archiver;
struct carried_request;
struct forwards;
struct reads;
struct scans;
struct backups;
struct http;
struct group_board;
struct inventory_meter;
struct kafka_port;
struct logins;
struct status_cache;
struct usage;

/* The first field of all objects that rpc_call_user returns. In the first callback of a call this
 * is the server, later the object that the handler created for the call. */
enum user_kind { USER_SERVER, USER_OF_CALL };

struct server_stats {
    uint64_t started_us; /* time of day at server_start */
    _Atomic uint64_t reads_open, read_bytes, read_replies, read_searched_bytes, scans_open;
    _Atomic uint64_t appends_paced; /* appends with keys that were not admitted at once */
    _Atomic uint64_t logins, logins_refused, logins_unavailable, denials, access_changes;
    _Atomic uint64_t requests, requests_refused; /* of Read calls; the replica counts all other
                                                    requests */
};

/* Answers a call of Admin.Kafka. The methods cannot include the port, which uses them. */
typedef void carry_fn(struct kafka_port *port, struct rpc_call *call,
                      const struct carried_request *request, struct slice body);

struct server {
    enum user_kind kind; /* must be the first field; USER_SERVER */
    struct options options;
    struct topic_defaults topic_defaults; /* of the options; set by server_start */
    char **argv;                          /* of the process, which may have to start again */
    struct mutex signal_lock;             /* held while the process replaces itself */
    bool is_told_to_stop;                 /* under that lock */
    struct logger log;
    struct replica_io io; /* set before server_start */
    struct replica *replica;
    struct rpc_tls *tls;       /* NULL: no TLS */
    unsigned tls_checked;      /* rpc_tls_version of the certificate that was checked last */
    uint64_t expiry_warned_ms; /* time of the last warning that the certificate expires; 0: none */
    struct rpc_server *rpc;
    struct access *access; /* NULL: no TLS and no logins, so all calls are permitted */
    struct logins *_Atomic logins;
    struct appends *appends;
    struct archiver *archiver; /* NULL: the option archive is not set */
    struct forwards *forwards;
    struct usage *usage;
    struct kafka_port *_Atomic kafka; /* NULL before kafka_start */
    carry_fn *carry;                  /* set before `kafka` */
    struct reads *reads;
    struct scans *scans;
    struct backups *backups;
    size_t scan_reply_bytes; /* size of a reply to Scan; 0: 256 KiB. The simulator uses less */
    size_t read_reply_bytes; /* limit of a reply to Read; 0: 4 MiB. The simulator uses less */
    uint64_t pace_floor_ns;  /* see pace_new. Only the simulator sets it */
    struct http *http;
    struct inventory_meter *inventory;       /* NULL: the option http is not set */
    struct group_board *_Atomic group_board; /* likewise (status/group_figures.h) */
    struct status_cache *status_cache;
    _Atomic uint64_t retain_bytes, retain_ms; /* copies of the options, for other threads */
    atomic_bool retains_until_both;           /* of retention_needs_both, likewise */
    bool has_old_retention;                   /* see retention.h */
    atomic_bool is_started;   /* until then, the HTTP thread must not use the other fields */
    atomic_uint status_calls; /* number of open Status calls */
    atomic_size_t item_bytes; /* of the lists that wait for a read worker */
    uint64_t n_name_changes;  /* of struct topic_widths, at the last tick */
    struct mutex strays_lock;
    struct stray_bound *strays; /* under that lock (topics/strays.h); NULL until it is needed */
    struct server_stats stats;
};

#endif
