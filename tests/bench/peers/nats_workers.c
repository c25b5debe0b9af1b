/* nats_workers URL1,URL2,URL3 ... JOBS: publishes JOBS messages to a JetStream stream with three
 * replicas on disk. Then each of `inflight` threads fetches one message at a time from a shared
 * pull consumer, and waits until its acknowledgement is confirmed. */
#include "nats.h"
#include "threads.h"

#define STREAM   "JOBS"
#define CONSUMER "w"

static void fill(jsCtx *js, const struct bench *b, uint64_t n) {
    for (uint64_t i = 1; i <= n; i++) {
        check(js_PublishAsync(js, STREAM, b->value, (int)b->size_bytes, NULL), "publish");
        if (i % 1000 == 0 || i == n) check(js_PublishAsyncComplete(js, NULL), "publish");
    }
}

/* Creates the consumer, and finds its leader. */
static void make_consumer(jsCtx *js, char leader[NAME_BYTES]) {
    jsConsumerConfig config;
    jsConsumerConfig_Init(&config);
    config.Durable = CONSUMER;
    config.AckPolicy = js_AckExplicit;
    check(js_AddConsumer(NULL, js, STREAM, &config, NULL, NULL), "consumer");
    leader[0] = '\0';
    while (!leader[0]) {
        jsConsumerInfo *info = NULL;
        check(js_GetConsumerInfo(&info, js, STREAM, CONSUMER, NULL, NULL), "consumer info");
        if (info->Cluster && info->Cluster->Leader && info->Cluster->ReplicasLen == REPLICAS - 1)
            snprintf(leader, NAME_BYTES, "%s", info->Cluster->Leader);
        jsConsumerInfo_Destroy(info);
    }
}

static void work(void *subscription, const struct bench *b, uint64_t number) {
    natsMsgList list = {0};
    (void)b;
    (void)number;
    check(natsSubscription_Fetch(&list, subscription, 1, BENCH_PATIENCE_S * 1000L, NULL), "fetch");
    check(natsMsg_AckSync(list.Msgs[0], NULL, NULL), "acknowledgement");
    natsMsgList_Destroy(&list);
}

int main(int argc, char **argv) {
    static struct bench b;
    natsConnection *connection;
    jsCtx *js;
    char leader[NAME_BYTES], urls[SERVERS][64];
    const char *const each[SERVERS] = {urls[0], urls[1], urls[2]};
    uint64_t n_jobs = strtoull(argv[--argc], NULL, 10);
    bench_options(&b, argc, argv);
    if (sscanf(b.target, "%63[^,],%63[^,],%63s", urls[0], urls[1], urls[2]) != SERVERS)
        bench_die("nats: not URL1,URL2,URL3: %s", b.target);
    dial(each, SERVERS, false, &connection, &js);
    make_stream(js, STREAM, leader);
    fill(js, &b, n_jobs);
    make_consumer(js, leader);
    void **subscriptions = calloc(b.inflight, sizeof *subscriptions);
    if (!subscriptions) bench_die("out of memory");
    for (unsigned i = 0; i < b.inflight; i++) {
        natsSubscription *made = NULL;
        dial(&each[index_of(leader)], 1, true, &connection, &js);
        check(js_PullSubscribe(&made, js, STREAM, CONSUMER, NULL, NULL, NULL), "subscription");
        subscriptions[i] = made;
    }
    bench_threads(&b, subscriptions, work);
    jsConsumerInfo *info = NULL;
    check(js_GetConsumerInfo(&info, js, STREAM, CONSUMER, NULL, NULL), "consumer info");
    bench_report(&b, info->Delivered.Consumer - (uint64_t)info->NumAckPending);
    return 0;
}
