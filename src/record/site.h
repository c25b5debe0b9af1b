/* site.h: the settings of a member's Kafka port that its hello announces. */
#ifndef RECORD_SITE_H
#define RECORD_SITE_H

#include <stdbool.h>
#include <stdint.h>

enum { SITE_RACK_BYTES = 128 };

struct site {
    char rack[SITE_RACK_BYTES]; /* empty: none */
    bool spreads_reads;
    uint64_t defaults_id; /* of its topic_defaults; 0: it has none */
};

#endif
