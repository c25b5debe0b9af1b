#include "base/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/logger.h"

void check_failed(const char *expression, const char *file, int line) {
    fprintf(stderr, "%s:%d: broken invariant: %s\n", file, line, expression);
    abort();
}

void check_no_memory(const char *file, int line) {
    const char *slash = strrchr(file, '/');
    log_event(NULL, LOG_ERROR, "out_of_memory", log_text("file", slash ? slash + 1 : file),
              log_u64("line", (uint64_t)line));
    log_flush();
    _exit(1);
}
