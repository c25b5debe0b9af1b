#include "server/rules/access_name.h"

#include <string.h>

/* Returns the size of the first character if it is a quote or invisible, else 0. */
static size_t ignored_bytes(const char *text) {
    static const char *const ignored[] = {"\"",     "'",      "`",      "\u2018", "\u2019",
                                          "\u201c", "\u201d", "\u201e", "\u200b", "\ufeff"};
    if (!strchr("\"'`\xe2\xef", *text)) return 0;
    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++)
        if (strncmp(text, ignored[i], strlen(ignored[i])) == 0) return strlen(ignored[i]);
    return 0;
}

/* Copies a name in small letters, without ignored characters and the spaces around it. */
static void fold(const char *name, char *to) {
    size_t n = 0;
    while (*name) {
        size_t skipped = ignored_bytes(name);
        name += skipped;
        if (skipped) continue;
        unsigned char c = (unsigned char)*name++;
        bool is_latin1 = n > 0 && to[n - 1] == '\xc3' && c >= 0x80 && c <= 0x9e && c != 0x97;
        if (is_latin1 || (c >= 'A' && c <= 'Z')) c += 0x20;
        if (c == 0xc2 && *name == '\xa0') { /* a no-break space */
            c = ' ';
            name++;
        }
        if (c != ' ' || n > 0) to[n++] = (char)c;
    }
    while (n > 0 && to[n - 1] == ' ') n--;
    to[n] = '\0';
}

bool access_name_plain(const char name[RPC_NAME_BYTES], char plain[RPC_NAME_BYTES]) {
    static const char *const endings[] = {".crt", ".pem", ".key", ".cer", ".cert", ".p12", ".pfx"};
    fold(name, plain);
    char *dot = strrchr(plain, '.'), *slash = strrchr(plain, '/');
    const char *first = strncmp(plain, "cn=", 3) == 0 ? plain + 3 : plain;
    bool is_file = false;
    for (size_t i = 0; dot && i < sizeof endings / sizeof endings[0]; i++)
        is_file |= strcmp(dot, endings[i]) == 0;
    if (is_file) *dot = '\0';
    if (is_file && slash) first = slash + 1;
    memmove(plain, first, strlen(first) + 1);
    return is_file;
}
