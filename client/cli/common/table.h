/* table.h: gives a list titles and aligned columns on a terminal. A command prints the same rows
 * for a pipe and for a terminal: with cli_print, and with tabs between the cells. It adds the
 * texts of users with terminal_field.
 *
 *   table_begin(cli->json, "NAME\t>LAG\tSTATE");
 *   for (...) cli_print(&row);
 *
 * Rows are held back until cli_flush, cli_failed or table_end, but a long or slow list is printed
 * in parts. Later parts may widen the columns. For the main thread only. */
#ifndef CLIENT_CLI_COMMON_TABLE_H
#define CLIENT_CLI_COMMON_TABLE_H

#include "base/bytes.h"

enum { TABLE_MAX_COLUMNS = 16 };

/* Ends the previous table, and begins one unless the output is JSON or no terminal. Returns
 * table_is_open. `titles` has tabs between the columns, and '>' before each title of a column that
 * is aligned to the right. Cells beyond the titles are not aligned. */
bool table_begin(bool is_json, const char *titles);
/* Returns true if cli_print adds its lines to a table. */
bool table_is_open(void);
/* Prints the remaining rows, or the titles of an empty list. Call it before other output follows.
 * main calls it after a command has succeeded. */
void table_end(void);

/* Adds rows that each end with a newline, as cli_print does. Returns false if out of memory. */
bool table_add(const struct buffer *rows);
/* Prints the rows that are held back, for cli_flush. */
void table_flush(void);

#endif
