#include "kafka/topic_defaults.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "base/error.h"
#include "base/hash.h"

#define REFUSE(...) error_set(err, REPLOG_INVALID_ARGUMENT, __VA_ARGS__)

/* The numbers of these follow those of the settings. */
enum { ITEM_PARTITIONS = SETTINGS, ITEM_CREATES, ITEM_OFFSETS, ITEMS };
enum { MINUTE_MS = 60000 };

static unsigned find_item(const char *name) {
    if (strcmp(name, DEFAULTS_PARTITIONS) == 0) return ITEM_PARTITIONS;
    if (strcmp(name, DEFAULTS_CREATES) == 0) return ITEM_CREATES;
    if (strcmp(name, DEFAULTS_OFFSETS) == 0) return ITEM_OFFSETS;
    for (enum setting i = 0; i < SETTINGS; i++) {
        const struct setting_row *row = &setting_rows[i];
        if (!strcmp(name, row->name) || (row->broker_name && !strcmp(name, row->broker_name)))
            return i;
    }
    return ITEMS;
}

replog_status topic_check_retention(enum setting i, const char *text, replog_error *err) {
    if (i != SETTING_RETAIN_MS && i != SETTING_RETAIN_BYTES && i != SETTING_TOMBSTONE_MS)
        return REPLOG_OK;
    const bool is_time = i != SETTING_RETAIN_BYTES;
    const char *name = setting_rows[i].name;
    replog_error hint;
    text += *text == '+'; /* Kafka takes a sign */
    if (quantity_is_doubtful(text, setting_unit(i),
                             is_time ? PLAUSIBLE_RETAIN_MS : PLAUSIBLE_RETAIN_BYTES, &hint))
        return REFUSE("%s %s", name, hint.text);
    /* For a log, 0 means the opposite. */
    text += *text == '-';
    if (!*text || text[strspn(text, "0")] || i == SETTING_TOMBSTONE_MS) return REPLOG_OK;
    return REFUSE("%s=0 drops the records at once: add a unit, as in 0%s, or give -1 for no limit",
                  name, is_time ? "ms" : "B");
}

static replog_status take_setting(struct topic_defaults *d, enum setting i, const char *text,
                                  replog_error *err) {
    const enum quantity_unit unit = setting_unit(i);
    const char *name = setting_rows[i].name;
    char number[QUANTITY_BYTES];
    uint64_t value;
    if (topic_check_retention(i, text, err)) return REPLOG_INVALID_ARGUMENT;
    if (unit && !quantity_parse(text, unit, 0, INT64_MAX, &value, NULL)) {
        (void)snprintf(number, sizeof number, "%" PRIu64, value);
        text = number;
    }
    if (i == SETTING_POLICY && !text[strspn(text, ", ")])
        return REFUSE("cleanup.policy is empty: give delete or compact");
    return settings_edit(&d->settings, slice_of_text(name), EDIT_SET, slice_of_text(text), err);
}

static replog_status take_minutes(const char *text, uint64_t *minutes, replog_error *err) {
    uint64_t ms = 0;
    if (!quantity_parse(text, UNIT_NONE, 1, INT32_MAX, minutes, NULL))
        return *minutes * MINUTE_MS >= PLAUSIBLE_RETAIN_MS
                   ? REPLOG_OK
                   : REFUSE(DEFAULTS_OFFSETS "=%s is less than an hour: add a unit, as in %sm",
                            text, text);
    if (!strpbrk(text, "smhdwSMHDW") ||
        quantity_parse(text, UNIT_MS, MINUTE_MS, (uint64_t)INT32_MAX * MINUTE_MS, &ms, NULL) ||
        ms % MINUTE_MS)
        return REFUSE(DEFAULTS_OFFSETS " cannot be \"%s\": it takes 1 to 2147483647 whole minutes, "
                                       "as in 43200 or 30d",
                      text);
    *minutes = ms / MINUTE_MS;
    return REPLOG_OK;
}

static replog_status take_item(struct topic_defaults *d, struct slice item, uint64_t *seen,
                               replog_error *err) {
    const uint8_t *sign = memchr(item.data, '=', item.size_bytes);
    if (!sign) return REFUSE("\"%s\" must be NAME=VALUE", settings_text(item).text);
    const size_t name_bytes = (size_t)(sign - item.data);
    const struct setting_text name = settings_text((struct slice){item.data, name_bytes}),
                              value = settings_text(
                                  (struct slice){sign + 1, item.size_bytes - name_bytes - 1});
    const unsigned i = find_item(name.text);
    replog_error why;
    if (i == ITEMS)
        return REFUSE("\"%s\" is no setting of a topic, nor " DEFAULTS_PARTITIONS
                      ", " DEFAULTS_CREATES " or " DEFAULTS_OFFSETS
                      ": use names such as retention.ms=168h",
                      name.text);
    if (*seen >> i & 1) return REFUSE("%s is given twice", name.text);
    *seen |= UINT64_C(1) << i;
    if (i < SETTINGS) return take_setting(d, i, value.text, err);
    if (i == ITEM_OFFSETS) return take_minutes(value.text, &d->offsets_minutes, err);
    if (i == ITEM_PARTITIONS)
        return quantity_parse(value.text, UNIT_NONE, 1, REPLOG_MAX_LOGS, &d->n_partitions, &why)
                   ? REFUSE("%s: %s", name.text, why.text)
                   : REPLOG_OK;
    d->creates = strcasecmp(value.text, "true") == 0;
    if (d->creates || strcasecmp(value.text, "false") == 0) return REPLOG_OK;
    return REFUSE("%s cannot be \"%s\": it takes false or true", name.text, value.text);
}

/* Returns the size of the first item. A comma belongs to its value unless NAME= follows. */
static size_t measure_item(const char *text) {
    size_t n = strcspn(text, ",");
    while (text[n] && text[n + 1 + strspn(text + n + 1, " \t")]) {
        size_t next_bytes = strcspn(text + n + 1, ",");
        if (memchr(text + n + 1, '=', next_bytes)) break;
        n += 1 + next_bytes;
    }
    return n;
}

static uint64_t identify(const struct topic_defaults *d) {
    uint8_t list[GIVEN_MAX_BYTES];
    const struct slice given = settings_given(&d->settings, LOG_CREATE, list);
    uint64_t id = (d->n_partitions - 1) * 2 + !d->creates;
    id += (d->offsets_minutes - DEFAULTS_OFFSETS_MINUTES) << 32;
    return given.size_bytes ? id + hash64(given.data, given.size_bytes) : id;
}

replog_status topic_defaults_parse(const char *text, struct topic_defaults *d, replog_error *err) {
    *d = (struct topic_defaults){.settings = settings_default(1),
                                 .n_partitions = 1,
                                 .offsets_minutes = DEFAULTS_OFFSETS_MINUTES,
                                 .creates = true};
    uint64_t seen = 0;
    for (size_t n; text[strspn(text, " \t")]; text += n + (text[n] != '\0')) {
        n = measure_item(text);
        replog_status status = take_item(d, (struct slice){(const uint8_t *)text, n}, &seen, err);
        if (status) return status;
    }
    for (enum setting i = 0; i < SETTINGS; i++) {
        /* The number of voters is not known yet. */
        const char *caveat = i != SETTING_MIN_COPIES ? settings_caveat(&d->settings, i)
                             : d->settings.values[i] > 2
                                 ? "every write waits for a majority of the voters"
                                 : NULL;
        if (caveat)
            return REFUSE("%s is not enforced, so remove it: %s", setting_rows[i].name, caveat);
    }
    d->id = identify(d);
    return settings_check(&d->settings, &d->settings, err);
}
