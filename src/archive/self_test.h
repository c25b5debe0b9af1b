/* self_test.h: proves that an object store answers each kind of request that reads and restores
 * need. A self-test writes a probe: a small object with a new name. No copy of the archive has
 * that, so the other members prove with a sample of it that they use the same place.
 *
 * The functions fail with UNAVAILABLE. */
#ifndef ARCHIVE_SELF_TEST_H
#define ARCHIVE_SELF_TEST_H

#include "archive/layout.h"

/* Reads a missing object, writes the probe, reads a range of it, and lists it. Sets *probe in
 * any case, for self_test_end. */
replog_status self_test_run(struct objects *o, uint64_t cluster_id, uint64_t marker,
                            struct archive_sample *probe, replog_error *err);
/* Deletes the probe, if there is one, and some that earlier self-tests have left. Only the former
 * can fail. */
replog_status self_test_end(struct objects *o, uint64_t cluster_id, struct archive_sample *probe,
                            replog_error *err);

/* Returns a sample from the middle of an object, which has at least 16 bytes. */
struct archive_sample self_test_sample(const struct archive_name *name, struct slice content);
/* Fails unless the store has the sample. */
replog_status self_test_read(struct objects *o, uint64_t cluster_id,
                             const struct archive_sample *sample, replog_error *err);

#endif
