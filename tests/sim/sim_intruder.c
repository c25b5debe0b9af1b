#include "sim_intruder.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/clock.h"
#include "kafka/errors.h"
#include "kafka/messages.h"
#include "server/methods/table.h"
#include "sim_impl.h"
#include "sim_rpc.h"
#include "sim_thread.h"
#include "wire/append.h"
#include "wire/tunnel.h"
#include "wire/unary.h"

enum {
    WHO = SIM_WHO_CLIENT + 20, /* no other client has this number */
    PERCENT_OF_RUNS = 20,
    TIMEOUT_MS = 300,
    LOOK_US = 2000,
    PAUSE_US = 300000
};

static struct {
    struct sim *sim;
    struct sim_process process;
    uint64_t rng;
    enum role role;
    /* the current call */
    bool is_over, has_reply;
    replog_status status;
    char text[200];
} intruder;

static void on_reply(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    (void)call;
    (void)bytes;
    (void)size_bytes;
    intruder.has_reply = true;
}

static void on_closed(struct rpc_call *call, replog_status status, const char *text) {
    (void)call;
    intruder.is_over = true;
    intruder.status = status;
    snprintf(intruder.text, sizeof intruder.text, "%s", text);
}

/* Sends a request that would have an effect if it was processed. */
static void send_request(struct rpc_call *call, const char *path) {
    struct buffer request = {0};
    if (strstr(path, "/Append")) {
        append_encode_request(&request, &(struct append_request){.ack = REPLOG_ACK_QUORUM});
        append_encode_record(&request, REPLOG_OP_PUT, (struct slice){(const uint8_t *)"k00", 3},
                             (struct slice){(const uint8_t *)"intruder", 8});
    } else if (strstr(path, "/Get")) {
        get_encode_request(&request, &(struct get_request){.key = {(const uint8_t *)"k00", 3}});
    }
    CHECK(!request.failed);
    (void)rpc_send(call, &(struct rpc_piece){request.data, request.size_bytes, NULL}, 1);
    rpc_end(call);
    buffer_free(&request);
}

/* Returns true if the call may have ended before the member looked at the credentials. */
static bool is_refused(void) {
    return !intruder.has_reply &&
           (intruder.status == REPLOG_PERMISSION_DENIED ||
            intruder.status == REPLOG_UNAUTHENTICATED || intruder.status == REPLOG_UNAVAILABLE ||
            intruder.status == REPLOG_DEADLINE_EXCEEDED);
}

static void call_method(struct rpc_channel *channel, const struct method *method, bool pretends) {
    static const struct rpc_handlers handlers = {.message = on_reply, .closed = on_closed};
    static const struct rpc_header headers[] = {{"replog-forwarded", "1"}, {"replog-caller", "x"}};
    size_t n_headers = pretends ? rng_between(&intruder.rng, 1, 2) : 0;
    intruder.is_over = intruder.has_reply = false;
    struct rpc_call *call =
        rpc_start_with(channel, method->path, TIMEOUT_MS, &handlers, NULL, headers, n_headers);
    send_request(call, method->path);
    while (!intruder.is_over) sim_thread_sleep(LOOK_US);
    rpc_call_unref(call);
    sim_trace(intruder.sim, WHO, "calls %s of %s: %s", method->path, rpc_channel_address(channel),
              replog_status_name(intruder.status));
    if (!is_refused())
        sim_fail(intruder.sim, "[access] %s processes %s for a caller with the role %s%s: %s %s",
                 rpc_channel_address(channel), method->path, role_name(intruder.role),
                 pretends ? " that pretends to be a member" : "",
                 replog_status_name(intruder.status), intruder.text);
}

/* The reply to DeleteTopics ends with the error of the topic. */
static void on_kafka_reply(struct rpc_call *call, const uint8_t *bytes, size_t size_bytes) {
    struct carried_reply reply;
    struct buffer body = {0};
    (void)call;
    CHECK(carried_decode_reply((struct slice){bytes, size_bytes}, &reply, &body));
    if (!reply.ticket &&
        kafka_get(body.data + body.size_bytes - 2, 2) != KAFKA_TOPIC_AUTHORIZATION_FAILED)
        sim_fail(intruder.sim, "[access] a caller with the role %s may delete a topic",
                 role_name(intruder.role));
    buffer_free(&body);
}

/* Most roles may call Admin.Kafka, so the refusal is within its reply. */
static void delete_topic(struct rpc_channel *channel) {
    static const struct rpc_handlers handlers = {.message = on_kafka_reply, .closed = on_closed};
    struct kafka_name topic = {slice_of_text("foreign")};
    struct buffer body = {0}, request = {0};
    kafka_encode(&kafka_delete_topics_request_type, 0,
                 &(struct kafka_delete_topics_request){.topic_names = {&topic, 1}}, &body);
    carried_encode_request(&request, &(struct carried_request){.api_key = 20},
                           (struct slice){body.data, body.size_bytes});
    intruder.is_over = false;
    struct rpc_call *call =
        rpc_start(channel, "/replog.v1.Admin/Kafka", TIMEOUT_MS, &handlers, NULL);
    (void)rpc_send(call, &(struct rpc_piece){request.data, request.size_bytes, NULL}, 1);
    rpc_end(call);
    buffer_free(&body);
    buffer_free(&request);
    while (!intruder.is_over) sim_thread_sleep(LOOK_US);
    rpc_call_unref(call);
}

static void intruder_main(void *arg) {
    struct sim *sim = intruder.sim;
    size_t n;
    const struct method *methods = methods_all(&n);
    (void)arg;
    while (sim_now_us(sim) < sim_last_call_us(sim)) {
        uint64_t node = rng_between(&intruder.rng, 1, sim_n_nodes(sim));
        const struct rpc_channel_options options = {.address = sim_rpc_client_address(node)};
        struct rpc_channel *channel;
        replog_error err;
        CHECK(rpc_channel_open(&options, &channel, &err) == REPLOG_OK);
        for (uint64_t left = rng_between(&intruder.rng, 1, 8); left > 0; left--) {
            const struct method *method = &methods[rng_between(&intruder.rng, 0, n - 1)];
            bool pretends = rng_between(&intruder.rng, 0, 1) == 1;
            bool is_simulated = strncmp(method->path, "/replog.v1.", 11) == 0;
            if (is_simulated && (pretends || method->role > intruder.role))
                call_method(channel, method, pretends);
        }
        if (sim->has_kafka) delete_topic(channel);
        rpc_channel_close(channel);
        sim_thread_sleep(rng_between(&intruder.rng, 1000, PAUSE_US));
    }
}

void sim_intruder_start(struct sim *sim) {
    static const char *const units[] = {"other\n", "logs\n", "read\n", "append\n"};
    memset(&intruder, 0, sizeof intruder);
    intruder.sim = sim;
    intruder.process.who = WHO;
    intruder.rng = sim_fork_rng(sim, "intruder role");
    if (rng_between(&intruder.rng, 1, 100) > PERCENT_OF_RUNS) return;
    intruder.role = (enum role)rng_between(&intruder.rng, ROLE_NONE, ROLE_APPEND);
    bool has_certificate = intruder.role != ROLE_NONE || rng_between(&intruder.rng, 0, 1) == 1;
    sim_service_set_units(sim_client_end(WHO), has_certificate ? units[intruder.role] : NULL);
    sim_thread_start(&intruder.process, intruder_main, NULL);
}
