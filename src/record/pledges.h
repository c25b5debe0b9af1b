/* pledges.h: what a member knows about the versions that can open the directories of its cluster.
 *
 * A directory pledges a feature level by storing it in its manifest. Versions without that level
 * then refuse the directory, although the level is not in force. A pledge never falls.
 * core/cluster/pledging.c decides who pledges. */
#ifndef RECORD_PLEDGES_H
#define RECORD_PLEDGES_H

#include "record/config.h"

struct pledge {
    uint64_t incarnation; /* 0: the entry is free */
    uint32_t level;
};

struct pledges {
    uint32_t own;                             /* of this directory; 0: no pledge */
    struct pledge others[CONFIG_MAX_MEMBERS]; /* as other directories have announced them */
};

#endif
