#include "access/quota.h"

/* ---- Names */

const char *quota_kind_name(enum quota_kind kind) {
    return kind == QUOTA_PRODUCE ? "producer_byte_rate" : "consumer_byte_rate";
}

enum quota_kind quota_kind_of_name(struct slice name) {
    enum quota_kind kind = QUOTA_PRODUCE;
    while (kind < QUOTA_KINDS && !slice_is(name, quota_kind_name(kind))) kind++;
    return kind;
}

static void print_part(const char *type, struct quota_part part, struct buffer *text) {
    if (part.match == QUOTA_DEFAULT) part.name = slice_of_text("<default>");
    if (part.match)
        buffer_printf(text, "%s=%.*s ", type, (int)part.name.size_bytes,
                      (const char *)part.name.data);
}

void quota_print(const struct quota *q, struct buffer *text) {
    print_part("user", q->user, text);
    print_part("client-id", q->client, text);
    buffer_printf(text, q->rate ? "%s=%llu" : "%s deleted", quota_kind_name(q->kind),
                  (unsigned long long)q->rate);
}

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
    uint8_t *end = put_part(put_part(key + 1, q->user), q->client);
    *end++ = (uint8_t)q->kind;
    return (struct slice){key, (size_t)(end - key)};
}

void quota_encode(const struct quota *q, struct buffer *value) {
    if (q->rate) buffer_u64(value, q->rate);
    if (q->rate && q->is_applied) buffer_u8(value, 1);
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
    if (!right_is_quota(entry) || entry->value.size_bytes < sizeof q->rate) return false;
    q->is_applied = entry->value.size_bytes > sizeof q->rate;
    q->rate = get_u64(entry->value.data);
    q->kind = (enum quota_kind)c.data[c.size_bytes - 1];
    return take_part(&c, &q->user) && take_part(&c, &q->client) && c.offset + 1 == c.size_bytes &&
           q->kind < QUOTA_KINDS;
}

/* ---- Precedence */

static uint64_t rate_of(const struct rights *t, struct quota q) {
    uint8_t key[QUOTA_KEY_BYTES];
    if (max_u64(q.user.name.size_bytes, q.client.name.size_bytes) > QUOTA_MAX_NAME_BYTES) return 0;
    const struct right *entry = rights_find(t, quota_key(&q, key));
    return entry && quota_decode(entry, &q) ? q.rate : 0;
}

struct quota_limit quota_find(const struct rights *t, struct principal user, struct slice client,
                              enum quota_kind kind) {
    const char *const names[] = {user.name, user.subject, user.java_subject};
    for (int u = QUOTA_NAMED; t && t->n_quotas && u >= QUOTA_ABSENT; u--)
        for (int c = QUOTA_NAMED; c >= (u ? QUOTA_ABSENT : QUOTA_DEFAULT); c--)
            for (size_t i = 0; i < (u == QUOTA_NAMED ? 3 : 1); i++) {
                struct quota q = {.user.match = (enum quota_match)u,
                                  .client.match = (enum quota_match)c,
                                  .kind = kind};
                if (u == QUOTA_NAMED) q.user.name = slice_of_text(names[i]);
                if (c == QUOTA_NAMED) q.client.name = client;
                const uint64_t rate = i && !names[i][0] ? 0 : rate_of(t, q);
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
