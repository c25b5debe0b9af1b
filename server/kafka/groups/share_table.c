#include "server/kafka/groups/share_table.h"

#include "base/check.h"
#include "base/clock.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/groups/group_store.h"
#include "server/kafka/groups/sorted.h"

#define GROW(array) CHECK_MEMORY(ARRAY_GROW((array).items, (array).n, (array).capacity))

struct job_time share_time(uint64_t now_ms) {
    return (struct job_time){now_ms, clock_wall_us()};
}

/* Queues a record of a group, or the deletion of its key. Returns the journal's mark. */
static uint64_t write_record(struct share_table *t, const struct share_group *g,
                             struct group_record r, bool exists) {
    r.name = g->name;
    group_record_put_key(journal_key(t->journal), &r);
    struct buffer *value = journal_value(t->journal);
    if (exists) group_record_put_value(value, &r);
    return journal_end(t->journal);
}

/* Returns a zeroed item that begins with a copy of its name, and counts its size. */
static void *new_named(struct share_table *t, size_t size_bytes, struct slice name) {
    uint8_t *item = calloc(1, size_bytes + name.size_bytes);
    CHECK_MEMORY(item);
    *(struct slice *)(void *)item =
        (struct slice){memcpy(item + size_bytes, name.data, name.size_bytes), name.size_bytes};
    t->size_bytes += size_bytes + name.size_bytes;
    return item;
}

/* ---- Waits */

void share_group_wait(struct share_group *g, struct share_wait *wait, struct connection *c) {
    if (!wait->c) LIST_INSERT_HEAD(&g->waits, wait, link);
    wait->c = c;
}

void share_wait_end(struct share_wait *wait) {
    if (wait->c) LIST_REMOVE(wait, link);
    wait->c = NULL;
}

static void wake_all(struct share_group *g) {
    for (struct share_wait *wait; (wait = LIST_FIRST(&g->waits)); share_wait_end(wait))
        connection_wake(wait->c);
}

/* ---- Queues */

static size_t pair_index(const struct share_group *g, uint64_t log_id) {
    size_t i = 0;
    ARRAY_SKIP_WHILE(i, g->pairs.n, g->pairs.items[i]->log_id < log_id);
    return i;
}

struct share_pair *share_table_pair(const struct share_group *g, uint64_t log_id) {
    const size_t i = pair_index(g, log_id);
    struct share_pair *pair = i < g->pairs.n ? g->pairs.items[i] : NULL;
    if (!pair || pair->log_id != log_id) return NULL;
    if (pair->settings_version != g->settings.version) {
        pair->settings_version = g->settings.version;
        pair->queue.window.consumer = g->settings.consumer;
        pair->queue.window.max_open = g->settings.max_open;
    }
    return pair;
}

static void save(struct share_table *t, struct share_pair *pair) {
    struct buffer runs = {0};
    struct group_record r = {
        RECORD_SHARE, .log_id = pair->log_id,
        .share = {slice_of_text(pair->log), .n_partitions = pair->n_partitions}};
    r.version = share_queue_describe(&pair->queue, &runs, &r.share);
    pair->saved_bytes = write_record(t, pair->group, r, true);
    pair->queue.has_changed = pair->queue.has_leased = false;
    buffer_free(&runs);
}

void share_table_note(struct share_table *t, struct share_pair *pair) {
    struct share_queue *q = &pair->queue;
    if (pair->settings_version) share_queue_settle(q);
    if (job_window_count(&q->window, SET_PARKED) && t->has_letters) *t->has_letters = true;
    if (!pair->is_busy && q->window.table.jobs) TAILQ_INSERT_TAIL(&t->busy, pair, of_busy);
    pair->is_busy = q->window.table.jobs != NULL;
    pair->is_wanted |= q->has_changed && share_queue_has_ready(q);
    if (q->has_changed) save(t, pair);
    if (pair->reader || !pair->is_wanted) return;
    pair->is_wanted = false;
    wake_all(pair->group);
}

static struct share_pair *add_pair(struct share_table *t, struct share_group *g, struct slice log,
                                   uint64_t log_id) {
    struct share_pair *pair = calloc(1, sizeof *pair + log.size_bytes + 1);
    CHECK_MEMORY(pair);
    pair->group = g;
    pair->log_id = log_id;
    pair->queue.window = (struct job_window){.all_jobs = &t->n_jobs, .is_share = true};
    memcpy(pair->log, log.data, log.size_bytes);
    GROW(g->pairs);
    sorted_insert(g->pairs.items, &g->pairs.n, pair_index(g, log_id), pair);
    t->size_bytes += sizeof *pair + log.size_bytes;
    return pair;
}

static void remove_pair(struct share_table *t, struct share_pair *pair) {
    struct share_group *g = pair->group;
    if (pair->is_busy) TAILQ_REMOVE(&t->busy, pair, of_busy);
    share_queue_free(&pair->queue);
    t->size_bytes -= sizeof *pair + strlen(pair->log);
    sorted_remove(g->pairs.items, &g->pairs.n, pair_index(g, pair->log_id));
    wake_all(g);
}

struct share_pair *share_table_place(struct share_table *t, struct share_group *g, const char *log,
                                     uint64_t log_id, uint64_t offset, int64_t n_partitions) {
    struct share_pair *pair = share_table_pair(g, log_id);
    if (!pair && !share_table_has_room(t, sizeof *pair)) return NULL;
    if (pair) remove_pair(t, pair);
    pair = add_pair(t, g, slice_of_text(log), log_id);
    pair->n_partitions = n_partitions;
    pair->queue.next_offset = offset;
    save(t, pair);
    pair->placed_bytes = pair->saved_bytes;
    return share_table_pair(g, log_id);
}

bool share_group_precedes(const struct share_group *g, uint64_t first_id, const char *log,
                          uint64_t log_id) {
    struct slice topic = {0}, other = {0};
    uint64_t index = 0;
    (void)topics_split_name(log, &topic, &index);
    for (size_t i = pair_index(g, first_id), end = pair_index(g, log_id); i < end; i++) {
        const struct share_pair *pair = g->pairs.items[i];
        if (pair->n_partitions > (int64_t)index) continue;
        (void)topics_split_name(pair->log, &other, &(uint64_t){0});
        if (slice_compare(topic, other) == 0) return true;
    }
    return false;
}

bool share_table_forget(struct share_table *t, struct share_group *g, uint64_t log_id) {
    struct share_pair *pair = share_table_pair(g, log_id);
    if (!pair) return false;
    (void)write_record(t, g, (struct group_record){RECORD_SHARE, .log_id = log_id}, false);
    remove_pair(t, pair);
    return true;
}

/* ---- Sessions */

struct share_session *share_table_session(const struct share_group *g, struct slice member) {
    return sorted_search(g->sessions.items, g->sessions.n, member, &(size_t){0});
}

struct share_session *share_table_open(struct share_table *t, struct share_group *g,
                                       struct slice member, uint64_t connection) {
    size_t at;
    if (sorted_search(g->sessions.items, g->sessions.n, member, &at) ||
        g->sessions.n >= GROUP_MAX_MEMBERS || !share_table_has_room(t, 0))
        return NULL;
    struct share_session *s = new_named(t, sizeof *s, member);
    s->turn = s->token = ++t->last_token;
    s->connection = connection;
    GROW(g->sessions);
    sorted_insert(g->sessions.items, &g->sessions.n, at, s);
    return s;
}

bool share_table_set_places(struct share_table *t, struct share_session *s,
                            const struct share_place *places, size_t n) {
    if (n > s->n_places && !share_table_has_room(t, (n - s->n_places) * sizeof *places))
        return false;
    CHECK_MEMORY((s->places = realloc(s->places, (n + 1) * sizeof *places)));
    if (n) memcpy(s->places, places, n * sizeof *places);
    t->size_bytes += (n - s->n_places) * sizeof *places;
    s->n_places = n;
    return true;
}

static void remove_session(struct share_table *t, struct share_group *g, size_t at) {
    struct share_session *s = g->sessions.items[at];
    t->size_bytes -= sizeof *s + s->member.size_bytes + s->n_places * sizeof *s->places;
    free(s->places);
    sorted_remove(g->sessions.items, &g->sessions.n, at);
    wake_all(g);
}

void share_table_close(struct share_table *t, struct share_group *g, struct slice member,
                       enum share_use use, uint64_t now_ms) {
    size_t at;
    const struct share_session *s = sorted_search(g->sessions.items, g->sessions.n, member, &at);
    if (!s) return;
    for (size_t i = 0; i < g->pairs.n; i++) {
        struct share_pair *pair = g->pairs.items[i];
        if (!pair->is_busy) continue;
        share_queue_release_all(&share_table_pair(g, pair->log_id)->queue, s->token, use,
                                share_time(now_ms));
        share_table_note(t, pair);
    }
    remove_session(t, g, at);
}

void share_table_disconnect(struct share_table *t, uint64_t connection, uint64_t now_ms) {
    for (size_t i = 0; i < t->groups.n; i++) {
        struct share_group *g = t->groups.items[i];
        for (size_t k = g->sessions.n; k-- > 0;)
            if (g->sessions.items[k]->connection == connection)
                share_table_close(t, g, g->sessions.items[k]->member, SHARE_RELEASE, now_ms);
    }
}

/* ---- Members */

struct share_member *share_table_member(const struct share_group *g, struct slice id) {
    return sorted_search(g->members.items, g->members.n, id, &(size_t){0});
}

static void remove_member(struct share_table *t, struct share_group *g, size_t at) {
    t->size_bytes -= g->members.items[at]->size_bytes;
    sorted_remove(g->members.items, &g->members.n, at);
}

static struct share_member *set_member(struct share_table *t, struct share_group *g,
                                       struct slice id, struct kafka_stored_share_member stored) {
    struct slice *texts[] = {&stored.rack, &stored.client, &stored.host, &stored.names};
    size_t size_bytes = sizeof(struct share_member), at;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) size_bytes += texts[i]->size_bytes;
    struct share_member *m = new_named(t, size_bytes, id);
    uint8_t *next = (uint8_t *)(m + 1);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; next += texts[i++]->size_bytes)
        if (texts[i]->data) texts[i]->data = memcpy(next, texts[i]->data, texts[i]->size_bytes);
    m->stored = stored;
    m->size_bytes = size_bytes + id.size_bytes;
    if (sorted_search(g->members.items, g->members.n, m->id, &at)) remove_member(t, g, at);
    GROW(g->members);
    sorted_insert(g->members.items, &g->members.n, at, m);
    return m;
}

struct share_member *share_table_put_member(struct share_table *t, struct share_group *g,
                                            struct slice id,
                                            const struct kafka_stored_share_member *stored) {
    (void)write_record(
        t, g, (struct group_record){RECORD_SHARE_MEMBER, .id = id, .share_member = *stored}, true);
    return set_member(t, g, id, *stored);
}

void share_table_remove_member(struct share_table *t, struct share_group *g, struct slice id) {
    size_t at;
    if (!sorted_search(g->members.items, g->members.n, id, &at)) return;
    (void)write_record(t, g, (struct group_record){RECORD_SHARE_MEMBER, .id = id}, false);
    remove_member(t, g, at);
    (void)share_table_next_epoch(t, g);
}

/* ---- Groups */

int64_t share_table_next_epoch(struct share_table *t, struct share_group *g) {
    g->epoch = g->epoch % INT32_MAX + 1;
    (void)write_record(t, g, (struct group_record){RECORD_SHARE_GROUP, .share_group = {g->epoch}},
                       true);
    return g->epoch;
}

void share_group_configure(struct share_group *g, const struct share_settings *s) {
    if (s->version > g->settings.version) g->settings = *s;
}

struct share_group *share_table_find(const struct share_table *t, struct slice name) {
    return sorted_search(t->groups.items, t->groups.n, name, &(size_t){0});
}

static struct share_group *find_or_add(struct share_table *t, struct slice name) {
    size_t at;
    struct share_group *g = sorted_search(t->groups.items, t->groups.n, name, &at);
    if (g) return g;
    GROW(t->groups);
    sorted_insert(t->groups.items, &t->groups.n, at, g = new_named(t, sizeof *g, name));
    return g;
}

struct share_group *share_table_add(struct share_table *t, struct slice name) {
    struct share_group *g = share_table_find(t, name);
    if (g || t->groups.n >= GROUPS_MAX || !share_table_has_room(t, sizeof *g)) return g;
    (void)share_table_next_epoch(t, g = find_or_add(t, name));
    return g;
}

static void remove_group(struct share_table *t, struct share_group *g) {
    size_t at;
    wake_all(g);
    while (g->pairs.n) remove_pair(t, g->pairs.items[g->pairs.n - 1]);
    while (g->members.n) remove_member(t, g, g->members.n - 1);
    while (g->sessions.n) remove_session(t, g, g->sessions.n - 1);
    free(g->pairs.items);
    free(g->members.items);
    free(g->sessions.items);
    t->size_bytes -= sizeof *g + g->name.size_bytes;
    if (sorted_search(t->groups.items, t->groups.n, g->name, &at))
        sorted_remove(t->groups.items, &t->groups.n, at);
}

/* The group's own key goes last, so an interrupted deletion can be repeated. */
void share_table_delete(struct share_table *t, struct share_group *g) {
    CHECK(g->members.n == 0);
    while (g->pairs.n) (void)share_table_forget(t, g, g->pairs.items[g->pairs.n - 1]->log_id);
    (void)write_record(t, g, (struct group_record){.kind = RECORD_SHARE_GROUP}, false);
    remove_group(t, g);
}

/* ---- The table's type */

static void init(void *table, struct journal *journal, uint64_t cluster_id) {
    struct share_table *t = table;
    (void)cluster_id;
    *t = (struct share_table){.journal = journal};
    TAILQ_INIT(&t->busy);
}

static void free_groups(void *table) {
    struct share_table *t = table;
    while (t->groups.n) remove_group(t, t->groups.items[t->groups.n - 1]);
    free(t->groups.items);
}

/* Stores new leases, for the figures of operators. Frees the memory that the jobs do not need. */
static void tidy(struct share_table *t, struct share_pair *pair) {
    struct job_table *jobs = &pair->queue.window.table;
    if (pair->queue.has_leased)
        save(t, pair);
    else
        job_table_shrink(jobs);
    if (jobs->n_used > jobs->n_removed) return;
    job_table_free(jobs);
    TAILQ_REMOVE(&t->busy, pair, of_busy);
    pair->is_busy = false;
}

static bool tick(void *table, uint64_t now_ms) {
    struct share_table *t = table;
    const bool is_second = now_ms >= t->second_ms + 1000;
    if (is_second) t->second_ms = now_ms;
    for (struct share_pair *pair = TAILQ_FIRST(&t->busy), *next;
         pair && !journal_is_behind(t->journal); pair = next) {
        next = TAILQ_NEXT(pair, of_busy);
        if (pair->queue.window.table.due_ms <= now_ms) {
            share_queue_expire(&share_table_pair(pair->group, pair->log_id)->queue,
                               share_time(now_ms));
            pair->is_wanted |= share_queue_has_ready(&pair->queue);
            share_table_note(t, pair);
        }
        if (is_second) tidy(t, pair);
    }
    for (size_t i = 0; is_second && i < t->groups.n; i++) {
        struct share_group *g = t->groups.items[i];
        for (size_t k = g->members.n; k-- > 0 && !journal_is_behind(t->journal);)
            if (now_ms >= g->members.items[k]->end_ms)
                share_table_remove_member(t, g, g->members.items[k]->id);
    }
    return false;
}

/* Deletes the queues of deleted logs. Those of logs that were created after `seq` stay. */
static void review(void *table, const struct topics *topics, uint64_t seq, uint64_t now_ms) {
    struct share_table *t = table;
    (void)now_ms;
    for (size_t i = 0; i < t->groups.n; i++)
        for (size_t k = t->groups.items[i]->pairs.n; k-- > 0;) {
            const struct share_pair *pair = t->groups.items[i]->pairs.items[k];
            const struct topic_log *log = topics_find(topics, slice_of_text(pair->log));
            if (pair->log_id <= seq && (!log || log->id != pair->log_id))
                (void)share_table_forget(t, pair->group, pair->log_id);
        }
}

static void load_record(struct share_table *t, const struct group_record *r, uint64_t now_ms) {
    struct share_group *g = find_or_add(t, r->name);
    if (r->kind == RECORD_SHARE_GROUP) g->epoch = r->share_group.epoch;
    if (r->kind == RECORD_SHARE_MEMBER)
        set_member(t, g, r->id, r->share_member)->end_ms =
            now_ms + (uint64_t)r->share_member.session_ms;
    if (r->kind != RECORD_SHARE) return;
    struct share_pair *pair = add_pair(t, g, r->share.log, r->log_id);
    pair->n_partitions = r->share.n_partitions;
    share_queue_load(&pair->queue, &r->share, share_time(now_ms));
    share_table_note(t, pair);
}

static replog_status load(void *table, struct slice key, struct slice value, uint64_t now_ms,
                          replog_error *err) {
    struct kafka_arena arena = {0};
    struct group_record r;
    replog_status status = group_store_decode(key, value, &arena, &r, err);
    if (!status) load_record(table, &r, now_ms);
    kafka_arena_free(&arena);
    return status;
}

const struct table_type share_table_type = {
    group_record_is_shared, init, load, review, tick, free_groups};
