#include "server/kafka/share/groups.h"

#include "record/levels.h"
#include "server/kafka/connections/request.h"

struct share_refusal share_groups_find(struct request *r, struct tables *all, struct slice name,
                                       bool creates, struct share_group **g) {
    if ((*g = share_table_find(&all->shares, name))) return (struct share_refusal){0};
    if (group_table_find(&all->groups, name))
        return (struct share_refusal){
            KAFKA_GROUP_ID_NOT_FOUND,
            "the group is no share group: use another name, or delete it"};
    if (!creates)
        return (struct share_refusal){KAFKA_GROUP_ID_NOT_FOUND, "the group does not exist"};
    if (coordinator_view(r)->level < LEVEL_SHARES)
        return (struct share_refusal){KAFKA_UNSUPPORTED_VERSION,
                                      "share groups need a finished upgrade: run 'replog upgrade'"};
    *g = share_table_add(&all->shares, name);
    return *g ? (struct share_refusal){0}
              : (struct share_refusal){KAFKA_GROUP_MAX_SIZE_REACHED, SHARES_ARE_FULL};
}

struct slice share_groups_explain(const struct request *r, struct share_refusal refusal) {
    if (!refusal.text) return (struct slice){0};
    request_log_refusal(r, NULL, refusal.text);
    return slice_of_text(refusal.text);
}
