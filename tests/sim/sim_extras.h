/* sim_extras.h: the extras of records between the oracle and the client library. */
#ifndef SIM_EXTRAS_H
#define SIM_EXTRAS_H

#include "replog/records.h"
#include "sim_oracle_logs.h"
#include "wire/read.h"

/* Returns the extras of one record of an append. The caller frees them. */
replog_extras *sim_extras_new(struct sim *sim, uint32_t append, uint32_t index);

/* Return the details of a record that a client has received. */
struct sim_details sim_details_of_reply(const struct read_details *details);
struct sim_details sim_details_of_reader(const replog_reader *reader);
struct sim_details sim_details_of_job(const replog_worker *worker, size_t index);

#endif
