/* fork.h: what a child of fork() inherits from this module.
 *
 * The child has none of the module's threads, and any lock may have been held. Each file with
 * global state therefore resets it in the child, which then starts its own threads. Inherited
 * channels, servers and calls must not be used, and are never freed.
 *
 * The state of OpenSSL cannot be reset, so fork() waits until no thread uses it. */
#ifndef RPC_NET_FORK_H
#define RPC_NET_FORK_H

/* Marks a function that registers handlers with thread_at_fork. It runs when the program is loaded:
 * a later registration could miss the fork() of another thread. */
#define AT_LOAD __attribute__((constructor))

/* Delays each fork() of the process until fork_permit. The code between the two calls must not wait
 * for a handler of rpc.h, which may call fork(). Calls may be nested. */
void fork_delay(void);
void fork_permit(void);

#endif
