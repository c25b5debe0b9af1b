#include "server/methods/logins.h"

#include <stdlib.h>

#include "access/login_messages.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "server/call/access_impl.h"
#include "server/methods/logins_turns.h"

enum {
    CONFIRM_MS = 1000, /* between two read indexes, and the deadline of each */
    SPACING_MS = 5,    /* the same for those that logins need */
    RETRY_MS = 50,
    INDEX_WAIT_MS = 3000, /* this and the next: of a login, until it fails */
    CHECK_WAIT_MS = 10000,
    TURN_MS = 20,
    REST_TIMES = 19, /* so wrong passwords get a twentieth of one core */
    MAX_WAITING = 16384,
    JOIN_MS = 3000
};
#define TOO_MANY "this member checks too many passwords: retry"
#define DESERTED "the client has left before the check"

struct logins {
    struct replica_request request; /* must be the first field */
    struct server *s;
    struct worker *worker;
    void (*review)(struct server *s);
    _Atomic uint64_t reviewed_version;

    struct mutex lock; /* guards the next six fields */
    struct login_queue arrived;
    size_t n_waiting;
    bool is_stopped, is_asking, has_answer, has_failed;

    /* For the worker. */
    struct login_queue asking;    /* for the read index */
    struct turns turns, checking; /* for their turn, and then for the hash of an unknown password */
    uint64_t asked_ms, turn_ms, rest_until_ns;
    size_t n_unconfirmed; /* as last logged */
};

static void wake(struct logins *l) {
    l->s->io.wake(l->s->io.ctx, l->worker);
}

/* Returns a copy, with a reference to its table. */
static struct users_and_acls take_stored(struct access *a) {
    mutex_lock(&a->lock);
    const struct users_and_acls stored = a->stored;
    (void)rights_ref(stored.rights);
    mutex_unlock(&a->lock);
    return stored;
}

void logins_adopt(struct server *s, struct rights *rights) {
    if (s->logins) access_adopt(s->access, rights, 0);
}

void logins_tick(struct server *s) {
    if (!s->logins) return;
    enum ailment ailment = replica_lacks(s->replica, NEED_STORE);
    logins_adopt(s, replica_rights(s->replica));
    access_note_unfilled(s->access, ailment > AILMENT_NO_LEADER && ailment <= AILMENT_SEEDING);
    if (access_version(s) != atomic_load(&s->logins->reviewed_version)) wake(s->logins);
}

/* ---- Outcomes */

void logins_note(struct server *s, const char *mechanism, const char *user, const char *peer,
                 const replog_error *outcome) {
    bool is_refused = outcome->status == REPLOG_UNAUTHENTICATED;
    stats_add(!outcome->status ? &s->stats.logins
              : is_refused     ? &s->stats.logins_refused
                               : &s->stats.logins_unavailable,
              1);
    if (!outcome->status)
        log_event(&s->log, LOG_INFO, "login", log_text("user", user),
                  log_text("mechanism", mechanism), log_client("address", peer));
    else
        log_problem(&s->log, LOG_WARN, is_refused ? "login_refused" : "login_unavailable",
                    log_object(log_client("address", peer)), log_text("user", user),
                    log_text("mechanism", mechanism), log_text("error", outcome->text));
}

static void conclude(struct server *s, struct login *login, replog_status status,
                     const char *text) {
    (void)error_set(&login->error, status, "%s", text);
    if (status || login->password.data)
        logins_note(s, login->mechanism ? login->mechanism : "PLAIN", login->ticket.user,
                    login->peer, &login->error);
}

static void finish(struct logins *l, struct login *login, replog_status status, const char *text) {
    mutex_lock(&l->lock);
    l->n_waiting--;
    mutex_unlock(&l->lock);
    conclude(l->s, login, status, text);
    login->done(login);
}

static void finish_first(struct logins *l, struct login_queue *queue, replog_status status,
                         const char *text) {
    struct login *login = STAILQ_FIRST(queue);
    STAILQ_REMOVE_HEAD(queue, link);
    finish(l, login, status, text);
}

static void expire(struct logins *l, struct login_queue *queue, uint64_t began_by_ms,
                   const char *text) {
    while (!STAILQ_EMPTY(queue) && STAILQ_FIRST(queue)->began_ms <= began_by_ms)
        finish_first(l, queue, REPLOG_UNAVAILABLE, text);
}

/* ---- Passwords */

/* Returns a number that all members have, and no client: it comes from the last credential. */
static uint64_t salt_secret(const struct users_and_acls *stored) {
    struct credential c;
    for (size_t i = rights_count(stored->rights); i-- > 0;) {
        const struct right *entry = stored->rights->items[i];
        if (entry->key.data[0] != RIGHT_CREDENTIAL || credential_decode(entry, &c))
            return hash64(entry->value.data, entry->value.size_bytes);
    }
    return 0;
}

void logins_find(struct server *s, const char *user, enum mechanism mechanism,
                 struct credential *credential, struct login_ticket *ticket) {
    const struct users_and_acls stored = take_stored(s->access);
    const struct right *entry = users_find(&stored, slice_of_text(user), mechanism);
    *ticket = entry ? users_ticket(entry) : (struct login_ticket){0};
    if (!entry || !credential_decode(entry, credential))
        *credential = credential_invent(mechanism, slice_of_text(user), salt_secret(&stored));
    rights_unref(stored.rights);
}

static bool is_recognized(struct access *a, struct login *login) {
    mutex_lock(&a->lock);
    const struct right *entry = users_recognize(&a->stored, login->user, login->password);
    if (entry) login->ticket = users_ticket(entry);
    mutex_unlock(&a->lock);
    return entry != NULL;
}

/* A refusal takes the same time for any name. */
static replog_status check_password(struct server *s, struct login *login) {
    const struct users_and_acls stored = take_stored(s->access);
    replog_status status = REPLOG_UNAUTHENTICATED;
    for (enum mechanism m = MECHANISM_SHA_256; m < MECHANISMS && status == REPLOG_UNAUTHENTICATED;
         m++) {
        struct right *entry = users_find(&stored, login->user, m);
        struct credential credential;
        if (entry) login->ticket = users_ticket(entry);
        if (!entry || !credential_decode(entry, &credential))
            credential = credential_invent(m, login->user, salt_secret(&stored));
        status = credential_check(&credential, login->password);
        if (status || !entry) continue;
        mutex_lock(&s->access->lock);
        users_remember(&stored, entry, login->password);
        mutex_unlock(&s->access->lock);
    }
    rights_unref(stored.rights);
    return status;
}

/* ---- Turns */

static void await_turn(struct logins *l, struct turns *turns, struct login *login) {
    if (!turns_add(turns, login)) finish(l, login, REPLOG_UNAVAILABLE, TOO_MANY);
}

/* Returns the next login that still waits, or NULL. Fails those before it. */
static struct login *take_waiting(struct logins *l, struct turns *turns, uint64_t now_ms) {
    for (struct login *login; (login = turns_take(turns));) {
        bool is_deserted = login->is_deserted(login);
        if (!is_deserted && now_ms < login->began_ms + CHECK_WAIT_MS) return login;
        finish(l, login, REPLOG_UNAVAILABLE, is_deserted ? DESERTED : TOO_MANY);
    }
    return NULL;
}

/* Returns the time until the next turn. */
static uint64_t take_turns(struct logins *l, uint64_t now_ms) {
    for (struct login *login;
         now_ms >= l->turn_ms && (login = take_waiting(l, &l->turns, now_ms));) {
        bool is_right =
            login->proof ? login->proof == PROOF_RIGHT : is_recognized(l->s->access, login);
        if (!is_right) l->turn_ms = now_ms + TURN_MS;
        if (is_right && !login->mechanism) login->password = (struct slice){0}; /* no new login */
        if (is_right || login->proof)
            finish(l, login, REPLOG_OK, "");
        else
            await_turn(l, &l->checking, login);
    }
    return l->turns.n ? l->turn_ms - now_ms : WORKER_SLEEPS;
}

/* Checks one password that has had its turn. Returns the time until the next check. */
static uint64_t check_next(struct logins *l, uint64_t now_ms) {
    uint64_t began_ns = clock_mono_ns();
    if (l->checking.n && began_ns < l->rest_until_ns)
        return (l->rest_until_ns - began_ns) / 1000000 + 1;
    struct login *login = take_waiting(l, &l->checking, now_ms);
    if (!login) return WORKER_SLEEPS;
    bool is_known = is_recognized(l->s->access, login);
    replog_status status = is_known ? REPLOG_OK : check_password(l->s, login);
    if (status) l->rest_until_ns = began_ns + (REST_TIMES + 1) * (clock_mono_ns() - began_ns);
    if (!status && !is_known) l->turn_ms = 0; /* its turn was no guess */
    finish(l, login, status,
           status == REPLOG_UNAVAILABLE ? "out of memory"
           : status                     ? LOGIN_REFUSAL
                                        : "");
    return 0;
}

/* ---- Confirmations */

static void indexed(struct replica_request *request, const struct replica_reply *reply) {
    struct logins *l = (struct logins *)(void *)request;
    if (reply->status == REPLOG_OK)
        access_adopt(l->s->access, log_table_rights(reply->read_index.logs),
                     l->asked_ms + LOGINS_VALID_MS);
    mutex_lock(&l->lock);
    l->has_answer = true;
    l->has_failed = reply->status != REPLOG_OK;
    if (!l->is_stopped) wake(l);
    mutex_unlock(&l->lock);
}

static void admit_confirmed(struct logins *l) {
    for (struct login *login; (login = STAILQ_FIRST(&l->asking));) {
        STAILQ_REMOVE_HEAD(&l->asking, link);
        if (login->password.data || login->proof)
            await_turn(l, &l->turns, login);
        else
            finish(l, login, REPLOG_OK, "");
    }
}

/* Takes the last answer, and asks again when that is due. Returns the time until then. */
static uint64_t confirm(struct logins *l, const struct users_and_acls *stored, uint64_t now_ms) {
    const struct core_event event = {.type = CORE_EV_READ_INDEX, .read_index.needs_names = true};
    mutex_lock(&l->lock);
    bool is_confirmed = l->has_answer && !l->has_failed;
    l->is_asking &= !l->has_answer;
    l->has_answer = false;
    bool is_asking = l->is_asking, has_failed = l->has_failed;
    mutex_unlock(&l->lock);
    if (is_asking) return CONFIRM_MS;
    if (is_confirmed) admit_confirmed(l);
    mutex_lock(&l->lock);
    STAILQ_CONCAT(&l->asking, &l->arrived);
    mutex_unlock(&l->lock);
    bool is_awaited = !STAILQ_EMPTY(&l->asking);
    if (!is_awaited && !rights_decide_access(stored->rights) && !stored->is_doubtful)
        return WORKER_SLEEPS;
    uint64_t due_ms = l->asked_ms + (has_failed                          ? RETRY_MS
                                     : is_awaited || stored->is_doubtful ? SPACING_MS
                                                                         : CONFIRM_MS);
    if (now_ms < due_ms) return due_ms - now_ms;
    l->asked_ms = now_ms;
    bool is_queued = !replica_ask(l->s->replica, &l->request, &event, now_ms + CONFIRM_MS, NULL);
    mutex_lock(&l->lock);
    l->is_asking = is_queued;
    if (!is_queued) l->has_failed = true;
    mutex_unlock(&l->lock);
    return is_queued ? CONFIRM_MS : RETRY_MS;
}

/* ---- The worker */

static void warn_of_unconfirmed(struct logins *l, const struct users_and_acls *stored) {
    size_t n = stored->rights && stored->needs_trust ? stored->rights->n_unconfirmed : 0;
    if (n > l->n_unconfirmed)
        log_problem(&l->s->log, LOG_WARN, "rights_unconfirmed", log_u64("entries", n),
                    log_text("action", "they were made without TLS, and permit nothing here: see "
                                       "'replog acl confirm'"));
    l->n_unconfirmed = n;
}

static uint64_t step(void *user) {
    struct logins *l = user;
    uint64_t version = access_version(l->s), now_ms = clock_mono_ms();
    mutex_lock(&l->lock);
    bool is_stopped = l->is_stopped;
    mutex_unlock(&l->lock);
    if (is_stopped) return WORKER_ENDS;
    const struct users_and_acls stored = take_stored(l->s->access);
    if (atomic_exchange(&l->reviewed_version, version) != version) l->review(l->s);
    warn_of_unconfirmed(l, &stored);
    uint64_t wait_ms = confirm(l, &stored, now_ms);
    rights_unref(stored.rights);
    expire(l, &l->asking, now_ms - min_u64(now_ms, INDEX_WAIT_MS), ACLS_DOUBT);
    wait_ms = min_u64(wait_ms, take_turns(l, now_ms));
    return min_u64(wait_ms, check_next(l, now_ms));
}

replog_status logins_start(struct server *s, void (*review)(struct server *s), replog_error *err) {
    if (!s->access) return REPLOG_OK;
    struct logins *l = calloc(1, sizeof *l);
    if (!l) return error_no_memory(err, "the logins");
    *l = (struct logins){.request.done = indexed, .s = s, .review = review};
    mutex_init(&l->lock);
    STAILQ_INIT(&l->arrived);
    STAILQ_INIT(&l->asking);
    turns_init(&l->checking, random_u64());
    turns_init(&l->turns, random_u64());
    mutex_lock(&s->access->lock);
    for (int i = 0; i < 2; i++) s->access->stored.secret[i] = random_u64();
    mutex_unlock(&s->access->lock);
    access_adopt(s->access, NULL, 0);
    access_note_unfilled(s->access, true);
    l->reviewed_version = access_version(s); /* there are no ports yet */

    mutex_lock(&l->lock); /* the first step waits for `worker` */
    replog_status status =
        s->io.start(s->io.ctx, WORKER_LOGINS, "logins", step, l, &l->worker, err);
    mutex_unlock(&l->lock);
    if (status == REPLOG_OK)
        s->logins = l;
    else
        free(l);
    return status;
}

void logins_stop(struct server *s) {
    struct logins *l = s->logins;
    if (!l) return;
    mutex_lock(&l->lock);
    bool was_stopped = l->is_stopped;
    l->is_stopped = true;
    mutex_unlock(&l->lock);
    if (was_stopped || !s->io.join(s->io.ctx, l->worker, JOIN_MS)) return;
    STAILQ_CONCAT(&l->asking, &l->arrived);
    for (struct login *login; (login = turns_take(l->turns.n ? &l->turns : &l->checking));)
        STAILQ_INSERT_TAIL(&l->asking, login, link);
    expire(l, &l->asking, UINT64_MAX, "this member is stopping");
}

void logins_free(struct server *s) {
    if (!s->logins) return;
    s->io.release(s->io.ctx, s->logins->worker);
    mutex_destroy(&s->logins->lock);
    free(s->logins);
    s->logins = NULL;
}

/* ---- Logins */

/* Returns false if the login cannot wait. */
static bool enqueue(struct logins *l, struct login *login) {
    login->began_ms = clock_mono_ms();
    mutex_lock(&l->lock);
    bool has_room = !l->is_stopped && l->n_waiting < MAX_WAITING;
    if (has_room) {
        STAILQ_INSERT_TAIL(&l->arrived, login, link);
        l->n_waiting++;
        wake(l);
    }
    mutex_unlock(&l->lock);
    return has_room;
}

bool logins_begin(struct server *s, struct login *login) {
    if (!s->logins || login->password.size_bytes > PASSWORD_MAX_BYTES)
        conclude(s, login, login->password.data ? REPLOG_UNAUTHENTICATED : REPLOG_OK,
                 LOGIN_REFUSAL);
    else if (replica_lacks(s->replica, NEED_LOG) < AILMENT_NO_LEADER)
        conclude(s, login, REPLOG_UNAVAILABLE, ACLS_DOUBT);
    else if (enqueue(s->logins, login))
        return true;
    else
        conclude(s, login, REPLOG_UNAVAILABLE, TOO_MANY);
    return false;
}

struct deferred {
    struct login login; /* must be the first field */
    struct access *access;
    struct rpc_call *call;
};

static bool has_ended(const struct login *login) {
    return !rpc_call_is_open(((const struct deferred *)(const void *)login)->call);
}

static void decide(struct login *login) {
    struct deferred *d = (struct deferred *)(void *)login;
    if (login->error.status)
        rpc_abort(d->call, login->error.status, login->error.text);
    else
        access_note_proven(d->access, d->call);
    rpc_call_permit_again(d->call);
    rpc_call_unref(d->call);
    free(d);
}

void logins_defer(struct server *s, const struct rpc_call *call,
                  struct rpc_permission *permission) {
    struct deferred *d = calloc(1, sizeof *d);
    permission->is_deferred = d != NULL;
    if (!d) return;
    d->login =
        (struct login){.peer = rpc_call_peer(call), .done = decide, .is_deserted = has_ended};
    d->access = s->access;
    (void)users_split_header(rpc_call_metadata(call, "authorization"), &d->login.user,
                             &d->login.password);
    d->call = rpc_call_ref((struct rpc_call *)call);
    if (logins_begin(s, &d->login)) return;
    permission->is_deferred = false;
    permission->status = d->login.error.status;
    (void)snprintf(permission->text, sizeof permission->text, "%.190s", d->login.error.text);
    rpc_call_unref(d->call);
    free(d);
}
