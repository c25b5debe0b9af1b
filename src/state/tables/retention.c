/* Decides from settings and measurements how far a log should be dropped, and how far it may be. */
#include "state/tables/retention.h"

#include "base/bytes.h"

/* Returns the last seq that is known to exceed a setting; 0 if the setting is off, or if the
 * measurement was made for a lower setting. */
static uint64_t beyond(struct retention_measure measure, uint64_t setting) {
    bool applies = measure.limit >= setting;
    return setting && applies ? measure.seq : 0;
}

static void want(struct retention_verdict *v, uint64_t seq, enum retention_reason reason) {
    if (seq > v->wanted_seq) *v = (struct retention_verdict){.wanted_seq = seq, .reason = reason};
}

struct retention_verdict retention_decide(struct retention_settings settings,
                                          struct retention_facts facts) {
    struct retention_verdict v = {0};
    uint64_t size_seq = beyond(facts.size, settings.retain_bytes);
    uint64_t old_seq = beyond(facts.age, settings.retain_ms);
    want(&v, facts.requested_seq, RETENTION_BY_REQUEST);
    if (settings.needs_both && settings.retain_bytes && settings.retain_ms) {
        want(&v, min_u64(size_seq, old_seq), RETENTION_BY_BOTH);
    } else {
        want(&v, size_seq, RETENTION_BY_SIZE);
        want(&v, old_seq, RETENTION_BY_AGE);
    }
    v.drop_seq = min_u64(v.wanted_seq, min_u64(facts.hold_seq, facts.limit_seq));
    return v;
}
