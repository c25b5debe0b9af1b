#include "access/quota.h"

enum { VALUE_BYTES = 8 * QUOTA_KINDS };

/* ---- Entries */

static uint8_t *put_part(uint8_t *at, struct quota_part part) {
    *at++ = (uint8_t)part.match;
    if (part.match != QUOTA_NAMED) return at;
    if (part.name.size_bytes) memcpy(at, part.name.data, part.name.size_bytes);
    at[part.name.size_bytes] = 0;
    return at + part.name.size_bytes + 1;
}

struct slice quota_key(const struct quota *q, uint8_t key[QUOTA_KEY_BYTES]) {
    key[0] = RIGHT_QUOTA;
    return (struct slice){key, (size_t)(put_part(put_part(key + 1, q->user), q->client) - key)};
}

void quota_encode(const struct quota *q, struct buffer *value) {
    if (!q->rates[QUOTA_PRODUCE] && !q->rates[QUOTA_CONSUME]) return;
    for (int kind = 0; kind < QUOTA_KINDS; kind++) buffer_u64(value, q->rates[kind]);
}

static bool take_part(struct cursor *c, struct quota_part *part) {
    const uint8_t *match = cursor_bytes(c, 1);
    if (!match || *match > QUOTA_NAMED) return false;
    *part = (struct quota_part){.match = (enum quota_match)match[0]};
    if (*match != QUOTA_NAMED) return true;
    const size_t n = strnlen((const char *)match + 1, c->size_bytes - c->offset);
    part->name = (struct slice){cursor_bytes(c, n + 1), n};
    return part->name.data && n <= QUOTA_MAX_NAME_BYTES;
}

bool quota_decode(const struct right *entry, struct quota *q) {
    struct cursor c = {.data = entry->key.data, .size_bytes = entry->key.size_bytes, .offset = 1};
    if (!right_is_quota(entry) || entry->value.size_bytes != VALUE_BYTES) return false;
    for (size_t kind = 0; kind < QUOTA_KINDS; kind++)
        q->rates[kind] = get_u64(entry->value.data + 8 * kind);
    return take_part(&c, &q->user) && take_part(&c, &q->client) && c.offset == c.size_bytes;
}

/* ---- Precedence */

static uint64_t rate_of(const struct rights *t, struct quota q, enum quota_kind kind) {
    uint8_t key[QUOTA_KEY_BYTES];
    if (max_u64(q.user.name.size_bytes, q.client.name.size_bytes) > QUOTA_MAX_NAME_BYTES) return 0;
    const struct right *entry = rights_find(t, quota_key(&q, key));
    return entry && quota_decode(entry, &q) ? q.rates[kind] : 0;
}

struct quota_limit quota_find(const struct rights *t, struct principal user, struct slice client,
                              enum quota_kind kind) {
    const char *const names[] = {user.name, user.subject, user.java_subject};
    for (int u = QUOTA_NAMED; t && t->n_quotas && u >= QUOTA_ABSENT; u--)
        for (int c = QUOTA_NAMED; c >= (u ? QUOTA_ABSENT : QUOTA_DEFAULT); c--)
            for (size_t i = 0; i < (u == QUOTA_NAMED ? 3 : 1); i++) {
                struct quota q = {.user.match = u, .client.match = c};
                if (u == QUOTA_NAMED) q.user.name = slice_of_text(names[i]);
                if (c == QUOTA_NAMED) q.client.name = client;
                const uint64_t rate = i && !names[i][0] ? 0 : rate_of(t, q, kind);
                const enum quota_scope scope = !u  ? QUOTA_OF_CLIENT
                                               : c ? QUOTA_OF_PAIR
                                                   : QUOTA_OF_USER;
                if (rate) return (struct quota_limit){rate, scope};
            }
    return (struct quota_limit){0};
}

/* ---- Buckets */

static uint64_t after_debt(uint64_t now_ns, double debt_ns) {
    const double most_ns = QUOTA_MOST_DEBT_MS * 1e6;
    return now_ns + (uint64_t)(debt_ns < most_ns ? debt_ns : most_ns);
}

uint64_t quota_next_ns(struct quota_bucket *b, uint64_t rate, uint64_t now_ns) {
    if (b->rate != rate && b->paid_ns > now_ns)
        b->paid_ns =
            after_debt(now_ns, (double)(b->paid_ns - now_ns) * (double)b->rate / (double)rate);
    b->rate = rate;
    return max_u64(b->paid_ns, now_ns);
}

uint64_t quota_charge(struct quota_bucket *b, uint64_t rate, uint64_t size_bytes, uint64_t now_ns) {
    (void)quota_next_ns(b, rate, now_ns);
    const uint64_t from_ns =
        max_u64(b->paid_ns, now_ns - min_u64(now_ns, QUOTA_BURST_MS * 1000000ULL));
    b->paid_ns = min_u64(after_debt(from_ns, (double)size_bytes * 1e9 / (double)rate),
                         now_ns + QUOTA_MOST_DEBT_MS * 1000000ULL);
    return max_u64(b->paid_ns, now_ns);
}
