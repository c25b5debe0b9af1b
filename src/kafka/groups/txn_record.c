#include "kafka/groups/txn_record.h"

#include <string.h>

#include "record/control_record.h"
#include "record/part.h"

enum { VERSION = 0, ARENA_BYTES = 4 << 20 };
_Static_assert(sizeof TXN_KEY_PREFIX - 1 == TXN_NAME_AT, "the core finds the name in a BEGIN");

enum txn_state txn_state_of(const struct kafka_stored_txn *stored) {
    if (stored->txn) return TXN_ONGOING;
    if (stored->began_ms < 0) return TXN_EMPTY;
    return stored->outcome == TXN_COMMITTED ? TXN_COMPLETE_COMMIT : TXN_COMPLETE_ABORT;
}

struct slice txn_state_name(enum txn_state state) {
    static const char *const names[TXN_STATES] = {
        "Empty",         "Ongoing",      "CompleteCommit",    "CompleteAbort",
        "PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"};
    return slice_of_text(names[state]);
}

bool txn_record_has_key(struct slice key) {
    return key.size_bytes >= TXN_NAME_AT && memcmp(key.data, TXN_KEY_PREFIX, TXN_NAME_AT) == 0;
}

void txn_record_put_key(struct buffer *out, struct slice name) {
    buffer_append(out, TXN_KEY_PREFIX, TXN_NAME_AT);
    buffer_append(out, name.data, name.size_bytes);
}

void txn_record_put_value(struct buffer *out, const struct kafka_stored_txn *stored) {
    buffer_u8(out, VERSION);
    kafka_encode(&kafka_stored_txn_type, 0, stored, out);
}

bool txn_record_decode(struct slice key, struct slice value, struct kafka_arena *arena,
                       struct slice *name, struct kafka_stored_txn *s) {
    struct cursor in = {.data = value.data, .size_bytes = value.size_bytes};
    *s = (struct kafka_stored_txn){0};
    kafka_arena_free(arena);
    arena->limit_bytes = ARENA_BYTES;
    if (!txn_record_has_key(key) || cursor_u8(&in) != VERSION ||
        !kafka_decode(&kafka_stored_txn_type, 0, &in, arena, s))
        return false;
    *name = (struct slice){key.data + TXN_NAME_AT, key.size_bytes - TXN_NAME_AT};
    for (size_t i = 0; i < s->offsets.n; i++)
        if (!s->txn || !group_is_name(s->offsets.items[i].group) ||
            !name_is_valid(s->offsets.items[i].log))
            return false;
    return group_is_name(*name) && s->txn >= 0 && s->timeout_ms > 0 &&
           s->outcome >= TXN_NO_OUTCOME && s->outcome <= TXN_TIMED_OUT;
}
