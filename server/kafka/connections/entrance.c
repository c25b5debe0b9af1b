#include "server/kafka/connections/entrance.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/error.h"
#include "server/kafka/connections/chore.h"
#include "server/kafka/connections/request.h"

/* GRACE_MS outlasts the start of a cluster, and an election with several rounds. */
enum { GRACE_MS = 2000, LOOK_MS = 250 };

struct door {
    struct entrance *entrance;
    const char *name;
    const struct transport *transport;
    struct listener *listener;
};

struct entrance {
    struct chore chore; /* must be the first field */
    const struct transport *transport;
    accept_fn *accepted;
    atomic_bool has_delayed; /* entrance_note_delay was called since the member became unfit */
    uint64_t closing_ms;     /* the end of GRACE_MS, only for the chore; 0: the member is fit */
    struct mutex lock;       /* guards the rest; taken before that of the port */
    struct door doors[LISTENERS_MAX];
    size_t n_open; /* 0: the port is closed */
    bool is_stopped;
};

static uint32_t on_accepted(void *user, struct byte_stream *stream) {
    const struct door *door = user;
    return door->entrance->accepted(door->entrance->chore.port, door->name, stream);
}

static void stop_locked(struct entrance *e) {
    while (e->n_open > 0) {
        const struct door *door = &e->doors[--e->n_open];
        door->transport->stop(door->listener);
    }
}

/* Opens all listeners, or none. */
static replog_status listen_locked(struct entrance *e, replog_error *err) {
    struct kafka_port *port = e->chore.port;
    const struct listeners *all = &port->s->options.kafka_bound;
    atomic_store(&port->is_closed, false);
    for (; e->n_open < all->n; e->n_open++) {
        struct door *door = &e->doors[e->n_open];
        const char *name = all->items[e->n_open].name;
        bool is_plain = port->s->tls && options_take_passwords(&port->s->options, name);
        *door = (struct door){e, name, is_plain ? &transport_tcp : e->transport, NULL};
        replog_status status =
            door->transport->listen(door->transport, all->items[e->n_open].address, on_accepted,
                                    door, &door->listener, &(uint16_t){0}, err);
        if (status == REPLOG_OK) continue;
        stop_locked(e);
        return status;
    }
    return REPLOG_OK;
}

static void open_locked(struct entrance *e) {
    struct logger *log = &e->chore.port->s->log;
    replog_error err;
    bool has_opened = listen_locked(e, &err) == REPLOG_OK;
    replica_set_kafka_failure(e->chore.port->s->replica, !has_opened);
    if (has_opened)
        log_event(log, LOG_INFO, "kafka_port_opened");
    else
        log_problem(log, LOG_ERROR, "kafka_port_closed", log_text("reason", err.text));
}

static void close_locked(struct entrance *e, enum ailment ailment) {
    struct kafka_port *port = e->chore.port;
    stop_locked(e);
    atomic_store(&port->is_closed, true);
    mutex_lock(&port->lock);
    for (struct connection *c = TAILQ_FIRST(&port->connections); c; c = TAILQ_NEXT(c, of_port))
        connection_wake(c);
    mutex_unlock(&port->lock);
    log_event(&port->s->log, LOG_WARN, "kafka_port_closed",
              log_text("reason", fitness_text(ailment)));
}

/* A slow member can often still name the leader, so it closes only once it has delayed a client. A
 * member with a stuck loop closes at once, because no tick would end GRACE_MS. */
static bool must_close(struct entrance *e, enum ailment ailment, uint64_t now_ms) {
    bool is_only_slow = ailment == AILMENT_BEHIND || fitness_is_stall(ailment);
    if (!e->closing_ms) e->closing_ms = now_ms + GRACE_MS;
    return ailment == AILMENT_LOOP_STANDS ||
           (now_ms >= e->closing_ms && (!is_only_slow || atomic_load(&e->has_delayed)));
}

static void run(struct chore *chore) {
    struct entrance *e = (struct entrance *)(void *)chore;
    enum ailment ailment = replica_lacks(chore->port->s->replica, NEED_STORE);
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&e->lock);
    if (ailment == AILMENT_NONE) {
        e->closing_ms = 0;
        atomic_store(&e->has_delayed, false);
        if (!e->n_open && !e->is_stopped) open_locked(e);
    } else if (e->n_open && must_close(e, ailment, now_ms)) {
        close_locked(e, ailment);
    }
    mutex_unlock(&e->lock);
    chore_plan(chore, READ_KAFKA, now_ms + LOOK_MS);
}

replog_status entrance_start(struct kafka_port *port, const struct transport *transport,
                             accept_fn *accepted, replog_error *err) {
    struct entrance *e = port->entrance = calloc(1, sizeof *e);
    if (!e) return error_no_memory(err, "the Kafka port");
    chore_init(&e->chore, port, run);
    chore_plan(&e->chore, READ_KAFKA, 0);
    e->transport = transport;
    e->accepted = accepted;
    mutex_init(&e->lock);
    mutex_lock(&e->lock);
    replog_status status = listen_locked(e, err);
    mutex_unlock(&e->lock);
    return status;
}

void entrance_free(struct entrance *e) {
    if (e) mutex_destroy(&e->lock);
    free(e);
}

void entrance_stop(struct entrance *e) {
    if (!e) return;
    mutex_lock(&e->lock);
    stop_locked(e);
    e->is_stopped = true;
    mutex_unlock(&e->lock);
}

void entrance_review(struct entrance *e) {
    chore_wake(&e->chore);
}

void entrance_tick(struct entrance *e, uint64_t now_ms) {
    chore_tick(&e->chore, now_ms);
}

void entrance_note_delay(struct entrance *e) {
    atomic_store(&e->has_delayed, true);
}
