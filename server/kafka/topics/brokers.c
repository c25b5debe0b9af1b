#include "server/kafka/topics/brokers.h"

#include <inttypes.h>

#include "server/kafka/connections/request.h"

/* A lost member stays a broker for longer than a consumer's heartbeat interval of 3 s; Kafka takes
 * 9 s. @platformatic/kafka looks for a new coordinator only after a connection to the old one has
 * failed. Without that address, it never commits again. */
enum { STAYS_LISTED_MS = 5000 };

/* Returns false for a member that is absent, or is still being filled and has closed its port.
 * Tools that ask every broker would wait for it. */
static bool can_serve(const struct replica_view *view, const struct replica_member *member) {
    const struct config_member *listed = config_find_directory(&view->config, member->incarnation);
    bool is_filling = listed && (listed->needed_seq || listed->is_released);
    if (is_filling && member->incarnation != view->leader_incarnation) return false;
    /* Followers send each other no messages. */
    return member->online || (view->role != RAFT_LEADER && member->stream);
}

bool brokers_find_address(const struct request *r, uint64_t incarnation,
                          char host[OPTIONS_ADDRESS_BYTES], uint16_t *port) {
    struct listeners all;
    (void)replica_kafka_listeners(r->s->replica, incarnation, &all);
    const char *address = listeners_find(&all, r->c->listener);
    return address && options_split_address(address, host, port);
}

bool brokers_has(const struct kafka_int32 *ids, size_t n, int64_t id) {
    for (size_t i = 0; i < n; i++)
        if (ids[i].value == id) return true;
    return false;
}

static void add_voter(struct brokers *m, int64_t id, bool is_connected) {
    size_t at = is_connected ? m->n_connected++ : m->n_voters;
    memmove(&m->voters[at + 1], &m->voters[at], (m->n_voters++ - at) * sizeof *m->voters);
    m->voters[at].value = id;
}

static void add_member(struct request *r, struct brokers *m, const struct replica_view *view,
                       const struct replica_member *member) {
    char host[OPTIONS_ADDRESS_BYTES];
    uint16_t port;
    int64_t id = (int64_t)member->id;
    if (config_is_standby(&view->config.members[member - view->peers])) return;
    if (brokers_has(m->members, m->n_members, id)) return; /* the member is being replaced */
    if (member->id > INT32_MAX) return;
    m->members[m->n_members++].value = id;
    bool serves = can_serve(view, member);
    const struct config_member *listed = config_find(&view->config, member->id);
    if ((listed && config_votes(listed)) || member->incarnation == view->leader_incarnation)
        add_voter(m, id, serves);
    if (!serves && (member->online || member->silence_ms >= STAYS_LISTED_MS)) return;
    /* Java's share consumer stays with a former leader for as long as that is a broker. */
    if (!serves && r->c->is_java && m->leader >= 0) return;
    if (!brokers_find_address(r, member->incarnation, host, &port)) return;
    const struct site site = replica_site(r->s->replica, member->incarnation);
    struct slice rack = site.rack[0] ? request_text(r, "%s", site.rack) : (struct slice){0};
    m->brokers[m->n_brokers++] = (struct kafka_broker){id, request_text(r, "%s", host), port, rack};
    if (serves && member->incarnation == view->leader_incarnation) m->leader = id;
}

struct brokers *brokers_list(struct request *r) {
    struct brokers *m = REQUEST_NEW(r, struct brokers);
    struct replica_view view;
    if (!m) return NULL;
    replica_view(r->s->replica, &view);
    m->leader = -1;
    m->term = view.term;
    m->cluster_id = request_text(r, "%016" PRIx64, view.cluster_id);
    for (unsigned i = 0; i < view.n_peers; i++)
        if (view.peers[i].incarnation == view.leader_incarnation)
            add_member(r, m, &view, &view.peers[i]);
    for (unsigned i = 0; i < view.n_peers; i++) add_member(r, m, &view, &view.peers[i]);
    return m;
}

struct kafka_metadata_partition brokers_replicas(const struct brokers *m, size_t factor) {
    struct kafka_int32 *ids = (struct kafka_int32 *)m->voters;
    size_t n = factor ? min_u64(factor, m->n_voters) : m->n_voters;
    size_t n_in_sync = min_u64(n, m->n_connected);
    return (struct kafka_metadata_partition){.replica_nodes = {ids, n},
                                             .isr_nodes = {ids, n_in_sync},
                                             .offline_replicas = {ids + n_in_sync, n - n_in_sync}};
}

struct kafka_metadata_partition brokers_topic(const struct request *r, const struct brokers *m,
                                              const struct topic_log *first) {
    struct kafka_metadata_partition p = brokers_replicas(m, topics_factor(first));
    p.leader_id = topics_is_copying(r->topics, slice_of_text(first->name)) ? -1 : m->leader;
    return p;
}

void brokers_partition(struct request *r, const struct topic_log *first, size_t index,
                       struct kafka_metadata_partition *p) {
    const struct topic_log *log = index ? topics_partition(r->topics, first, index) : first;
    p->partition_index = (int64_t)index;
    if (!log) p->leader_id = -1;
    p->error_code = p->leader_id < 0 ? KAFKA_LEADER_NOT_AVAILABLE : KAFKA_OK;
    p->leader_epoch = log ? epochs_at(&log->epochs, r->epoch_term) : -1;
    r->c->work_bytes += 256;
}

const char *brokers_listener_name(const struct request *r, const char *listener) {
    if (*listener) return listener;
    if (options_take_passwords(&r->s->options, listener)) return "SASL_PLAINTEXT";
    return r->s->tls ? "SSL" : "PLAINTEXT";
}

/* The copy of the logs may be old. Then the epoch is too low, and the client asks for Metadata. */
struct kafka_current_leader *brokers_hint(struct request *r, const struct partition *p,
                                          struct brokers **brokers) {
    if (!*brokers) *brokers = brokers_list(r);
    if (!r->topics) r->topics = topics_acquire(r->c->port, 0);
    if (!*brokers || (*brokers)->leader < 0 || !r->topics || !p->log) return NULL;
    /* A leader that hands over must not name itself: librdkafka would not ask for Metadata. */
    if (p->error != KAFKA_FENCED_LEADER_EPOCH && (*brokers)->leader == (int64_t)r->s->options.id)
        return NULL;
    const struct topic_log *log = topics_find(r->topics, slice_of_text(p->log));
    struct kafka_current_leader *hint =
        log && log->epochs.base ? REQUEST_NEW(r, struct kafka_current_leader) : NULL;
    if (hint)
        *hint = (struct kafka_current_leader){(*brokers)->leader,
                                              epochs_at(&log->epochs, (*brokers)->term)};
    return hint;
}
