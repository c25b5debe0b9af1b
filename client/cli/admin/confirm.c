#include "client/cli/admin/confirm.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

bool confirm_is_possible(void) {
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

bool confirm_answer(void) {
    char answer[64];
    if (!fgets(answer, sizeof answer, stdin)) {
        fputc('\n', stderr);
        return false;
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}
