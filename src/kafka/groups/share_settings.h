/* share_settings.h: the settings of a share group. They may precede the group, and outlast it. */
#ifndef KAFKA_GROUPS_SHARE_SETTINGS_H
#define KAFKA_GROUPS_SHARE_SETTINGS_H

#include "kafka/setting_rows.h"
#include "record/control_record.h"

#define SHARE_LETTERS_SETTING "errors.deadletterqueue.topic.name"
#define SHARE_COPIES_SETTING  "errors.deadletterqueue.copy.record.enable"
enum { SHARE_VALUE_BYTES = 256 /* with its NUL */, SHARE_MAX_LOCKS = 10000 };
enum { SHARE_LATEST = -1, SHARE_EARLIEST = -2 };

struct share_settings {
    uint64_t version;         /* of their source; 0: they are not known */
    struct consumer consumer; /* the policy of its queues */
    uint32_t max_open, session_ms, heartbeat_ms;
    int64_t start; /* SHARE_LATEST, SHARE_EARLIEST, or an age in ms */
    bool reads_committed, renews, copies_letters;
};

struct share_setting {
    const char *name, *usual;
    enum setting_type type;
    uint32_t lowest, highest; /* of a number */
};
enum { SHARE_SETTINGS = 13 };
extern const struct share_setting share_setting_rows[SHARE_SETTINGS];

/* Returns the row with that name, or NULL. */
const struct share_setting *share_setting_find(struct slice name);
struct share_settings share_settings_usual(void);
/* Returns INVALID_ARGUMENT for a wrong value, and then changes nothing. */
replog_status share_settings_set(struct share_settings *s, const struct share_setting *row,
                                 struct slice value, replog_error *err);

#endif
