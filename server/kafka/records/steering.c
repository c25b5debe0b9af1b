/* A consumer has a *seat* at the member that serves it. It returns to the leader every few minutes,
 * and keeps its seat while the loads are even. The leader counts the seats that it has given out,
 * which covers a burst of new consumers. Followers report their own counts, which cover consumers
 * that have closed their connection to the leader, or were sent by an earlier leader. */
#include "server/kafka/records/steering.h"

#include "base/clock.h"
#include "server/kafka/connections/request.h"
#include "server/kafka/topics/brokers.h"

enum {
    FIRST_VERSION = 11, /* of a Fetch with a rack and a preferred replica */
    FIT_MS = 1000,      /* a member offers itself after it has been ready for this time */
    SEAT_MS = 10000,    /* a consumer counts for this time beyond the wait of its last fetch */
    /* A consumer that returns MOST_RETURNS times without progress ignores preferred replicas, or
     * cannot read at the follower. It then stays at the leader for STAY_MS. */
    MOST_RETURNS = 3,
    STAY_MS = 30000,
    PROBE_MS = 60000, /* a later return only means that the preferred replica has expired */
    AT_ONCE_MS = 100,
    DISMISS_MS = 1000, /* the limit for each stage of a farewell */
    LOOK_MS = 20
};

static bool has_site(const struct server *s) {
    return s->options.site.rack[0] || s->options.site.spreads_reads;
}

/* ---- Loads */

/* The last tally also counts any further members. */
static uint64_t *seats_locked(struct kafka_port *port, uint64_t member) {
    struct tally *t = port->steering.tallies, *last = t + CONFIG_MAX_MEMBERS - 1;
    while (t < last && t->member && t->member != member) t++;
    t->member = member;
    return &t->n_seats;
}

uint64_t steering_count_readers(struct kafka_port *port) {
    uint64_t now_ms = clock_mono_ms();
    mutex_lock(&port->lock);
    memset(port->steering.tallies, 0, sizeof port->steering.tallies);
    for (struct connection *c = TAILQ_FIRST(&port->connections); c; c = TAILQ_NEXT(c, of_port))
        if (now_ms < c->seat.until_ms) ++*seats_locked(port, c->seat.member);
    uint64_t n = *seats_locked(port, port->s->options.id);
    mutex_unlock(&port->lock);
    return n;
}

void steering_tick(struct kafka_port *port, uint64_t now_ms) {
    const struct server *s = port->s;
    bool is_fit = replica_lacks(s->replica, NEED_READY) == AILMENT_NONE && !port->is_closed &&
                  port->steering.farewell == FAREWELL_NONE &&
                  !replica_topics(s->replica).is_standby;
    if (!is_fit) port->steering.unfit_ms = now_ms;
    /* A leader without a rack needs the counts, too, once it sends consumers to other racks. */
    if (!has_site(s) && !port->redirects) return;
    uint32_t n = (uint32_t)steering_count_readers(port);
    replica_offer_reads(s->replica, now_ms >= port->steering.unfit_ms + FIT_MS ? n + 1 : 0);
}

static void take_seat(struct request *r, uint64_t member) {
    const struct kafka_fetch_request *in = r->in;
    uint64_t wait_ms = in->max_wait_ms > 0 ? (uint64_t)in->max_wait_ms : 0;
    r->c->seat.member = member;
    r->c->seat.until_ms = member == r->s->options.id ? r->began_ms + wait_ms + SEAT_MS : UINT64_MAX;
}

/* ---- The leader */

struct candidate {
    uint64_t id, load, n_seats;
};

static struct slice rack_of(const struct request *r) {
    return ((const struct kafka_fetch_request *)r->in)->rack_id;
}

static bool is_near(const struct request *r, const struct site *site) {
    return site->rack[0] && slice_is(rack_of(r), site->rack);
}

/* Returns true if the member with that site could be chosen for other reasons than leading. */
static bool is_wanted(const struct request *r, const struct site *site) {
    return r->version >= FIRST_VERSION && (site->spreads_reads || is_near(r, site));
}

/* Returns the replicas that Metadata lists for all these partitions. The copy of the logs may be
 * old or missing. Then the consumer may return, which is_bouncing handles. */
static struct kafka_metadata_partition common_replicas(struct request *r, struct partitions list) {
    const struct brokers *m = brokers_list(r);
    struct topics *topics = topics_acquire(r->c->port, 0);
    size_t lowest = SIZE_MAX;
    for (size_t i = 0; topics && i < list.n; i++) {
        const struct partition *p = partitions_at(list, i);
        if (p->error || (i > 0 && slice_compare(p->topic, partitions_at(list, i - 1)->topic) == 0))
            continue;
        const struct topic_log *first = topics_find(topics, p->topic);
        size_t factor = first ? topics_factor(first) : 0;
        if (factor) lowest = min_u64(lowest, factor);
    }
    topics_release(topics);
    return m ? brokers_replicas(m, lowest) : (struct kafka_metadata_partition){0};
}

/* Lists the fit members of the consumer's rack. Without any, lists those that share the reads. */
static size_t list_candidates(struct request *r, struct partitions list,
                              struct candidate out[RAFT_MAX_MEMBERS]) {
    struct replica_view view;
    char host[OPTIONS_ADDRESS_BYTES];
    bool needs_rack = !r->s->options.site.spreads_reads;
    size_t n = 0;
    if (needs_rack && (rack_of(r).size_bytes == 0 || is_near(r, &r->s->options.site))) return 0;
    replica_view(r->s->replica, &view);
    bool needs_replica = r->c->seat.needs_replica;
    const struct kafka_metadata_partition listed =
        needs_replica ? common_replicas(r, list) : (struct kafka_metadata_partition){0};
    for (const struct replica_member *m = view.peers; m < view.peers + view.n_peers; m++) {
        if (!m->read_offer && m->id != view.self) continue;
        if (needs_replica &&
            !brokers_has(listed.isr_nodes.items, listed.isr_nodes.n, (int64_t)m->id))
            continue;
        if (!brokers_find_address(r, m->incarnation, host, &(uint16_t){0})) continue;
        const struct site site = replica_site(r->s->replica, m->incarnation);
        if (!needs_rack && is_near(r, &site)) {
            needs_rack = true;
            n = 0;
        }
        if (needs_rack ? is_near(r, &site) : is_wanted(r, &site))
            out[n++] = (struct candidate){m->id, m->read_offer ? m->read_offer - 1 : 0, 0};
    }
    return n;
}

/* Gives the consumer a seat at the least loaded of n candidates, unless a move gains nothing. */
static void balance(struct request *r, struct candidate *all, size_t n) {
    struct kafka_port *port = r->c->port;
    const struct candidate *least = all, *own = NULL;
    mutex_lock(&port->lock);
    for (struct candidate *m = all; m < all + n; m++) {
        m->n_seats = *seats_locked(port, m->id);
        m->load = max_u64(m->load, m->n_seats);
        if (m->id == r->c->seat.member) own = m;
        if (m->load < least->load || (m->load == least->load && m->n_seats < least->n_seats))
            least = m;
    }
    if (!own || own->load > least->load + 1) {
        if (own && own->n_seats) --*seats_locked(port, own->id);
        ++*seats_locked(port, least->id);
        own = least;
    }
    take_seat(r, own->id);
    mutex_unlock(&port->lock);
}

/* Returns true if the consumer keeps returning with the offset at which it was sent away. */
static bool is_bouncing(struct seat *seat, struct partitions list, uint64_t now_ms) {
    for (size_t i = 0; i < list.n; i++) {
        const struct partition *p = partitions_at(list, i);
        bool is_recent = seat->probe.log_id && now_ms < seat->probe.sent_ms + PROBE_MS;
        if (p->error || (is_recent && p->log_id != seat->probe.log_id)) continue;
        uint64_t offset = (uint64_t)((const struct kafka_fetch_partition *)p->in)->fetch_offset;
        bool is_in_vain = is_recent && offset == seat->probe.offset &&
                          (offset < partitions_readable_end(p, true) ||
                           now_ms < seat->probe.sent_ms + AT_ONCE_MS);
        seat->probe.n_returns = is_in_vain ? seat->probe.n_returns + 1 : 0;
        seat->probe.log_id = p->log_id;
        seat->probe.offset = offset;
        seat->probe.sent_ms = now_ms;
        return seat->probe.n_returns >= MOST_RETURNS;
    }
    return false;
}

uint64_t steering_choose(struct request *r, struct partitions list) {
    struct candidate all[RAFT_MAX_MEMBERS];
    struct seat *seat = &r->c->seat;
    uint64_t self = r->s->options.id, now_ms = r->c->now_ms;
    bool may_move = r->version >= FIRST_VERSION && now_ms >= seat->stays_until_ms;
    size_t n = may_move ? list_candidates(r, list, all) : 0;
    if (n > 0) balance(r, all, n);
    if (n > 0 && seat->member != self) {
        if (!is_bouncing(seat, list, now_ms)) return seat->member;
        seat->stays_until_ms = now_ms + STAY_MS;
    }
    take_seat(r, self);
    return 0;
}

/* ---- Followers */

bool steering_admits(struct request *r) {
    struct replica *replica = r->s->replica;
    const struct topics_view view = replica_topics(replica);
    if (view.leader) r->c->port->steering.leader = view.leader;
    bool is_fit = replica_lacks(replica, NEED_STORE) == AILMENT_NONE &&
                  !replica_is_draining(replica) && !view.is_standby &&
                  r->c->port->steering.farewell != FAREWELL_SENDS_BACK;
    if (!is_fit) r->c->seat.until_ms = 0;
    if (!is_fit || !is_wanted(r, &r->s->options.site)) return false;
    take_seat(r, r->s->options.id);
    return true;
}

/* The leader has to learn first that the offer has ended, or it would send the consumers again. */
void steering_dismiss(struct kafka_port *port) {
    const struct server *s = port->s;
    if (!has_site(s) || replica_topics(s->replica).leads || !steering_count_readers(port)) return;
    port->steering.farewell = FAREWELL_NO_OFFER;
    thread_sleep_ms(min_u64(2 * s->options.heartbeat_ms + LOOK_MS, DISMISS_MS));
    port->steering.farewell = FAREWELL_SENDS_BACK;
    uint64_t until_ms = clock_mono_ms() + DISMISS_MS;
    while (steering_count_readers(port) && clock_mono_ms() < until_ms) thread_sleep_ms(LOOK_MS);
}

/* franz-go, KafkaJS and kafka-python stay with a follower after NOT_LEADER, but obey a preferred
 * replica. Only the error makes a client that takes this member for the leader renew its metadata.
 * So the two answers alternate. */
uint64_t steering_way_back(const struct request *r) {
    uint64_t leader = r->c->port->steering.leader;
    const struct site *site = &r->s->options.site;
    bool may_be_sent = is_wanted(r, site) || (site->rack[0] && rack_of(r).size_bytes > 0);
    bool is_broker = leader != r->s->options.id && leader <= INT32_MAX;
    return may_be_sent && is_broker && !r->c->seat.was_redirected ? leader : 0;
}

void steering_note_reply(struct request *r, bool is_redirected) {
    r->c->seat.was_redirected = is_redirected;
    if (is_redirected) stats_add(&r->c->port->redirects, 1);
}
