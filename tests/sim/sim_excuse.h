/* sim_excuse.h: the causes for which a rule accepts a failure, or is not checked. The summary
 * counts the runs that each cause has affected, so that one which hides too much is noticed. */
#ifndef SIM_EXCUSE_H
#define SIM_EXCUSE_H

// clang-format off
/* States that turn rules off for a long time. Each is counted when it is noticed. */
#define SIM_LASTING_EXCUSES(X) \
    X(LOST, "unsynced data lost")                    /* most rules: see sim_has_lost */ \
    X(SYNC_NONE, "sync none")                        /* durable quorums, witnesses */ \
    X(ROT, "disk damaged")                           /* DATA_LOSS, answers about unseen seqs */ \
    X(MEMBER_OUT, "a member ails, or has no copy")   /* its progress, truncation, retention */ \
    X(NO_MAJORITY, "no majority is whole")           /* all progress */ \
    X(ARCHIVE_GAP, "the archive may have a gap")     /* restores of earlier states */

/* Causes that excuse one failure, or skip one check. */
#define SIM_SINGLE_EXCUSES(X) \
    X(EVICTED, "session evicted") \
    X(CROWDED, "sessions of others in use") \
    X(FENCED, "named session taken over") \
    X(FENCED_UNSEEN, "takeover not verified") \
    X(GIVEN_UP, "named session given up") \
    X(NO_RETRY, "interrupted without a session") \
    X(ALL_ABSENT, "ack ALL lacks a member") \
    X(AFTER_ALL, "queued after ack ALL") \
    X(STORE_BACKLOG, "backlog at a slow store") \
    X(LINK_BACKLOG, "backlog on a slow link") \
    X(LINK_EVICTED, "evicted on a slow link") \
    X(SLOW_FLUSH, "checkpoint waits for a slow member") \
    X(SCAN_HOLDS, "an ended scan holds the log") \
    X(GONE_HOLDS, "a replaced directory holds the log") \
    X(RUN_ENDS, "last check lacks time") \
    X(NO_PROBE, "health check lacks time") \
    X(SHORT_TIMEOUT, "short timeout") \
    X(FEW_ENDPOINTS, "client lacks addresses") \
    X(BACKUP_HOLDS, "a backup may hold the log") \
    X(CONSUMER_HOLDS, "a consumer holds the log") \
    X(LAST_READ, "last read meets truncation or damage") \
    X(STALE_SCAN, "stale scan after a release") \
    X(UNSEEN, "commit not seen by the checkers") \
    X(NOT_AWAITED, "member wiped or released") \
    X(JAMMED, "link jammed") \
    X(ON_TRIAL, "preferred leader on trial") \
    X(BARRED, "preferred member barred") \
    X(ARCHIVE_FAULT, "object damaged or expired") \
    X(BASE_AHEAD, "base ahead of the archived WAL") \
    X(TIME_FORGOTTEN, "a new leader estimates the time") \
    X(FORWARDED, "backup forwarded")
// clang-format on

#define SIM_EXCUSES(X)              SIM_LASTING_EXCUSES(X) SIM_SINGLE_EXCUSES(X)
#define SIM_EXCUSE_NAME(name, text) EXCUSE_##name,
enum sim_excuse { SIM_EXCUSES(SIM_EXCUSE_NAME) SIM_N_EXCUSES };

#endif
