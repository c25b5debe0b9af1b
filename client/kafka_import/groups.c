#include "client/kafka_import/groups.h"

#include "base/error.h"
#include "client/kafka_import/group_list.h"
#include "kafka/groups/group_record.h"
#include "kafka/text.h"

#define UNKNOWN_TOPICS                                                                             \
    "this group has members in Kafka, which does not show their topics: stop them before "         \
    "'finish', or name it with --without group:NAME"

enum { POSITION_BYTES = 64 }; /* in replog, without its texts */

struct fetch {
    struct import *im;
    bool is_last;
    struct kafka_caller k;
    struct kafka_list_groups_reply existing; /* in replog */
    size_t n_groups, n_new, size_bytes;      /* of those with positions */
};

/* Returns the topic in which a position is imported, or NULL. */
static struct import_topic *topic_of(const struct import *im, const struct kafka_committed_topic *t,
                                     const struct kafka_committed_partition *p) {
    struct import_topic *topic = import_find(im, import_name_of(t->name).text);
    return topic && topic->stage <= STAGE_BEGUN &&
                   (uint64_t)p->partition_index < topic->n_partitions
               ? topic
               : NULL;
}

static void report_running(struct fetch *f, const struct source_group *g, const char *side) {
    if (f->is_last)
        import_refuse(f->im, "group", g->name.text,
                      "this group has members in %s: stop them, and wait until their sessions "
                      "have ended",
                      side);
    else
        import_say(f->im, "running", g->name.text,
                   "this group has members in %s: stop them before 'finish'", side);
}

/* ---- In replog */

static int64_t find_offset(const struct kafka_offset_fetch_reply *all, struct slice topic,
                           int64_t partition) {
    EACH_ITEM (all->topics, t)
        if (slice_compare(t->name, topic) == 0)
            EACH_ITEM (t->partitions, p)
                if (p->partition_index == partition) return p->committed_offset;
    return -1;
}

/* positions_commit moves no group backwards, and cannot move one that has members. */
static replog_status check_existing(struct fetch *f, const struct source_group *g,
                                    const struct kafka_offset_fetch_reply *wanted, bool is_running,
                                    replog_error *err) {
    const struct kafka_offset_fetch_request request = {.group_id = g->listed->group_id};
    struct kafka_offset_fetch_reply found;
    bool is_ahead = false, is_behind = false;
    if (shares_fetch(&f->k, shares_is_listed(g->listed), &request, &found))
        return error_copy(err, &f->k.err);
    EACH_ITEM (wanted->topics, t)
        EACH_ITEM (t->partitions, p) {
            if (p->committed_offset < 0 || !topic_of(f->im, t, p)) continue;
            int64_t offset = find_offset(&found, t->name, p->partition_index);
            is_ahead |= offset > p->committed_offset;
            is_behind |= offset < p->committed_offset;
        }
    if (is_ahead)
        import_refuse(f->im, "group", g->name.text,
                      "it is further on in replog than in Kafka: delete it with 'replog group "
                      "delete'");
    else if (is_behind && is_running)
        report_running(f, g, "replog");
    return REPLOG_OK;
}

static replog_status check_target(struct fetch *f, const struct source_group *g,
                                  const struct kafka_offset_fetch_reply *wanted,
                                  replog_error *err) {
    if (!group_is_name(g->listed->group_id))
        import_refuse(f->im, "group", g->name.text,
                      "the name of a group in replog has 1 to %d bytes, and no NUL: rename it",
                      GROUP_MAX_NAME_BYTES);
    EACH_ITEM (f->existing.groups, e) {
        if (slice_compare(e->group_id, g->listed->group_id) != 0) continue;
        if (shares_is_listed(e) == shares_is_listed(g->listed))
            return check_existing(f, g, wanted, !slice_is(e->group_state, "Empty"), err);
        import_refuse(f->im, "group", g->name.text, POSITIONS_OTHER_TYPE);
        return REPLOG_OK;
    }
    f->n_new++;
    return REPLOG_OK;
}

/* ---- In Kafka */

/* Refuses the values that replog would reject, and names the settings that it lacks. */
static void check_settings(struct fetch *f, const struct source_group *g,
                           const struct kafka_described_resource *described) {
    struct share_settings s = share_settings_usual();
    replog_error why;
    EACH_ITEM (described->configs, c) {
        const struct share_setting *row = share_setting_find(c->name);
        if (c->config_source != SOURCE_GROUP || !c->value.size_bytes) continue;
        if (!row)
            import_say(f->im, "shared", g->name.text, "replog lacks its setting %s",
                       import_name_of(c->name).text);
        else if (share_settings_set(&s, row, c->value, &why))
            import_refuse(f->im, "group", g->name.text, "%s: change it in Kafka", why.text);
    }
    const char *letters = s.consumer.policy.dead_letter;
    if (letters[0] && !import_find(f->im, letters) &&
        catalog_ask(&f->k, letters, &(struct kafka_metadata_topic){0}))
        import_refuse(f->im, "group", g->name.text,
                      "replog lacks %s, the topic of its dead letters: import or create it",
                      letters);
}

/* Returns the settings of a share group in `packed`, which is in f->k.arena. */
static replog_status fetch_settings(struct fetch *f, const struct source_group *g,
                                    struct slice *packed, replog_error *err) {
    struct kafka_resource asked = {TYPE_GROUP, .resource_name = g->listed->group_id};
    struct kafka_describe_configs_reply reply = {0};
    struct broker_answer answer = {0};
    struct share_values values = {0};
    replog_status status = brokers_call(
        &f->im->brokers, g->coordinator, BROKER_API(describe_configs, 32, 1, 4),
        &(struct kafka_describe_configs_request){.resources = {&asked, 1}}, &answer, &reply, err);
    const struct kafka_described_resource *r = reply.results.items;
    if (!status && reply.results.n != 1) {
        status = import_fail(KAFKA_COORDINATOR_NOT_AVAILABLE, g->name.text, err);
    } else if (!status && r->error_code == KAFKA_GROUP_AUTHORIZATION_FAILED) {
        import_refuse(f->im, "group", g->name.text,
                      "Kafka hides its settings: give Kafka's user DESCRIBE_CONFIGS for it");
    } else if (!status && r->error_code) {
        status = import_fail(r->error_code, g->name.text, err);
    } else if (!status) {
        check_settings(f, g, r);
        values = shares_own_values(r);
        import_say(f->im, "shared", g->name.text,
                   "Kafka reveals only the start offsets of this share group: later records that "
                   "it has finished will be delivered again");
    }
    if (!status && !(*packed = positions_pack(&values, &f->k.arena)).data)
        status = error_no_memory(err, "the settings of a group");
    broker_answer_free(&answer);
    return status;
}

static replog_status take_positions(struct fetch *f, const struct source_group *g,
                                    const struct kafka_offset_fetch_reply *reply, bool *has_any,
                                    replog_error *err) {
    const bool is_shared = shares_is_listed(g->listed);
    struct slice settings = {0};
    size_t longest = 0;
    EACH_ITEM (reply->topics, t)
        EACH_ITEM (t->partitions, p) {
            struct import_topic *topic = topic_of(f->im, t, p);
            if (topic && p->error_code) return import_fail(p->error_code, g->name.text, err);
            if (!topic || p->committed_offset < 0) continue;
            if (is_shared && !settings.data && fetch_settings(f, g, &settings, err))
                return err->status;
            const struct position position = {
                g->listed->group_id, is_shared ? settings : p->metadata,
                (uint64_t)p->partition_index, (uint64_t)p->committed_offset, is_shared};
            replog_status status = positions_add(&topic->positions, position, err);
            if (status) return status;
            longest = max_u64(longest, kafka_text_length(p->metadata));
            f->size_bytes += POSITION_BYTES + t->name.size_bytes + p->metadata.size_bytes;
            *has_any = true;
        }
    if (longest > GROUPS_MAX_METADATA_LENGTH)
        import_refuse(f->im, "group", g->name.text,
                      "the metadata of a position has %zu characters, limit %d: shorten it",
                      longest, GROUPS_MAX_METADATA_LENGTH);
    return REPLOG_OK;
}

static replog_status judge(struct fetch *f, const struct source_group *g, struct group_use use,
                           const struct kafka_offset_fetch_reply *reply, replog_error *err) {
    bool has_any = false;
    replog_status status = take_positions(f, g, reply, &has_any, err);
    if (status) return status;
    f->n_groups += has_any;
    if (use.is_running && (has_any || use.topic)) {
        report_running(f, g, "Kafka");
    } else if (use.is_running && !use.is_known && !reply->topics.n) {
        if (f->is_last)
            return error_set(err, REPLOG_UNAVAILABLE, "source: %.200s: " UNKNOWN_TOPICS,
                             g->name.text);
        import_say(f->im, "running", g->name.text, UNKNOWN_TOPICS);
    }
    return has_any ? check_target(f, g, reply, err) : REPLOG_OK;
}

/* An open transaction may still commit positions for an empty group, so Kafka must then refuse the
 * request. */
static replog_status fetch_positions(struct fetch *f, const struct source_group *g,
                                     struct group_use use, replog_error *err) {
    struct kafka_offset_fetch_reply reply;
    struct broker_answer answer = {0};
    replog_status status =
        group_list_positions(f->im, g, f->is_last && !use.is_running, &answer, &reply, err);
    if (!status && reply.error_code == KAFKA_GROUP_AUTHORIZATION_FAILED)
        import_refuse(f->im, "group", g->name.text,
                      "Kafka hides its positions: give Kafka's user DESCRIBE for it");
    else if (!status)
        status = reply.error_code ? import_fail(reply.error_code, g->name.text, err)
                                  : judge(f, g, use, &reply, err);
    broker_answer_free(&answer);
    return status;
}

static replog_status visit_group(void *user, const struct source_group *g, replog_error *err) {
    struct fetch *f = user;
    struct group_use use;
    if (import_check_signal(err)) return REPLOG_CANCELLED;
    if (import_omits(f->im, "group", g->name.text)) {
        import_refuse(f->im, "group", g->name.text, "this group stays in Kafka");
        return REPLOG_OK;
    }
    replog_status status = group_list_describe(f->im, g, &use, err);
    if (status || !use.is_foreign) return status ? status : fetch_positions(f, g, use, err);
    if (use.topic || !use.is_known)
        import_refuse(f->im, "group", g->name.text,
                      "replog has no groups of the type %s, so its position in %s cannot move",
                      import_name_of(g->listed->group_type).text,
                      use.topic ? use.topic->name : "any of these topics");
    return REPLOG_OK;
}

replog_status groups_fetch(struct import *im, bool is_last, size_t *n_groups, replog_error *err) {
    struct fetch f = {im, is_last, .k = import_caller(im, "groups")};
    EACH_TOPIC (im, t) {
        positions_free(&t->positions);
        t->positions = (struct positions){0};
    }
    *n_groups = 0;
    if (import_is_over(im)) return REPLOG_OK;
    replog_status status =
        kafka_call_list_groups(&f.k, &(struct kafka_list_groups_request){0}, &f.existing)
            ? error_copy(err, &f.k.err)
            : group_list_each(im, visit_group, &f, err);
    if (!status &&
        (f.existing.groups.n + f.n_new > GROUPS_MAX || f.size_bytes > GROUPS_OFFSETS_BYTES))
        import_say(im, "refused", "groups",
                   "replog would have %zu groups with %zu bytes of new positions, limits %d and "
                   "%d: delete unused ones, or name them with --without group:NAME",
                   f.existing.groups.n + f.n_new, f.size_bytes, GROUPS_MAX, GROUPS_OFFSETS_BYTES);
    *n_groups = f.n_groups;
    kafka_arena_free(&f.k.arena);
    return status;
}
