/* share_run.h: the `fate` of a stored_run (stored.def). */
#ifndef KAFKA_SHARE_RUN_H
#define KAFKA_SHARE_RUN_H

/* The last two wait to become dead letters. */
enum share_fate { SHARE_WAITS, SHARE_LEASED, SHARE_EXHAUSTED, SHARE_REJECTED };

#endif
