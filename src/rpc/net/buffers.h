/* buffers.h: the large buffers of all connections. A connection borrows one while it reads or
 * writes, so that an idle one has none. Thread-safe, and usable after fork(). */
#ifndef RPC_NET_BUFFERS_H
#define RPC_NET_BUFFERS_H

#include <stdint.h>

/* 256 KiB, and room for what TLS adds to them. */
enum { BUFFERS_BYTES = (256 + 16) * 1024 };

/* Returns BUFFERS_BYTES of memory, or NULL if out of memory. */
uint8_t *buffers_borrow(void);
/* Takes *buffer back unless it is NULL, and sets it to NULL. */
void buffers_return(uint8_t **buffer);
/* Frees the buffers that nobody has borrowed, so that a check for leaks does not find them. */
void buffers_free_spares(void);

#endif
