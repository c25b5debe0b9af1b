/* sim_excuse.h: the causes for which a rule accepts a failure. The summary counts each of them, so
 * that one which hides too much is noticed. */
#ifndef SIM_EXCUSE_H
#define SIM_EXCUSE_H

// clang-format off
#define SIM_EXCUSES(X) \
    X(EVICTED, "session evicted") \
    X(LOST, "unsynced data lost") \
    X(CROWDED, "sessions of others in use") \
    X(FENCED, "named session ended") \
    X(NO_RETRY, "interrupted without a session") \
    X(ALL_ABSENT, "ack ALL lacks a member") \
    X(AFTER_ALL, "queued after ack ALL") \
    X(LEVEL_ABSENT, "feature level lacks a member") \
    X(STORE_BACKLOG, "backlog at a slow store") \
    X(LINK_BACKLOG, "backlog on a slow link") \
    X(LINK_EVICTED, "evicted on a slow link") \
    X(SLOW_FLUSH, "checkpoint waits for a slow member") \
    X(SCAN_HOLDS, "an ended scan holds the log") \
    X(GONE_HOLDS, "a replaced directory holds the log") \
    X(RUN_ENDS, "last check lacks time") \
    X(FORWARDED, "backup forwarded")
// clang-format on

#define SIM_EXCUSE_NAME(name, text) EXCUSE_##name,
enum sim_excuse { SIM_EXCUSES(SIM_EXCUSE_NAME) SIM_N_EXCUSES };

#endif
