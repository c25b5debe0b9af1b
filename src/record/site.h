/* site.h: the settings with which a member attracts Kafka's consumers. Its hello announces them. */
#ifndef RECORD_SITE_H
#define RECORD_SITE_H

#include <stdbool.h>

enum { SITE_RACK_BYTES = 128 };

struct site {
    char rack[SITE_RACK_BYTES]; /* empty: none */
    bool spreads_reads;
};

#endif
