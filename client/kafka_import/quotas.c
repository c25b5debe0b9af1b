#include "client/kafka_import/quotas.h"

#include "base/error.h"

enum { MATCH_ANY = 2 };

/* An entity has up to two types, and Kafka's order of these varies. */
static void print_entity(const struct kafka_described_quota *q, struct buffer *out) {
    for (int round = 0; round < 2; round++)
        EACH_ITEM (q->entity, e)
            if (slice_is(e->entity_type, "user") == (round == 0))
                buffer_printf(
                    out, "%s%s=%s", out->size_bytes ? "," : "", import_name_of(e->entity_type).text,
                    e->entity_name.data ? import_name_of(e->entity_name).text : "<default>");
}

static replog_status refuse(struct import *im, const struct kafka_described_quota *q,
                            replog_error *err) {
    struct buffer text = {0};
    print_entity(q, &text);
    buffer_u8(&text, 0);
    const size_t entity_bytes = text.size_bytes;
    EACH_ITEM (q->values, v) {
        double value;
        memcpy(&value, &v->value, sizeof value);
        buffer_printf(&text, " %s=%.15g", import_name_of(v->key).text, value);
    }
    buffer_u8(&text, 0);
    replog_status status = text.failed ? error_no_memory(err, "a quota") : REPLOG_OK;
    if (!status)
        import_refuse(im, "quota", (const char *)text.data,
                      "replog has no quotas, so nothing would enforce%s",
                      (const char *)text.data + entity_bytes);
    buffer_free(&text);
    return status;
}

/* A broker with ZooKeeper lists the quotas of addresses only for a filter of that type, and refuses
 * that filter if it has no such quotas. */
static replog_status check_type(struct import *im, bool is_of_addresses, replog_error *err) {
    struct kafka_quota_component filter = {slice_of_text("ip"), MATCH_ANY, {0}};
    const struct kafka_describe_client_quotas_request request = {{&filter, is_of_addresses}, false};
    struct kafka_describe_client_quotas_reply reply;
    struct broker_answer answer = {0};
    replog_status status =
        brokers_call(&im->brokers, ANY_BROKER, BROKER_API(describe_client_quotas, 48, 0, 1),
                     &request, &answer, &reply, err);
    bool lacks_type = !status && is_of_addresses &&
                      (reply.error_code == KAFKA_UNSUPPORTED_VERSION ||
                       reply.error_code == KAFKA_INVALID_REQUEST);
    if (!status && reply.error_code && !lacks_type)
        status = import_fail(reply.error_code, "its quotas", err);
    for (size_t i = 0; !status && i < reply.entries.n; i++) {
        const struct kafka_described_quota *q = &reply.entries.items[i];
        if (q->entity.n && slice_is(q->entity.items->entity_type, "ip") == is_of_addresses)
            status = refuse(im, q, err);
    }
    broker_answer_free(&answer);
    return status;
}

replog_status quotas_check(struct import *im, replog_error *err) {
    replog_status status = check_type(im, false, err);
    if (!status) return check_type(im, true, err);
    if (status != REPLOG_PERMISSION_DENIED && status != REPLOG_UNIMPLEMENTED) return status;
    import_refuse(im, "hidden-quotas", NULL, "replog has no quotas, and Kafka may have some: %s",
                  status == REPLOG_UNIMPLEMENTED ? "this version does not show them"
                                                 : "give its user DESCRIBE_CONFIGS on the cluster");
    return REPLOG_OK;
}
