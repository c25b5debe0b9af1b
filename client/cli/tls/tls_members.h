/* tls_members.h: the hosts and names that users give to `replog tls`. */
#ifndef CLIENT_CLI_TLS_TLS_MEMBERS_H
#define CLIENT_CLI_TLS_TLS_MEMBERS_H

#include "client/cli/tls/certificate.h"

enum { TLS_MAX_MEMBERS = 16 };

/* Parses "HOST[/HOST...],...". Each HOST is a name or an IP address. Brackets and a port are
 * ignored. The first one becomes the name of the member. The subjects also get the names of the
 * machine itself, such as localhost. INVALID_ARGUMENT: the text names the wrong part. */
replog_status tls_parse_members(const char *text, struct certificate_subject members[],
                                size_t *n_members, replog_error *err);

/* Returns true if a client may have this name: 1 to 64 letters, digits, '-', '_' and '.', with a
 * letter or digit at the beginning. */
bool tls_is_name(const char *name);
/* Returns true if the files of this name belong to the authority or to the first administrator. */
bool tls_is_reserved(const char *name);

/* Writes the name of the files of a subject, without an ending. An IPv6 address such as ::1 becomes
 * 0--1, because some programs treat colons and a leading '-' in a special way. */
void tls_file_name(const struct certificate_subject *subject, char name[CERTIFICATE_NAME_BYTES]);

#endif
