#include "server/config/member_list.h"

#include <string.h>

#include "base/parsers/address.h"
#include "base/error.h"
#include "base/parsers/number.h"

static replog_status copy_address(struct config_member *member, const char *text, size_t size_bytes,
                                  replog_error *err) {
    if (size_bytes > CONFIG_MAX_ADDRESS)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "the address has %zu bytes, limit %d",
                         size_bytes, (int)CONFIG_MAX_ADDRESS);
    memcpy(member->address, text, size_bytes);
    return address_check(text, size_bytes, err);
}

static replog_status parse_member(struct config_member *member, const char *item, size_t item_bytes,
                                  replog_error *err) {
    const char *at, *end = item + item_bytes;
    if (!number_parse(item, &member->id, &at) || member->id == 0 || at[strspn(at, " \t")] != '=')
        return error_set(err, REPLOG_INVALID_ARGUMENT, "begin with a number from 1 and '='");
    at = strchr(at, '=') + 1;
    while (at < end && (*at == ' ' || *at == '\t')) at++;
    return copy_address(member, at, (size_t)(end - at), err);
}

static replog_status add_member(struct config *cluster, const char *item, size_t item_bytes,
                                replog_error *err) {
    struct config_member member = {.role = MEMBER_VOTER};
    replog_error why;
    int shown = item_bytes < 80 ? (int)item_bytes : 80;
    if (parse_member(&member, item, item_bytes, &why) != REPLOG_OK)
        return error_set(err, REPLOG_INVALID_ARGUMENT,
                         "\"%.*s\" in --cluster is not of the form ID=HOST:PORT: %s", shown, item,
                         why.text);
    if (cluster->n_members == CONFIG_MAX_ADMITTED)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--cluster has more than %d members",
                         CONFIG_MAX_ADMITTED);
    uint32_t at = 0;
    for (uint32_t i = 0; i < cluster->n_members; i++) {
        const struct config_member *other = &cluster->members[i];
        if (other->id == member.id || strcmp(other->address, member.address) == 0)
            return error_set(err, REPLOG_INVALID_ARGUMENT,
                             "--cluster names a member or an address twice: \"%.*s\"", shown, item);
        at += other->id < member.id;
    }
    memmove(&cluster->members[at + 1], &cluster->members[at],
            (cluster->n_members++ - at) * sizeof member);
    cluster->members[at] = member;
    return REPLOG_OK;
}

static replog_status add_address(struct config *join, const char *item, size_t item_bytes,
                                 replog_error *err) {
    struct config_member member = {0};
    replog_error why;
    if (join->n_members == CONFIG_MAX_ADMITTED)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--join has more than %d addresses",
                         CONFIG_MAX_ADMITTED);
    if (copy_address(&member, item, item_bytes, &why) != REPLOG_OK)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "--join: %s", why.text);
    join->members[join->n_members++] = member;
    return REPLOG_OK;
}

static replog_status add_all(const char *text, bool has_ids, struct config *list,
                             replog_error *err) {
    struct config result = *list;
    const char *item;
    for (size_t n; (n = address_list_next(&text, &item)) > 0;) {
        replog_status status = (has_ids ? add_member : add_address)(&result, item, n, err);
        if (status != REPLOG_OK) return status;
    }
    if (result.n_members == 0)
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s is empty: give %sHOST:PORT,...",
                         has_ids ? "--cluster" : "--join", has_ids ? "ID=" : "");
    *list = result;
    return REPLOG_OK;
}

replog_status options_parse_cluster(const char *text, struct config *cluster, replog_error *err) {
    return add_all(text, true, cluster, err);
}

replog_status options_parse_join(const char *text, struct config *join, replog_error *err) {
    return add_all(text, false, join, err);
}
