/* cores.h: the processor cores that this process may use. */
#ifndef SERVER_CORES_H
#define SERVER_CORES_H

/* Returns the number of cores on which the calling thread may run. */
unsigned cores_of_affinity(void);
/* Returns the default of the option `threads`: n_cores, or the lowest quota of the process's
 * cgroups if that is less, but 2 to 8. `root` precedes /proc and /sys, and is "" except in
 * tests. */
unsigned cores_default_threads(const char *root, unsigned n_cores);

#endif
