/* What driver.c shares with its commands for jobs. Lists of words end with NULL. */
#ifndef TESTS_CONFORMANCE_DRIVER_H
#define TESTS_CONFORMANCE_DRIVER_H

#include "replog/records.h"

extern replog_client *owner, *client; /* `client` is `owner`, or a handle of it */
extern replog_error err;

char *option(char **words, const char *name);
uint64_t number(const char *text);
size_t decode(char *text);
bool is_item(const char *word);
replog_status take_items(char **items, replog_batch *batch, replog_append_options *options,
                         replog_error *why);
void print_bytes(const void *bytes, size_t n);
void print_extras(const uint64_t *offset, const replog_extras *x);
bool answer(replog_status status);

/* Runs a command for jobs, and ignores all others. */
void run_job_command(const char *name, char **words);
void close_worker(void);

#endif
