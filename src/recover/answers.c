/* Decides on an entry that no sound store can supply, from the answers of all stores.
 *
 * A store without some blocks may lack an entry, have an older one, or have one that was deleted.
 * So the newest entry counts, unless a store that can read its place shows that it is gone. */
#include "recover/recover_impl.h"

enum doubt { IS_SURE, MAY_BE_DELETED, HAS_TWO_VALUES, CANNOT_READ };

struct answer {
    const struct reader *from; /* NULL: there is none */
    replog_status status;
    uint64_t seq; /* of the record that has written a key, perhaps a hidden one; otherwise 0 */
    enum doubt doubt;
};

bool answers_fit(const struct job *j, const struct reader *r, const struct reader *start,
                 enum entry_kind kind) {
    if (!r->store || (kind == ENTRY_OF_CATALOG && !r->has_ends)) return false;
    return r->seq == start->seq || (kind >= ENTRY_OF_DATA && r->seq > start->seq &&
                                    r->seq <= best_log_reach(j, start->seq));
}

/* The WAL brings the keys of an earlier store up to date, and the ends of its logs.
 *
 * A store that has lost its newest table looks like an earlier one, which the WAL may not reach.
 * Its keys are no more doubtful than those in the old tables of a start that is not sound. */
static bool may_know(const struct job *j, const struct reader *r, const struct reader *start,
                     enum entry_kind kind) {
    if (r == start || answers_fit(j, r, start, kind)) return true;
    if (!r->seq || r->seq >= start->seq) return false;
    if (kind == ENTRY_OF_CATALOG) return r->has_ends && best_log_reach(j, r->seq) >= start->seq;
    return kind >= ENTRY_LOG_KEY && (!start->is_sound || best_log_reach(j, r->seq) >= start->seq);
}

replog_status answers_get(const struct reader *r, struct store_op *op, struct buffer *value) {
    buffer_clear(value);
    return (op->type == STORE_PUT ? r->store->ops->get : r->store->ops->get_log)(
        r->store, op->key, value, &op->seq, NULL);
}

/* Also looks at the damaged tables of the store. A key there may be the newer one. */
static struct answer ask(const struct reader *r, bool is_key, struct store_op *op,
                         struct buffer *value) {
    struct answer a = {.from = r, .status = answers_get(r, op, value)};
    struct store_op other = *op;
    struct buffer other_value = {0};
    enum store_trace trace = r->store->lacks_tables
                                 ? r->store->ops->trace(r->store, &other, &other_value)
                                 : STORE_IS_ELSEWHERE;
    bool is_same = !a.status && other.seq == op->seq &&
                   !slice_compare(slice_of(value), slice_of(&other_value));
    bool conflicts = a.status ? trace == STORE_HAS_KEY : trace >= STORE_HAS_OLD_KEY && !is_same;
    if (trace) a.doubt = conflicts ? HAS_TWO_VALUES : MAY_BE_DELETED;
    if (trace == STORE_CANNOT_READ || r->lacks_table) a.doubt = CANNOT_READ;
    if (is_key && !a.status && other.seq > op->seq) {
        op->seq = other.seq;
        buffer_clear(value);
        buffer_append(value, other_value.data, other_value.size_bytes);
    }
    if (other_value.failed || value->failed) a.status = REPLOG_RESOURCE_EXHAUSTED;
    if (is_key) a.seq = a.status ? other.seq : op->seq;
    buffer_free(&other_value);
    return a;
}

/* Without seqs, a later store has the newer entry, unless its damage may hide that. */
static bool is_better(const struct answer *a, const struct answer *b) {
    if (!b->from) return true;
    if (a->seq != b->seq) return a->seq > b->seq;
    bool is_by_doubt = a->seq || a->from->seq == b->from->seq || a->doubt == CANNOT_READ ||
                       b->doubt == CANNOT_READ;
    return is_by_doubt && a->doubt != b->doubt ? a->doubt < b->doubt : a->from->seq > b->from->seq;
}

/* Returns true if a store without the entry shows that it is gone.
 *
 * A store may have lost a table without a sign. So an entry that no known damage touches is right,
 * unless a deletion can follow it that keys_replay does not repeat. A deletion that hides a value
 * of a damaged table may be the older of the two, so it counts only against earlier values. */
static bool disproves(const struct job *j, const struct answer *without, const struct answer *with,
                      enum entry_kind kind) {
    if (!without->from) return false;
    uint64_t seq = with->from->seq, later_seq = without->from->seq;
    if (later_seq < (kind == ENTRY_OF_CATALOG ? seq : with->seq)) return false;
    if ((kind == ENTRY_USER_KEY ? best_log_reach(j, seq) : seq) < later_seq) return true;
    if (without->doubt == HAS_TWO_VALUES) return with->seq < without->seq;
    return without->from->is_sound || with->doubt;
}

replog_status answers_decide(const struct job *j, const struct reader *start, enum entry_kind kind,
                             struct store_op *op, struct buffer *value,
                             const struct reader **from) {
    const bool is_key = kind >= ENTRY_LOG_KEY;
    struct answer with = {0}, without[2] = {{0}}; /* the second one has two values */
    for (const struct reader *r = j->readers; r < j->readers + j->n_readers; r++) {
        if (!may_know(j, r, start, kind)) continue;
        const struct answer a = ask(r, is_key, op, value);
        if (a.status == REPLOG_RESOURCE_EXHAUSTED) return a.status;
        /* A sound state takes no entry that may be outdated, except for a key. */
        bool is_usable = is_key || !start->is_sound || a.doubt < HAS_TWO_VALUES;
        if (a.status == REPLOG_OK && is_usable && is_better(&a, &with)) with = a;
        struct answer *best = &without[a.doubt == HAS_TWO_VALUES];
        if (a.status == REPLOG_NOT_FOUND && a.doubt < CANNOT_READ &&
            (!best->from || r->seq > best->from->seq))
            *best = a;
    }
    for (size_t i = 0; i < 2; i++) {
        *from = without[i].from;
        if (with.from ? disproves(j, &without[i], &with, kind) : *from != NULL)
            return REPLOG_NOT_FOUND;
    }
    *from = with.from;
    return with.from ? ask(with.from, is_key, op, value).status : REPLOG_DATA_LOSS;
}
