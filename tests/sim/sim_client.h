/* sim_client.h: the clients of a run. Each one is a process with the real client library: it
 * appends, reads, and sometimes truncates the log. Clients die and start again. sim_client.c has
 * their lives, sim_client_work.c their work. Included only by sim_client*.c. */
#ifndef SIM_CLIENT_H
#define SIM_CLIENT_H

#include "replog/client.h"
#include "sim.h"
#include "sim_oracle_logs.h"
#include "sim_thread.h"

enum { SIM_LAST_MS = 800 }; /* between the end of the last call and the end of the run */

/* The behaviour during one life, drawn at its start. */
struct sim_style {
    replog_client_options options;
    unsigned percent_leader, percent_all, percent_single, percent_keyed, percent_deletes;
    unsigned percent_sync, percent_huge, percent_named;
    uint32_t most_records, value_min, value_max;
    uint64_t pause_us;      /* average time between two actions, or between bursts of appends */
    uint32_t most_in_burst; /* of appends */
    uint64_t get_us;        /* maximum time between two Gets */
    unsigned appenders, readers, getters;
    bool operates, backs_up;
    unsigned most_truncate_percent; /* of the log */
};

struct sim_open_append;

struct sim_client {
    struct sim_process process;
    struct sim *sim;
    uint64_t rng, life;
    replog_client *lib;
    replog_client *logs[SIM_N_LOGS + 1]; /* its handles, by the number of the log */
    struct sim_style style;
    bool leaving;                 /* the life ends: start nothing new */
    unsigned n_tasks;             /* running threads, without the main one */
    uint64_t answered_us;         /* when its last append ended */
    struct sim_open_append *open; /* appends without an answer */
    uint64_t share_until_us;      /* when its share of a slow store has covered all its appends */
    uint64_t all_ended_us;        /* when its last append with ACK ALL ended */
    uint64_t named_session;       /* the id in this life; 0: the client has not learned it */
    bool finished, verifies;
    bool knows_all;    /* has the addresses of all members, so that it works although some are
                          lost */
    const char *doing; /* the current action of the main thread, for messages */
};

/* The work of one thread. */
struct sim_task {
    struct sim_client *client;
    unsigned number; /* among the threads of its kind */
};
void sim_appender(void *task);
void sim_reader(void *task);
void sim_getter(void *task);
void sim_operator(void *task);
/* Checks what must work when all faults have ended. */
void sim_verify(struct sim_client *c);
/* Marks the open appends as lost, because their process has died. */
void sim_client_lose_appends(struct sim_client *c);
/* Returns the timeout for a call that starts now. It ends before the run does. */
uint32_t sim_client_timeout_ms(const struct sim_client *c);
/* Returns true if an append of another client has ended at this time or later. */
bool sim_client_others_append(const struct sim_client *c, uint64_t since_us);
/* Moves the end of the run by the time since then, so that no later check is left out. */
void sim_client_regain_time(const struct sim_client *c, uint64_t since_us);
/* Returns true if the client may start something new. */
bool sim_client_goes_on(const struct sim_client *c);

#endif
