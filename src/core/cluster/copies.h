/* copies.h: directories that were copied or set back, and logs that have diverged. */
#ifndef CORE_CLUSTER_COPIES_H
#define CORE_CLUSTER_COPIES_H

#include "core/common/state.h"

/* Returns true, and the reason in `text`, if the hello comes from a copy of the peer's
 * directory. */
bool copies_refuse(const struct core *c, struct core_peer *p, const struct peer_hello *h,
                   char *text, size_t size);
/* Notes the process of a hello that was accepted. */
void copies_accept(struct core_peer *p, const struct peer_hello *h);
/* Returns the address of the original if the hello comes from a clone that is refused, or NULL. */
const char *copies_original_address(const struct core_peer *p, const struct peer_hello *h);
/* Refuses a peer from now on that has acknowledged records up to had_seq, but lacks those after
 * has_seq. With --sync none, members may lose records, and nothing happens. */
void copies_lost(struct core *c, uint64_t peer, uint64_t had_seq, uint64_t has_seq,
                 struct core_effects *fx);
/* Loads the divergence that an earlier process has saved. Needs the raft core. */
void copies_load(struct core *c);
/* Notes a contradiction with the log of the member `id`, which leads. */
void copies_diverge(struct core *c, uint64_t id, const char *text);
/* Returns true after copies_diverge, also after a restart, until this member commits further
 * records. */
bool copies_has_diverged(const struct core *c);

#endif
