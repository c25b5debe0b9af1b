#include "server/http/page.h"

#include <string.h>

const char page_policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

const struct page_file *page_find(const char *path) {
    if (strcmp(path, "/") == 0) path = "/index.html";
    for (const struct page_file *file = page_files; file->path; file++) {
        if (strcmp(file->path, path) == 0) return file;
    }
    return NULL;
}
