/* sim_features.h: the features that the run of a seed uses. They follow from the seed's remainders,
 * and are not drawn, so that any 100 consecutive seeds use each of them (test_sim_features.c). */
#ifndef SIM_FEATURES_H
#define SIM_FEATURES_H

#include <stdbool.h>
#include <stdint.h>

/* struct sim explains them. A new one adds a name here, and its rule below. */
enum sim_feature {
    SIM_LOGS,
    SIM_JOBS,
    SIM_BULK,
    SIM_EXTRAS,
    SIM_ARCHIVE,
    SIM_COMPRESSION,
    SIM_KAFKA,
    SIM_COMPACTION,
    SIM_NO_VIEW,
    SIM_NEW_POLICY,
    SIM_LARGE,
    SIM_TXNS,
    SIM_USERS,
    SIM_STORE_ROT,
    SIM_ERASURE,
    SIM_QUOTAS,
    SIM_SHARES,
    SIM_N_FEATURES
};

/* Sets has[feature] for each feature. The divisors share no factor, so the features combine. */
static inline void sim_features_of(uint64_t seed, bool has[SIM_N_FEATURES]) {
    bool has_all = seed % 17 == 1; /* named logs, shared consumers and extras together */
    has[SIM_TXNS] = seed % 23 == 5 || seed % 23 == 16 || seed / 1000 % 10 == 6; /* 6000..6999 */
    has[SIM_JOBS] = seed % 7 == 1 || has_all || (has[SIM_TXNS] && seed % 5 == 0);
    has[SIM_LOGS] = seed % 3 <= has[SIM_JOBS] || has_all || has[SIM_TXNS];
    has[SIM_BULK] = seed % 5 == 3;
    has[SIM_EXTRAS] = has_all || (has[SIM_LOGS] && seed % 11 == 7);
    has[SIM_ARCHIVE] = seed % 4 == 2;
    has[SIM_KAFKA] = has[SIM_TXNS] || (has[SIM_LOGS] && seed % 13 < 3);
    has[SIM_COMPRESSION] = has[SIM_LOGS] && seed % 19 < (has[SIM_KAFKA] ? 9 : 3);
    has[SIM_STORE_ROT] = has[SIM_LOGS] && seed % 29 % 3 == 1;
    has[SIM_COMPACTION] = has[SIM_KAFKA] && seed % 13 > 0;
    has[SIM_NO_VIEW] = has[SIM_COMPACTION] && seed % 8 < 4; /* both kinds meet the archive */
    has[SIM_NEW_POLICY] = has[SIM_COMPACTION] && seed % 31 % 3 > 0;
    has[SIM_LARGE] = has[SIM_LOGS] && seed % 37 < 7;
    has[SIM_USERS] = has[SIM_KAFKA] && seed % 41 % 3 < 2;
    has[SIM_ERASURE] = seed % 43 % 6 == 2;
    /* These remainders spare the runs that seeds.txt and finds.txt had recorded before. */
    has[SIM_QUOTAS] = has[SIM_KAFKA] && (UINT64_C(0x2d8ec5f7a9c2775d) >> seed % 109 % 62 & 1);
    has[SIM_SHARES] = has[SIM_KAFKA] && (UINT64_C(0x3d0edb67e15c3fdc) >> seed % 2591 % 63 & 1);
}

#endif
