/* A consumer with a fetch session, which reads at any member and obeys preferred replicas. */
#include <inttypes.h>

#include "kafka/batches/batch.h"
#include "kafka/codec.h"
#include "sim_impl.h"
#include "sim_kafka.h"
#include "sim_node.h"
#include "sim_oracle_kafka.h"
#include "sim_port.h"

enum { N_TOPICS = 2, CALL_MS = 3000, RETRY_US = 50000, TRIES = 40 };
static const unsigned logs[N_TOPICS] = {SIM_LASTING_TOPIC, SIM_OTHER_TOPIC};

struct position {
    bool is_wanted, is_in_session;
    int64_t offset, sent_offset;
    int64_t start_offset, end_offset; /* of the last answer; -1: the next reply must have one */
    int64_t stable_offset;
};

struct session_reader {
    struct sim_kafka k;
    struct site site; /* whose rack it names */
    int64_t session, epoch, max_bytes;
    struct position positions[N_TOPICS];
    bool reads_committed;
    /* Of the last fetch */
    uint64_t floor, next_member;
    struct replica_view before; /* of its member; term 0: that did not run */
    bool has_waited;
};

static void require(const struct session_reader *x, bool is_right, const char *rule,
                    const char *fault) {
    if (!is_right) sim_fail(x->k.t->sim, "[%s] member %" PRIu64 " %s", rule, x->k.member, fault);
}

static void view_member(const struct session_reader *x, struct replica_view *view) {
    struct replica *replica = sim_member(x->k.t->sim, x->k.member)->replica;
    view->term = 0;
    if (replica) replica_view(replica, view);
}

/* ---- Requests */

static void send_fetch(struct session_reader *x, uint32_t wait_ms) {
    struct kafka_fetch_partition partitions[N_TOPICS];
    struct kafka_fetch_topic topics[N_TOPICS];
    struct kafka_forgotten_topic forgotten[N_TOPICS];
    struct kafka_index first = {0};
    struct kafka_fetch_request request = {.max_wait_ms = wait_ms,
                                          .min_bytes = 1,
                                          .isolation_level = x->reads_committed,
                                          .max_bytes = x->max_bytes,
                                          .session_id = x->session,
                                          .session_epoch = x->epoch,
                                          .topics.items = topics,
                                          .forgotten_topics_data.items = forgotten,
                                          .rack_id = slice_of_text(x->site.rack)};
    for (size_t i = 0; i < N_TOPICS; i++) {
        struct position *p = &x->positions[i];
        struct slice name = slice_of_text(sim_log_name(logs[i]));
        bool is_new = x->epoch == 0 || !p->is_in_session;
        partitions[i] = (struct kafka_fetch_partition){.fetch_offset = p->offset,
                                                       .partition_max_bytes = 1 << 20};
        if (p->is_wanted && (is_new || p->offset != p->sent_offset))
            topics[request.topics.n++] = (struct kafka_fetch_topic){name, {0}, {&partitions[i], 1}};
        if (!p->is_wanted && !is_new)
            forgotten[request.forgotten_topics_data.n++] =
                (struct kafka_forgotten_topic){name, {0}, {&first, 1}};
        if (is_new) p->end_offset = -1;
        p->is_in_session = p->is_wanted;
        p->sent_offset = p->offset;
    }
    x->floor = sim_oracle_log_end(x->k.t->sim);
    x->has_waited = wait_ms > 0;
    x->next_member = x->k.member;
    view_member(x, &x->before);
    sim_kafka_send(&x->k, "Fetch", &request);
}

static void send_wrong_epoch(struct session_reader *x) {
    const struct kafka_fetch_request request = {.session_id = x->session,
                                                .session_epoch = x->epoch + 1};
    const struct kafka_fetch_reply *reply = sim_kafka_call(&x->k, "Fetch", &request);
    require(x, !reply || reply->error_code == KAFKA_INVALID_FETCH_SESSION_EPOCH, "kafka-session",
            "accepts a fetch after one that it has not seen");
}

/* ---- Replies */

/* A member that was heard within ago_ms may have lost its connection since. */
static bool was_online(const struct replica_view *view, uint64_t id, uint64_t ago_ms) {
    for (const struct replica_member *m = view->peers; m < view->peers + view->n_peers; m++)
        if (m->id == id && (m->online || m->silence_ms < ago_ms)) return true;
    return false;
}

static void check_role(const struct session_reader *x, const struct kafka_fetched_partition *got) {
    struct sim *sim = x->k.t->sim;
    struct replica_view after;
    view_member(x, &after);
    if (!after.term || after.term != x->before.term || after.role != x->before.role) return;
    require(x, after.role != RAFT_FOLLOWER || got->error_code != KAFKA_OFFSET_OUT_OF_RANGE,
            "kafka-follower", "follows, but makes a consumer reset its offset");
    if (after.role != RAFT_LEADER || got->preferred_read_replica < 0) return;
    uint64_t id = (uint64_t)got->preferred_read_replica;
    const struct site site = sim_port_site(sim, id);
    require(x, site.spreads_reads || (site.rack[0] && strcmp(site.rack, x->site.rack) == 0),
            "kafka-follower", "sends a consumer to a member that does not want it");
    uint64_t passed_ms = after.now_ms - x->before.now_ms + 1;
    require(x, was_online(&x->before, id, 0) || was_online(&after, id, passed_ms), "kafka-follower",
            "sends a consumer to an absent member");
}

int64_t sim_kafka_offset_after(struct slice batches, int64_t offset) {
    for (size_t at = 0; at < batches.size_bytes;) {
        const uint8_t *batch = batches.data + at;
        offset = kafka_get(batch, 8) + kafka_get(batch + KAFKA_AT_LAST_DELTA, 4) + 1;
        at += KAFKA_AT_LEADER_EPOCH + (size_t)kafka_get(batch + KAFKA_AT_LENGTH, 4);
    }
    return offset;
}

static void take_answer(struct session_reader *x, size_t i,
                        const struct kafka_fetched_partition *got) {
    struct position *p = &x->positions[i];
    const struct sim_partition a = {.log = logs[i],
                                    .floor = x->floor,
                                    .error = (enum kafka_error)got->error_code,
                                    .start_offset = got->log_start_offset,
                                    .end_offset = got->high_watermark,
                                    .offset = p->offset,
                                    .batches = got->records,
                                    .time_ms = -1,
                                    .stable_offset = got->last_stable_offset,
                                    .reads_committed = x->reads_committed};
    require(x, p->is_in_session, "kafka-session", "answers for a forgotten partition");
    check_role(x, got);
    if (got->preferred_read_replica < 0) sim_oracle_partition(x->k.t->sim, &a);
    if (got->preferred_read_replica >= 0) x->next_member = (uint64_t)got->preferred_read_replica;
    if (got->error_code == KAFKA_NOT_LEADER) x->next_member = 0;
    p->start_offset = got->log_start_offset;
    p->end_offset = got->high_watermark;
    p->stable_offset = got->last_stable_offset;
    p->offset = sim_kafka_offset_after(got->records, p->offset);
    if (got->high_watermark < 0)
        p->offset = (int64_t)sim_oracle_log(x->k.t->sim, logs[i]).next_offset;
}

/* A reply without records, to a fetch that does not wait, omits only unchanged partitions. */
static void check_omitted(struct session_reader *x, size_t i, bool has_records) {
    const struct position *p = &x->positions[i];
    const struct kafka_fetched_partition same = {.log_start_offset = p->start_offset,
                                                 .high_watermark = p->end_offset,
                                                 .last_stable_offset = p->stable_offset,
                                                 .preferred_read_replica = -1};
    if (!p->is_in_session) return;
    require(x, p->end_offset >= 0, "kafka-session",
            "omits a partition that is new, or had an error");
    require(x, p->offset <= p->end_offset, "kafka-session", "omits an offset that is out of range");
    if (!has_records && !x->has_waited) take_answer(x, i, &same);
}

/* Returns false if the connection has ended. */
static bool take_fetch(struct session_reader *x) {
    const struct kafka_fetch_reply *reply = sim_kafka_receive(&x->k, "Fetch", CALL_MS);
    bool is_answered[N_TOPICS] = {0}, has_records = false;
    if (!reply) return false;
    require(x, !reply->error_code && reply->session_id > 0, "kafka-session", "refuses a session");
    x->session = reply->session_id;
    x->epoch++;
    for (size_t n = 0; n < reply->responses.n; n++) {
        const struct kafka_fetched_topic *topic = &reply->responses.items[n];
        size_t i = slice_compare(topic->name, slice_of_text(sim_log_name(logs[0]))) != 0;
        is_answered[i] = true;
        has_records |= topic->partitions.items->records.size_bytes > 0;
        take_answer(x, i, topic->partitions.items);
    }
    for (size_t i = 0; i < N_TOPICS; i++)
        if (!is_answered[i]) check_omitted(x, i, has_records);
    return true;
}

/* ---- Consumers */

static void begin(struct session_reader *x, struct sim_tenant *t) {
    *x = (struct session_reader){.max_bytes = sim_tenant_one_in(t, 4) ? 1 : 1 << 20};
    sim_kafka_init(&x->k, t, SIM_ADMIN);
    x->reads_committed = t->sim->has_txns && !sim_tenant_one_in(t, 3);
    x->site = sim_port_site(t->sim, sim_tenant_pick(t, 0, sim_n_nodes(t->sim)));
    for (size_t i = 0; i < N_TOPICS; i++)
        x->positions[i] =
            (struct position){.is_wanted = true, .offset = sim_kafka_draw_offset(t, logs[i])};
}

/* Connects to the member that the last reply has named, or else to the leader. */
static bool obey(struct session_reader *x) {
    if (x->k.conn && x->next_member == x->k.member) return true;
    sim_kafka_close(&x->k);
    x->epoch = 0;
    x->k.member = x->next_member;
    x->next_member = 0;
    return x->k.member ? sim_kafka_connect(&x->k) : sim_kafka_find_leader(&x->k);
}

void sim_kafka_seek_absent(struct sim_tenant *t) {
    const struct sim_member *leader = sim_member_leader(t->sim);
    struct replica_view view;
    struct session_reader x;
    uint64_t id = sim_tenant_pick(t, 1, sim_n_nodes(t->sim));
    if (leader) replica_view(leader->replica, &view);
    if (!leader || was_online(&view, id, 0)) return;
    begin(&x, t);
    x.site = sim_port_site(t->sim, id);
    x.next_member = leader->id;
    if (obey(&x)) {
        send_fetch(&x, 0);
        (void)take_fetch(&x);
    }
    sim_kafka_free(&x.k);
}

void sim_kafka_follow(struct sim_tenant *t) {
    struct session_reader x;
    begin(&x, t);
    while (sim_client_goes_on(t->client) && !sim_tenant_one_in(t, 60)) {
        size_t i = sim_tenant_pick(t, 0, N_TOPICS - 1);
        struct position *p = &x.positions[i];
        if (sim_tenant_one_in(t, p->is_wanted && p->end_offset >= 0 ? 20 : 4))
            p->is_wanted = !p->is_wanted;
        if (sim_tenant_one_in(t, 10)) p->offset = sim_kafka_draw_offset(t, logs[i]);
        if (x.k.conn && x.epoch > 0 && sim_tenant_one_in(t, 30)) send_wrong_epoch(&x);
        /* A consumer that disobeys shows how a session goes on after errors. */
        if ((!x.k.conn || sim_tenant_one_in(t, 2)) && !obey(&x)) break;
        send_fetch(&x, sim_tenant_one_in(t, 3) ? 300 : 0);
        if (!take_fetch(&x)) break;
        sim_thread_sleep(sim_tenant_pick(t, 0, t->pause_us));
    }
    sim_kafka_free(&x.k);
}

void sim_kafka_verify_session(struct sim_tenant *t) {
    struct session_reader x;
    struct sim_kafka writer;
    struct position *p = &x.positions[0];
    bool is_woken = false;
    begin(&x, t);
    x.positions[1].is_wanted = false;
    sim_kafka_init(&writer, t, SIM_ADMIN);
    for (int i = 0; i < TRIES && !is_woken && sim_logs_must_settle(t->sim); i++) {
        sim_logs_put_off_end(t->sim, 5000 * (uint64_t)CALL_MS);
        sim_thread_sleep(RETRY_US * (uint64_t)i);
        sim_kafka_close(&writer);
        p->offset = (int64_t)sim_oracle_log(t->sim, logs[0]).next_offset;
        if (!sim_kafka_find_leader(&writer) || !obey(&x)) continue;
        send_fetch(&x, 0);
        if (!take_fetch(&x) || x.next_member != x.k.member || p->offset != p->sent_offset) continue;
        send_fetch(&x, 60000);
        (void)sim_kafka_produce_one(&writer, logs[0]);
        is_woken = take_fetch(&x) && p->end_offset >= 0 && p->offset > p->sent_offset;
    }
    if (!is_woken && sim_logs_must_settle(t->sim))
        sim_fail(t->sim,
                 "[progress] the faults have ended, but a fetch session gets no new record");
    sim_kafka_free(&writer);
    sim_kafka_free(&x.k);
}
