/* record_types.h: one row for each type of record. Each layer expands the list for its own column,
 * so that the client library links no store. A type without a row, or a row that names a missing
 * function, does not compile.
 *
 *   type     the constant REPLOG_OP_type of replog/limits.h
 *   place    the blocks that may have such a record
 *   value    the C type of its decoded value; char: it needs none
 *   decode   checks and decodes the value
 *   apply    changes the store (state/apply.c)
 *   encode   writes the fields that a reader receives (wire/read.c)
 *   print    prints these fields (client/cli/common/common.c)
 *   dump     prepares the line of `replog wal dump` (client/cli/files/wal.c) */
#ifndef RECORD_RECORD_TYPES_H
#define RECORD_RECORD_TYPES_H

#include "record/archive_record.h"
#include "record/work_record.h"

/* clang-format off */
#define RECORD_TYPES(X) \
    X(PUT,        IN_ANY_BLOCK, char, NO_OP, apply_key, NO_OP, print_pair, NO_OP) \
    X(DELETE,     IN_ANY_BLOCK, char, NO_OP, apply_key, NO_OP, print_pair, NO_OP) \
    X(COMMIT,     IN_ANY_BLOCK, char, NO_OP, NO_OP, NO_OP, NO_OP, NO_OP) \
    X(CHECKPOINT, WITHOUT_BLOCK_LOG, struct checkpoint_record, checkpoint_decode, \
                  apply_checkpoint_record, encode_checkpoint, print_checkpoint, dump_checkpoint) \
    X(TERM,       IN_ANY_BLOCK, char, NO_OP, NO_OP, NO_OP, NO_OP, NO_OP) \
    X(CONFIG,     WITHOUT_BLOCK_LOG, struct config, config_decode, \
                  apply_config_record, encode_config, print_config, dump_config) \
    X(SESSION,    IN_ANY_BLOCK, struct session_record, session_record_decode, \
                  apply_session, encode_session, print_session, dump_session) \
    X(CONSUMER,   IN_ANY_LOG, struct consumer_record, consumer_record_decode, \
                  apply_consumer, encode_consumer, print_consumer, dump_consumer) \
    X(REJECTED,   IN_ANY_BLOCK, struct rejected_record, rejected_record_decode, \
                  apply_rejected, encode_rejected, print_rejected, dump_rejected) \
    X(LOG,        WITH_BLOCK_LOG, struct log_record, log_record_decode, \
                  apply_log, NO_OP, NO_OP, dump_log) \
    X(CARRY,      WITH_BLOCK_LOG, struct carry_record, carry_record_decode, \
                  apply_carry, NO_OP, NO_OP, dump_carry) \
    X(WORK,       WITH_BLOCK_LOG, struct work_record, work_record_decode, \
                  apply_work, NO_OP, NO_OP, dump_work) \
    X(ARCHIVE,    WITH_BLOCK_LOG, struct archive_record, archive_record_decode, \
                  apply_archive, NO_OP, NO_OP, dump_archive)
/* clang-format on */
#define NO_OP(...) REPLOG_OK

/* IN_ANY_LOG excludes blocks with an empty log name, which belong to no log. */
enum record_place { IN_ANY_BLOCK, IN_ANY_LOG, WITH_BLOCK_LOG, WITHOUT_BLOCK_LOG };

#define RECORD_MEMBER(type, place, value, ...) value type;
union record_value {
    RECORD_TYPES(RECORD_MEMBER)
};

/* Decodes the value of a control record; *v may point into it. Returns DATA_LOSS if malformed. */
replog_status record_decode(const replog_record *r, union record_value *v, replog_error *err);
/* Returns true if the block may have a record of that type. */
bool record_is_in_place(replog_op op, const struct block_header *h, const uint8_t *bytes);

#endif
