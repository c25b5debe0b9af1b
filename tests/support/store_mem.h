/* store_mem.h: a store in memory behind the table of store/store.h. */
#ifndef TESTS_STORE_MEM_H
#define TESTS_STORE_MEM_H

#include "store/store.h"

/* Creates a store in memory. Returns NULL if out of memory. */
struct store *store_mem_new(void);
/* Restores the state of the last flush. */
void store_mem_crash(struct store *store);
/* Returns the applied seq of the last flush. */
uint64_t store_mem_durable(const struct store *store);

#endif
