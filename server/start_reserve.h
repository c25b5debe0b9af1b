/* start_reserve.h: a file that keeps disk space for the next starts of the member in `dir`. A full
 * follower has used up its other reserves, and can make room only while it runs. */
#ifndef SERVER_START_RESERVE_H
#define SERVER_START_RESERVE_H

#include <stdbool.h>

/* Frees the space for one start. Returns false if none is left. */
bool start_reserve_use(const char *dir);
/* Takes as much of the space as there is. Call it before the log can grow. May wait for 0.5 s. */
void start_reserve_restore(const char *dir);

#endif
