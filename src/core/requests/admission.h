/* admission.h: which appends are accepted, and when they are acknowledged. */
#ifndef CORE_REQUESTS_ADMISSION_H
#define CORE_REQUESTS_ADMISSION_H

#include "core/common/state.h"

void admission_free(struct core *c);
void admission_append(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Continues admission_append for an append whose conditions can be decided now
 * (conditions_are_met). */
void admission_resume(struct core *c, const struct core_event *event, struct core_effects *fx);
/* Returns true if this member leads and accepts requests. Otherwise fails the request. */
bool admission_leads(struct core *c, uint64_t token, struct core_effects *fx);
/* Returns true if there is space for an append. Otherwise fails the request, and nothing was
 * appended. `adds_data` is false for what helps to free space: deletes, sessions and consumers. */
bool admission_has_space(struct core *c, uint64_t token, uint64_t size_bytes, bool adds_data,
                         struct core_effects *fx);
/* Does the same for an append that full disks do not stop: checks only the limits of memory. */
bool admission_has_memory(struct core *c, uint64_t token, uint64_t size_bytes,
                          struct core_effects *fx);
void admission_open_session(struct core *c, const struct core_event *event,
                            struct core_effects *fx);
void admission_close_session(struct core *c, const struct core_event *event,
                             struct core_effects *fx);
/* Answers a request once the record at `seq` is committed, like an append. */
void admission_await(struct core *c, const struct wait *w, uint64_t seq, struct core_effects *fx);
/* Answers an append of producers.h once it is committed. */
void admission_await_batch(struct core *c, const struct pending *p, struct core_effects *fx);
/* Sends the error for an append whose number is rejected. */
void admission_refuse(struct core *c, uint64_t token, const struct refusal *why,
                      struct core_effects *fx);
/* Acknowledges appends whose level has been reached. */
void admission_answer(struct core *c, struct core_effects *fx);
/* Fails appends whose deadline has passed. */
void admission_tick(struct core *c, struct core_effects *fx);
/* Fails all waiting appends, because this member has stepped down. */
void admission_fail_all(struct core *c, struct core_effects *fx);

#endif
