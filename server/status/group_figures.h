/* group_figures.h: the groups of Kafka's clients, for /status.json. server/inventory
 * measures them. Thread-safe. */
#ifndef SERVER_STATUS_GROUP_FIGURES_H
#define SERVER_STATUS_GROUP_FIGURES_H

#include "base/thread.h"

enum { GROUP_FIGURES_MAX = 32 };

struct group_figure {
    uint64_t id;    /* a hash of its name */
    char name[256]; /* any bytes */
    uint64_t members, lag;
};
struct group_figures {
    uint64_t n_groups, members, lag;               /* of all groups */
    struct group_figure groups[GROUP_FIGURES_MAX]; /* those with most lag, the highest first */
    unsigned n;
};

struct group_board {
    struct mutex lock;
    struct group_figures figures;
};
/* Copies the last figures. All are 0 if `board` is NULL. */
static inline void group_board_read(struct group_board *board, struct group_figures *out) {
    *out = (struct group_figures){0};
    if (!board) return;
    mutex_lock(&board->lock);
    *out = board->figures;
    mutex_unlock(&board->lock);
}

#endif
