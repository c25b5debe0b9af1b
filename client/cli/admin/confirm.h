/* confirm.h: the question before a command that cannot be undone. */
#ifndef CLIENT_CLI_ADMIN_CONFIRM_H
#define CLIENT_CLI_ADMIN_CONFIRM_H

#include <stdbool.h>

/* Returns true if standard input and standard error are a terminal. */
bool confirm_is_possible(void);
/* Reads a line, and returns true for "y" or "yes". */
bool confirm_answer(void);

#endif
