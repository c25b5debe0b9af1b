#include "server/config/path_value.h"

#include <ctype.h>
#include <string.h>
#include <sys/stat.h>

const char *path_value(const struct ini_entry *entry) {
    const char *literal = entry->literal, *value = entry->value;
    struct stat found;
    if (lstat(literal, &found) == 0) return literal;
    size_t n = strlen(value);
    if (*literal == '"' || *literal == '\'') return *value == *literal ? NULL : value;
    if (strncmp(literal, value, n) != 0) return value;
    const char *comment = literal + n + strspn(literal + n, " \t");
    return comment[0] == '#' && isdigit((unsigned char)comment[1]) ? literal : value;
}
