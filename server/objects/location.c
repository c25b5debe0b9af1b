#include "server/objects/location.h"

#include <ctype.h>
#include <unistd.h>

#include "base/error.h"
#include "server/objects/directory.h"
#include "server/objects/s3.h"

static bool has_scheme(const char *text) {
    while (isalnum((unsigned char)*text) || *text == '+') text++;
    return strncmp(text, ":/", 2) == 0;
}

/* Returns true for HOST:PORT/BUCKET, unless there is such a directory. */
static bool lacks_scheme(const char *text) {
    size_t end = strcspn(text, "/"), port = end;
    while (port > 0 && isdigit((unsigned char)text[port - 1])) port--;
    return port > 1 && port < end && text[port - 1] == ':' && access(text, F_OK) != 0;
}

replog_status location_open(const char *location, const char *credentials, struct objects **objects,
                            replog_error *err) {
    struct s3_place place;
    if (lacks_scheme(location))
        return error_set(
            err, REPLOG_INVALID_ARGUMENT,
            "archive: write https:// or http:// before a host, or ./ before a directory");
    if (!has_scheme(location)) return directory_open(location, objects, err);
    replog_status status = s3_place_parse(location, &place, err);
    return status ? status : s3_open(location, &place, credentials, objects, err);
}
