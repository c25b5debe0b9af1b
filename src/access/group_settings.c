#include "access/group_settings.h"

static const uint8_t kind = RIGHT_GROUP_SETTING, end = 0;

void group_setting_key(struct slice group, const struct share_setting *row, struct buffer *out) {
    buffer_u8(out, kind);
    buffer_append(out, group.data, group.size_bytes);
    buffer_u8(out, end);
    buffer_append(out, row->name, strlen(row->name));
}

static struct right_range range_of(const struct rights *t, struct slice group) {
    const struct right_range all = rights_narrow(t, rights_all(t), (struct slice){&kind, 1});
    return rights_narrow(t, rights_narrow(t, all, group), (struct slice){&end, 1});
}

static const struct share_setting *row_of(const struct right *entry, size_t skip_bytes) {
    return share_setting_find(
        (struct slice){entry->key.data + skip_bytes, entry->key.size_bytes - skip_bytes});
}

struct slice group_setting_find(const struct rights *t, struct slice group,
                                const struct share_setting *row) {
    for (struct right_range r = range_of(t, group); r.first < r.end; r.first++)
        if (row_of(t->items[r.first], r.skip_bytes) == row) return t->items[r.first]->value;
    return (struct slice){0};
}

struct slice group_setting_group(const struct right *entry) {
    const uint8_t *name = entry->key.data + 1;
    if (entry->key.data[0] != kind) return (struct slice){0};
    return (struct slice){name, strnlen((const char *)name, entry->key.size_bytes - 1)};
}

bool group_settings_are_unconfirmed(const struct rights *t, struct slice group) {
    for (struct right_range r = range_of(t, group); r.first < r.end; r.first++)
        if (right_is_unconfirmed(t, t->items[r.first])) return true;
    return false;
}

struct share_settings group_settings_of(const struct rights *t, struct slice group) {
    struct share_settings s = share_settings_usual();
    s.version = 1 + (t ? t->seq : 0);
    for (struct right_range r = range_of(t, group); t && r.first < r.end; r.first++) {
        const struct share_setting *row = row_of(t->items[r.first], r.skip_bytes);
        if (row) (void)share_settings_set(&s, row, t->items[r.first]->value, NULL);
    }
    return s;
}
