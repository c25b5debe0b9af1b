/* copy_kept.h: copies the records that a compacted partition keeps before its blocks, at their
 * offsets. Both logs go on compacting, so either one may lack replaced records of the other. */
#ifndef CLIENT_CLI_COPY_COPY_KEPT_H
#define CLIENT_CLI_COPY_COPY_KEPT_H

#include "client/cli/copy/copy_state.h"

/* Sets c->imports if the source has kept records. Refuses an existing target that cannot hold
 * them. `target` has the id 0 if it does not exist. */
replog_status copy_kept_prepare(struct copy *c, const replog_log_info *target);
/* Compares the kept records that the target has, and imports the others. Renews c->original and
 * c->found, whose blocks then begin at c->first_offset. */
replog_status copy_kept_records(struct copy *c);
/* Reads the kept records of both logs again, and compares them. */
replog_status copy_kept_verify(struct copy *c);
/* Returns the error for a copy whose keys have other last records than in the source. */
replog_status copy_report_other_keys(struct copy *c);

#endif
