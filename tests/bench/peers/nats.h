/* nats.h: connections and streams, for the programs that load JetStream. */
#ifndef BENCH_PEERS_NATS_H
#define BENCH_PEERS_NATS_H

#include <nats/nats.h>

#include "bench.h"

enum { REPLICAS = 3, SERVERS = 3, NAME_BYTES = 64 };

static inline void check(natsStatus status, const char *what) {
    if (status != NATS_OK) bench_die("nats: %s: %s", what, natsStatus_GetText(status));
}

/* Connects to the servers. With at_once, each publish is written to the socket immediately.
 * Otherwise a thread of the library collects them for up to a millisecond. That is faster with many
 * requests in flight (1.3 to 1.7 times the records), but much slower with one. */
static inline void dial(const char *const *urls, int n_urls, bool at_once,
                        natsConnection **connection, jsCtx **js) {
    natsOptions *options = NULL;
    check(natsOptions_Create(&options), "options");
    check(natsOptions_SetServers(options, (const char **)(uintptr_t)urls, n_urls), "addresses");
    check(natsOptions_SetSendAsap(options, at_once), "send at once");
    natsStatus status = natsConnection_Connect(connection, options);
    natsOptions_Destroy(options);
    check(status, "connect");
    jsOptions o;
    jsOptions_Init(&o);
    o.Wait = 5000;
    check(natsConnection_JetStream(js, *connection, &o), "JetStream");
}

/* Creates the stream. Calls fail until the servers have elected a leader for themselves, and one
 * for the stream. */
static inline void make_stream(jsCtx *js, const char *stream_name, char leader[NAME_BYTES]) {
    jsStreamConfig config;
    jsStreamConfig_Init(&config);
    const char *subjects[] = {stream_name};
    config.Name = stream_name;
    config.Subjects = subjects;
    config.SubjectsLen = 1;
    config.Replicas = REPLICAS;
    config.Storage = js_FileStorage;
    natsStatus status = NATS_ERR;
    js_DeleteStream(js, stream_name, NULL, NULL); /* from an earlier load */
    leader[0] = '\0';
    for (int tries = 0; !leader[0]; tries++) {
        jsStreamInfo *info = NULL;
        if (status != NATS_OK)
            status = js_AddStream(&info, js, &config, NULL, NULL);
        else if (js_GetStreamInfo(&info, js, stream_name, NULL, NULL) != NATS_OK)
            info = NULL;
        if (info && info->Cluster && info->Cluster->Leader && info->Cluster->ReplicasLen == 2)
            snprintf(leader, NAME_BYTES, "%s", info->Cluster->Leader);
        jsStreamInfo_Destroy(info);
        if (!leader[0] && tries >= BENCH_PATIENCE_S * 5)
            bench_die("nats: no stream: %s", natsStatus_GetText(status));
        if (!leader[0]) bench_sleep_ms(200);
    }
}

/* Returns the index of a server: "n2" has the second address. */
static inline int index_of(const char *name) {
    int n = name[0] == 'n' ? (int)strtol(name + 1, NULL, 10) : 0;
    if (n < 1 || n > SERVERS) bench_die("nats: which server is %s?", name);
    return n - 1;
}

#endif
