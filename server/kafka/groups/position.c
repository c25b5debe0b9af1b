#include "server/kafka/groups/position.h"

bool position_is_void(const struct kafka_commit_partition *given, const struct epochs *epochs,
                      bool has_predecessor) {
    if (given->committed_offset <= 0) return false; /* skips no record of any topic */
    if (given->committed_leader_epoch < EPOCHS_LOWEST) return has_predecessor;
    return (uint64_t)given->committed_offset >
           epochs_valid_end(epochs, given->committed_leader_epoch);
}
