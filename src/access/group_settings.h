/* group_settings.h: the settings of groups, as entries of the rights. Every member has those in
 * memory, and can change them, as Kafka's clients expect.
 *
 *   'g' GROUP 0 NAME   the value as a text, which is not empty */
#ifndef ACCESS_GROUP_SETTINGS_H
#define ACCESS_GROUP_SETTINGS_H

#include "kafka/groups/share_settings.h"
#include "state/tables/rights.h"

void group_setting_key(struct slice group, const struct share_setting *row, struct buffer *out);
/* Returns null unless the group has its own value. */
struct slice group_setting_find(const struct rights *t, struct slice group,
                                const struct share_setting *row);
/* Returns the group of an entry; null if it is no setting. */
struct slice group_setting_group(const struct right *entry);
/* Returns true if right_is_unconfirmed for one of them. */
bool group_settings_are_unconfirmed(const struct rights *t, struct slice group);
struct share_settings group_settings_of(const struct rights *t, struct slice group);

#endif
