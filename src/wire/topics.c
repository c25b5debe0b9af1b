#include "wire/topics.h"

#include "replog.fields.h"

_Static_assert(+PB_CREATE_TOPIC_REPLY_CREATED == +PB_COUNT_PARTITIONS_REPLY_PARTITIONS,
               "the replies share their codec");

static void put_text(struct buffer *out, uint32_t number, struct slice text) {
    if (text.size_bytes) pb_put_bytes(out, number, text.data, text.size_bytes);
}

void create_topic_encode_request(struct buffer *out, const struct topic_request *request) {
    put_text(out, PB_CREATE_TOPIC_REQUEST_TOPIC, request->topic);
    pb_put_varint(out, PB_CREATE_TOPIC_REQUEST_PARTITIONS, request->n_partitions);
    for (size_t i = 0; i < request->n_settings; i++) {
        size_t setting = pb_begin(out, PB_CREATE_TOPIC_REQUEST_SETTINGS);
        put_text(out, PB_TOPIC_SETTING_NAME, request->settings[i].name);
        put_text(out, PB_TOPIC_SETTING_VALUE, request->settings[i].value);
        pb_end(out, setting);
    }
}

static bool take_setting(const struct pb_field *field, struct topic_request *request) {
    struct slice bytes;
    if (!pb_get_bytes(field, &bytes) || request->n_settings == TOPIC_MAX_GIVEN) return false;
    struct topic_given *given = &request->settings[request->n_settings++];
    struct pb_reader r = pb_read(bytes.data, bytes.size_bytes);
    given->name = given->value = slice_of_text("");
    for (struct pb_field f; pb_next(&r, &f);) {
        if (f.number == PB_TOPIC_SETTING_NAME && !pb_get_bytes(&f, &given->name)) return false;
        if (f.number == PB_TOPIC_SETTING_VALUE && !pb_get_bytes(&f, &given->value)) return false;
    }
    return !r.failed;
}

bool create_topic_decode_request(struct slice message, struct topic_request *request) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    bool ok = true;
    *request = (struct topic_request){.topic = slice_of_text("")};
    for (struct pb_field f; ok && pb_next(&r, &f);) {
        if (f.number == PB_CREATE_TOPIC_REQUEST_TOPIC) ok = pb_get_bytes(&f, &request->topic);
        if (f.number == PB_CREATE_TOPIC_REQUEST_PARTITIONS)
            ok = pb_get_u32(&f, &request->n_partitions);
        if (f.number == PB_CREATE_TOPIC_REQUEST_SETTINGS) ok = take_setting(&f, request);
    }
    return ok && !r.failed;
}

void topic_encode_reply(struct buffer *out, uint32_t number) {
    pb_put_varint(out, PB_CREATE_TOPIC_REPLY_CREATED, number);
}

bool topic_decode_reply(struct slice message, uint32_t *number) {
    struct pb_reader r = pb_read(message.data, message.size_bytes);
    *number = 0;
    for (struct pb_field f; pb_next(&r, &f);)
        if (f.number == PB_CREATE_TOPIC_REPLY_CREATED && !pb_get_u32(&f, number)) return false;
    return !r.failed;
}
