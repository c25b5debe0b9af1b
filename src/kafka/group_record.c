#include "kafka/group_record.h"

#include "record/control_record.h"

const char *group_state_name(enum group_state state) {
    static const char *const names[] = {"Empty", "PreparingRebalance", "CompletingRebalance",
                                        "Stable"};
    return names[state];
}

bool group_is_name(struct slice name) {
    return name.size_bytes > 0 && name.size_bytes <= GROUP_MAX_NAME_BYTES &&
           !memchr(name.data, 0, name.size_bytes);
}

bool group_has_consumers(struct slice type) {
    return slice_compare(type, slice_of_text("consumer")) == 0;
}

void group_record_put_key(struct buffer *out, struct slice name, struct slice log) {
    buffer_append(out, name.data, name.size_bytes);
    buffer_u8(out, 0);
    if (log.size_bytes) buffer_append(out, log.data, log.size_bytes);
}

bool group_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                         struct group_record *r) {
    const uint8_t *end = key.size_bytes ? memchr(key.data, 0, key.size_bytes) : NULL;
    struct cursor in = {.data = value.data, .size_bytes = value.size_bytes};
    if (!end) return false;
    size_t n = (size_t)(end - key.data);
    *r = (struct group_record){.name = {key.data, n}, .log = {end + 1, key.size_bytes - n - 1}};
    kafka_arena_free(arena);
    arena->limit_bytes = GROUP_MAX_BYTES;
    if (!group_is_name(r->name)) return false;
    if (r->log.size_bytes)
        return name_is_valid(r->log) &&
               kafka_decode(&kafka_stored_offset_type, 0, &in, arena, &r->offset);
    const struct kafka_stored_group *g = &r->group;
    return kafka_decode(&kafka_stored_group_type, 0, &in, arena, &r->group) &&
           g->state >= GROUP_EMPTY && g->state <= GROUP_STABLE &&
           g->type.size_bytes <= GROUP_MAX_NAME_BYTES &&
           g->protocol.size_bytes <= GROUP_MAX_NAME_BYTES;
}
