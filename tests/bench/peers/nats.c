/* nats URL1,URL2,URL3 ...: publishes to a JetStream stream with three replicas on disk, over a
 * connection to the stream's leader. An answer is the leader's acknowledgement after a majority has
 * stored the message. Each open request has its own reply subject. There are no batches.
 * A further argument is the number of streams, which take turns. The connection goes to the leader
 * of the first one. */
#include "nats.h"

enum { INBOX_BYTES = 128 };

/* The name of a stream, which is also its subject. */
struct name {
    char text[NAME_BYTES];
};
static struct name name_of(unsigned stream) {
    struct name name;
    snprintf(name.text, sizeof name.text, "BENCH%u", stream);
    return name;
}

struct load {
    struct bench b;
    natsConnection *connection;
    natsSubscription *answers;
    char inbox[INBOX_BYTES]; /* prefix of the reply subjects; the request's number follows */
    uint64_t *sent_ns;
    unsigned n_busy, n_streams, turn;
};

static void publish(struct load *l, unsigned slot) {
    char reply[INBOX_BYTES + 16];
    snprintf(reply, sizeof reply, "%s.%u", l->inbox, slot);
    l->sent_ns[slot] = bench_now_ns();
    check(natsConnection_PublishRequest(l->connection, name_of(l->turn++ % l->n_streams).text,
                                        reply, l->b.value, (int)l->b.size_bytes),
          "publish");
}

/* Handles an answer: {"stream":"BENCH","seq":7}, {"error":{...}}, or an empty message if no server
 * responds. */
static void take_answer(struct load *l, natsMsg *msg) {
    const char *text = natsMsg_GetData(msg);
    if (!text || strstr(text, "\"error\"") || !strstr(text, "\"seq\":"))
        bench_die("nats: refused: %s", text ? text : "no responders");
    unsigned long slot = strtoul(natsMsg_GetSubject(msg) + strlen(l->inbox) + 1, NULL, 10);
    if (slot >= l->b.inflight) bench_die("nats: an answer to nothing");
    if (bench_answer(&l->b, l->sent_ns[slot]))
        publish(l, (unsigned)slot);
    else
        l->n_busy--;
}

static void subscribe(struct load *l) {
    natsInbox *inbox = NULL;
    char wildcard[INBOX_BYTES + 16];
    check(natsInbox_Create(&inbox), "inbox");
    snprintf(l->inbox, sizeof l->inbox, "%s", inbox);
    natsInbox_Destroy(inbox);
    snprintf(wildcard, sizeof wildcard, "%s.*", l->inbox);
    check(natsConnection_SubscribeSync(&l->answers, l->connection, wildcard), "subscribe");
}

static uint64_t held(jsCtx *js, const char *stream_name) {
    jsStreamInfo *info = NULL;
    check(js_GetStreamInfo(&info, js, stream_name, NULL, NULL), "stream info");
    uint64_t n = info->State.Msgs;
    jsStreamInfo_Destroy(info);
    return n;
}

int main(int argc, char **argv) {
    static struct load l;
    natsConnection *first;
    jsCtx *js;
    char leader[NAME_BYTES], urls[SERVERS][64];
    const char *const each[SERVERS] = {urls[0], urls[1], urls[2]};
    l.n_streams = argc == 8 ? (unsigned)strtoul(argv[--argc], NULL, 10) : 1;
    bench_options(&l.b, argc, argv);
    if (l.n_streams == 0) bench_die("nats: no stream");
    if (l.b.batch != 1) bench_die("nats: JetStream has no batches");
    if (sscanf(l.b.target, "%63[^,],%63[^,],%63s", urls[0], urls[1], urls[2]) != SERVERS)
        bench_die("nats: not URL1,URL2,URL3: %s", l.b.target);
    dial(each, SERVERS, true, &first, &js);
    for (unsigned i = l.n_streams; i-- > 0;) make_stream(js, name_of(i).text, leader);
    jsCtx_Destroy(js);
    natsConnection_Destroy(first);
    dial(&each[index_of(leader)], 1, l.b.inflight == 1, &l.connection, &js);
    subscribe(&l);
    l.sent_ns = calloc(l.b.inflight, sizeof *l.sent_ns);
    if (!l.sent_ns) bench_die("out of memory");
    bench_begin(&l.b);
    for (l.n_busy = 0; l.n_busy < l.b.inflight; l.n_busy++) publish(&l, l.n_busy);
    while (l.n_busy) {
        natsMsg *msg = NULL;
        check(natsSubscription_NextMsg(&msg, l.answers, BENCH_PATIENCE_S * 1000), "answer");
        take_answer(&l, msg);
        natsMsg_Destroy(msg);
    }
    uint64_t n_held = 0;
    for (unsigned i = 0; i < l.n_streams; i++) n_held += held(js, name_of(i).text);
    bench_report(&l.b, n_held);
    return 0;
}
