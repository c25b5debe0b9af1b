/* Admin.Promote. The core plans first. The founder then compares the archive, as a recovery does,
 * and only then asks the core to carry the plan out. */
#include "archive/lacking.h"
#include "server/call/unary.h"
#include "server/methods/services.h"
#include "wire/admin/archive.h"
#include "wire/admin/promote.h"

/* It is the `key` of the call's struct unary. */
struct promoting {
    struct promote_request request;
    struct promote_plan plan;
    bool has_begun; /* the core was asked for more than the plan */
};

static struct promoting *promoting_of(const struct unary *u) {
    return (struct promoting *)(void *)u->key.data;
}

static void answer(struct unary *u, const char *archive_warning) {
    struct buffer out = {0};
    promote_encode_reply(&out, &promoting_of(u)->plan, archive_warning);
    unary_answer(u, &out);
}

static void begin(struct unary *u) {
    struct promoting *p = promoting_of(u);
    p->has_begun = true;
    unary_ask(u, &(struct core_event){.type = CORE_EV_PROMOTE,
                                      .promote = {p->request.cluster_id, .founds = true}});
}

static void compare_archive(struct task *task) {
    struct unary *u = unary_of_task(task);
    const struct promoting *p = promoting_of(u);
    struct wal *wal = replica_log(u->s->replica);
    char lack[ARCHIVE_WARNING_BYTES] =
        "the cluster has an archive, which may have later records, and this member has no setting "
        "archive";
    if (u->s->io.archive)
        lacking_describe(
            &(struct lacking_search){u->s->io.archive, p->plan.cluster_id, wal, wal_tail(wal).seq},
            lack, sizeof lack);
    if (lack[0] || !p->request.cluster_id)
        answer(u, lack);
    else
        begin(u);
}

static void planned(struct replica_request *request, const struct replica_reply *reply) {
    struct unary *u = (struct unary *)(void *)request;
    if (unary_is_refused(u, reply)) return;
    struct promoting *p = promoting_of(u);
    p->plan = reply->promote;
    u->task.run = compare_archive;
    bool compares = p->plan.has_archive && !p->request.accepts_loss;
    if (p->has_begun || p->plan.founder != u->s->options.id || p->plan.old_cluster_runs ||
        (!compares && !p->request.cluster_id))
        answer(u, "");
    else if (!compares)
        begin(u);
    else if (!read_workers_offer(replica_read_workers(u->s->replica, READ_ARCHIVE), &u->task))
        unary_refuse(u, REPLOG_RESOURCE_EXHAUSTED, "too many requests are waiting: retry");
}

static void promote_message(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct promoting p = {0};
    if (!promote_decode_request(bytes, size_bytes, &p.request)) {
        server_refuse_request(call, "malformed request");
        return;
    }
    struct unary *u = unary_new(call, (struct slice){(const uint8_t *)&p, sizeof p}, planned);
    if (u)
        unary_ask(u, &(struct core_event){.type = CORE_EV_PROMOTE,
                                          .promote = {p.request.cluster_id, .founds = false}});
}

const struct rpc_handlers promote_handlers = {.message = promote_message};
