/* Each caller has an account, and so have its user and its client id, for the quotas that callers
 * share. The table has a reference to each account. */
#include "server/call/usage.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"

enum {
    SAMPLE_MS = 5000,
    IDLE_MS = 3600 * 1000, /* an unused account is forgotten after this time */
    LOOKS = 8,             /* for an unused account, when the table is full */
    MS = 1000000
};

struct account {
    _Atomic uint32_t refs;
    struct usage *all;
    struct account *payers[QUOTA_OF_CLIENT + 1]; /* by enum quota_scope; only of a pair */
    _Atomic uint64_t totals[USAGE_FIGURES];
    _Atomic uint64_t version;            /* of the quotas that `limits` are from */
    _Atomic uint64_t rates[QUOTA_KINDS]; /* of `limits` */
    struct share share;

    /* Under the table's lock. */
    struct quota_limit limits[QUOTA_KINDS];
    struct quota_bucket buckets[QUOTA_KINDS];
    LIST_ENTRY(account) of_hash;
    TAILQ_ENTRY(account) of_age;
    uint64_t used_ms;
    bool is_exempt; /* its last caller was */
    struct sample {
        uint64_t at_ms, totals[USAGE_FIGURES];
    } older, newer;

    uint64_t id;
    struct principal user;
    struct slice client;
    size_t key_bytes;
    char text[]; /* the key: the scope, the user, a NUL and the client id. Both subjects follow */
};

struct usage {
    _Atomic uint64_t version; /* rises with each change of `quotas` */
    uint64_t seed;
    struct shares shares;
    struct mutex lock; /* guards all fields below */
    struct rights *quotas;
    uint64_t sampled_ms, last_id;
    size_t n;
    TAILQ_HEAD(, account) by_age; /* the longest idle one comes first */
    LIST_HEAD(, account) by_hash[USAGE_MAX_ACCOUNTS];
};

/* ---- Accounts */

static struct account *ref(struct account *a) {
    if (a) (void)atomic_fetch_add(&a->refs, 1);
    return a;
}

static void unref(struct account *a) {
    if (!a || atomic_fetch_sub(&a->refs, 1) > 1) return;
    unref(a->payers[QUOTA_OF_USER]);
    unref(a->payers[QUOTA_OF_CLIENT]);
    free(a);
}

static void remove_locked(struct usage *all, struct account *a) {
    LIST_REMOVE(a, of_hash);
    TAILQ_REMOVE(&all->by_age, a, of_age);
    all->n--;
    unref(a);
}

static void touch_locked(struct usage *all, struct account *a, uint64_t now_ms) {
    TAILQ_REMOVE(&all->by_age, a, of_age);
    TAILQ_INSERT_TAIL(&all->by_age, a, of_age);
    a->used_ms = now_ms;
}

/* Accounts in use stay. The limits of connections and calls bound their number. */
static void make_room_locked(struct usage *all, uint64_t now_ms) {
    for (int i = 0; i < LOOKS && all->n >= USAGE_MAX_ACCOUNTS; i++) {
        struct account *a = TAILQ_FIRST(&all->by_age);
        if (a->refs == 1) // NOLINT(clang-analyzer-unix.Malloc): a freed one has left the list
            remove_locked(all, a);
        else
            touch_locked(all, a, now_ms);
    }
}

static struct account *account_new(struct slice key, struct principal user) {
    struct account *a = calloc(1, sizeof *a + key.size_bytes + 1 + strlen(user.subject) + 1 +
                                      strlen(user.java_subject) + 1);
    if (!a) return NULL;
    memcpy(a->text, key.data, a->key_bytes = key.size_bytes);
    char *subject = a->text + key.size_bytes + 1, *java = stpcpy(subject, user.subject) + 1;
    (void)stpcpy(java, user.java_subject);
    a->user = (struct principal){a->text + 1, subject, java, ""};
    a->client = slice_of_text(strchr(a->user.name, 0) + 1);
    a->refs = 1;
    return a;
}

/* Returns a reference, or NULL if out of memory. */
static struct account *find_locked(struct usage *all, enum quota_scope scope, struct principal user,
                                   struct slice client, uint64_t now_ms) {
    uint8_t key[1 + 2 * USAGE_NAME_BYTES];
    size_t n = scope == QUOTA_OF_CLIENT ? 0 : strnlen(user.name, QUOTA_MAX_NAME_BYTES);
    key[0] = (uint8_t)scope;
    memcpy(key + 1, user.name, n);
    key[n + 1] = 0;
    n += 2;
    if (scope != QUOTA_OF_USER && client.size_bytes) {
        memcpy(key + n, client.data, client.size_bytes);
        n += client.size_bytes;
    }
    const size_t place = hash128(key, n, all->seed).low % USAGE_MAX_ACCOUNTS;
    struct account *a = LIST_FIRST(&all->by_hash[place]);
    while (a && (a->key_bytes != n || memcmp(a->text, key, n) != 0)) a = LIST_NEXT(a, of_hash);
    if (a) touch_locked(all, a, now_ms);
    if (a || !(a = account_new((struct slice){key, n}, user))) return ref(a);
    if (scope == QUOTA_OF_PAIR) {
        a->payers[QUOTA_OF_PAIR] = a;
        a->payers[QUOTA_OF_USER] = find_locked(all, QUOTA_OF_USER, user, client, now_ms);
        a->payers[QUOTA_OF_CLIENT] = find_locked(all, QUOTA_OF_CLIENT, user, client, now_ms);
        if (!a->payers[QUOTA_OF_USER] || !a->payers[QUOTA_OF_CLIENT]) {
            unref(a);
            return NULL;
        }
    }
    make_room_locked(all, now_ms);
    a->all = all;
    if (scope == QUOTA_OF_PAIR) a->id = ++all->last_id;
    a->older.at_ms = a->newer.at_ms = a->used_ms = now_ms;
    LIST_INSERT_HEAD(&all->by_hash[place], a, of_hash);
    TAILQ_INSERT_TAIL(&all->by_age, a, of_age);
    all->n++;
    return ref(a);
}

/* ---- Callers */

static struct slice counted_part(struct slice client) {
    if (!client.data) return (struct slice){0};
    return (struct slice){client.data, strnlen((const char *)client.data,
                                               min_u64(client.size_bytes, QUOTA_MAX_NAME_BYTES))};
}

struct caller usage_open(struct server *s, struct principal user, struct slice client,
                         bool is_exempt) {
    struct usage *all = s->usage;
    const uint64_t now_ms = clock_mono_ms();
    mutex_lock(&all->lock);
    struct account *a = find_locked(all, QUOTA_OF_PAIR, user, counted_part(client), now_ms);
    if (a) a->is_exempt = is_exempt;
    mutex_unlock(&all->lock);
    if (!a) return (struct caller){0};
    const bool is_anonymous = strcmp(user.name, QUOTA_ANONYMOUS) == 0;
    return (struct caller){a, &a->payers[is_anonymous ? QUOTA_OF_PAIR : QUOTA_OF_USER]->share,
                           is_exempt};
}

struct caller usage_copy(struct caller caller) {
    (void)ref(caller.account);
    return caller;
}

void usage_close(struct caller *caller) {
    unref(caller->account);
    *caller = (struct caller){0};
}

bool usage_has_client(struct caller caller, struct slice client) {
    return caller.account && slice_compare(caller.account->client, counted_part(client)) == 0;
}

void usage_add(struct caller caller, enum usage_figure figure, uint64_t n) {
    if (caller.account) stats_add(&caller.account->totals[figure], n);
}

/* ---- Turns */

static void review_locked(struct account *a) {
    if (a->version == a->all->version) return;
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        a->limits[kind] = quota_find(a->all->quotas, a->user, a->client, kind);
        a->rates[kind] = a->limits[kind].rate;
    }
    a->version = a->all->version;
}

static uint64_t rate_of(struct caller caller, enum quota_kind kind) {
    struct account *a = caller.account;
    if (!a || caller.is_exempt) return 0;
    if (a->version != a->all->version) {
        mutex_lock(&a->all->lock);
        review_locked(a);
        mutex_unlock(&a->all->lock);
    }
    return a->rates[kind];
}

static uint64_t future_ms(uint64_t at_ns, uint64_t now_ns) {
    return at_ns > now_ns ? at_ns / MS + 1 : 0;
}

static struct turn take_turn(struct caller caller, enum quota_kind kind, uint64_t size_bytes) {
    if (!rate_of(caller, kind)) return (struct turn){0};
    struct account *a = caller.account;
    const uint64_t now_ns = clock_mono_ns();
    mutex_lock(&a->all->lock);
    const struct quota_limit limit = a->limits[kind];
    struct quota_bucket *b = &a->payers[limit.scope]->buckets[kind];
    struct turn turn = {.rate = limit.rate};
    if (limit.rate) {
        turn.begin_ms = future_ms(quota_next_ns(b, limit.rate, now_ns), now_ns);
        turn.end_ms = future_ms(quota_charge(b, limit.rate, size_bytes, now_ns), now_ns);
    }
    mutex_unlock(&a->all->lock);
    return turn;
}

struct turn usage_peek(struct caller caller, enum quota_kind kind) {
    return take_turn(caller, kind, 0);
}

struct turn usage_charge(struct caller caller, enum quota_kind kind, uint64_t size_bytes) {
    usage_add(caller, USAGE_BYTES + kind, size_bytes);
    usage_add(caller, USAGE_REQUESTS + kind, 1);
    return take_turn(caller, kind, size_bytes);
}

uint64_t usage_wait_ms(struct caller caller, enum quota_kind kind, struct turn turn,
                       uint64_t at_ms) {
    if (!at_ms || rate_of(caller, kind) != turn.rate) return 0;
    return at_ms - min_u64(at_ms, clock_mono_ms());
}

/* ---- The table */

replog_status usage_start(struct server *s, replog_error *err) {
    struct usage *all = s->usage = calloc(1, sizeof *all);
    if (!all) return error_no_memory(err, "the usage of callers");
    all->seed = clock_mono_ns() ^ clock_wall_us();
    mutex_init(&all->lock);
    shares_init(&all->shares);
    TAILQ_INIT(&all->by_age);
    return REPLOG_OK;
}

struct shares *usage_shares(const struct server *s) {
    return &s->usage->shares;
}

void usage_free(struct server *s) {
    struct usage *all = s->usage;
    if (!all) return;
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed one has left the list
    while (all->n) remove_locked(all, TAILQ_FIRST(&all->by_age));
    rights_unref(all->quotas);
    mutex_destroy(&all->lock);
    free(all);
    s->usage = NULL;
}

static void sample_locked(struct usage *all, uint64_t now_ms) {
    all->sampled_ms = now_ms;
    for (struct account *a = TAILQ_FIRST(&all->by_age), *next; a; a = next) {
        next = TAILQ_NEXT(a, of_age);
        a->older = a->newer;
        a->newer.at_ms = now_ms;
        for (size_t i = 0; i < USAGE_FIGURES; i++) a->newer.totals[i] = stats_get(&a->totals[i]);
        if (a->refs > 1)
            a->used_ms = now_ms;
        else if (now_ms >= a->used_ms + IDLE_MS)
            remove_locked(all, a);
    }
}

/* A member whose store is being filled keeps the quotas that it had. */
void usage_tick(struct server *s) {
    struct usage *all = s->usage;
    struct rights *quotas = replica_rights(s->replica), *old = NULL;
    const uint64_t now_ms = clock_mono_ms();
    mutex_lock(&all->lock);
    if (quotas && (!all->quotas || quotas->seq > all->quotas->seq)) {
        old = all->quotas;
        all->quotas = rights_ref(quotas);
        all->version++;
    }
    if (now_ms >= all->sampled_ms + SAMPLE_MS) sample_locked(all, now_ms);
    mutex_unlock(&all->lock);
    rights_unref(old);
}

static void describe_locked(struct account *a, uint64_t now_ms, struct usage_row *row) {
    const double seconds = (double)max_u64(now_ms - min_u64(now_ms, a->older.at_ms), 1000) / 1000;
    review_locked(a);
    row->id = a->id;
    memcpy(row->user, a->user.name, strlen(a->user.name));
    memcpy(row->client, a->client.data, a->client.size_bytes);
    if (!a->is_exempt) memcpy(row->limits, a->limits, sizeof row->limits);
    for (size_t i = 0; i < USAGE_FIGURES; i++) {
        row->totals[i] = stats_get(&a->totals[i]);
        row->rates[i] = (double)(row->totals[i] - a->older.totals[i]) / seconds;
    }
}

static int compare_rows(const void *left, const void *right) {
    const struct usage_row *a = left, *b = right;
    const double more = b->rates[USAGE_BYTES] + b->rates[USAGE_BYTES + 1] - a->rates[USAGE_BYTES] -
                        a->rates[USAGE_BYTES + 1];
    const int order = more != 0 ? (more > 0) - (more < 0) : strcmp(a->user, b->user);
    return order ? order : strcmp(a->client, b->client);
}

struct usage_row *usage_list(struct server *s, const char *user, size_t *n) {
    struct usage *all = s->usage;
    const uint64_t now_ms = clock_mono_ms();
    *n = 0;
    mutex_lock(&all->lock);
    struct account **listed = calloc(all->n + 1, sizeof(void *));
    for (struct account *a = TAILQ_FIRST(&all->by_age); listed && a; a = TAILQ_NEXT(a, of_age))
        if (a->payers[QUOTA_OF_PAIR] && (!user || strcmp(a->user.name, user) == 0))
            listed[(*n)++] = ref(a);
    mutex_unlock(&all->lock);
    struct usage_row *rows = listed ? calloc(*n + 1, sizeof *rows) : NULL;
    for (size_t i = 0; i < *n; i++) { /* each new call needs the lock, so it is held only briefly */
        mutex_lock(&all->lock);
        if (rows) describe_locked(listed[i], now_ms, &rows[i]);
        mutex_unlock(&all->lock);
        unref(listed[i]);
    }
    free(listed);
    if (!rows) *n = 0;
    if (rows) qsort(rows, *n, sizeof *rows, compare_rows);
    return rows;
}
