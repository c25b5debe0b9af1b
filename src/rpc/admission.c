#include "rpc/admission.h"

#include <stddef.h>

static void append(struct admission_list *list, struct admission_entry *entry) {
    entry->prev = list->last;
    entry->next = NULL;
    if (list->last)
        list->last->next = entry;
    else
        list->first = entry;
    list->last = entry;
    list->n++;
}

static void unlink_entry(struct admission_list *list, struct admission_entry *entry) {
    if (entry->prev)
        entry->prev->next = entry->next;
    else
        list->first = entry->next;
    if (entry->next)
        entry->next->prev = entry->prev;
    else
        list->last = entry->prev;
    list->n--;
}

static struct admission_entry *take_first(struct admission_list *list) {
    struct admission_entry *entry = list->first;
    if (!entry) return NULL;
    unlink_entry(list, entry);
    entry->state = ADMISSION_NONE;
    return entry;
}

static struct admission_group *group_of(struct admission *a, const struct admission_entry *entry) {
    return &a->members[entry->is_privileged];
}

void admission_remove(struct admission *a, struct admission_entry *entry) {
    if (entry->state == ADMISSION_NEW) unlink_entry(&a->fresh, entry);
    if (entry->state == ADMISSION_IDLE) unlink_entry(&group_of(a, entry)->idle, entry);
    if (entry->state == ADMISSION_BUSY) group_of(a, entry)->n_busy--;
    entry->state = ADMISSION_NONE;
}

static uint32_t least_new(const struct admission *a) {
    uint32_t n = a->members[false].limit / 16;
    if (n < ADMISSION_FEWEST_NEW) return ADMISSION_FEWEST_NEW;
    return n < ADMISSION_MOST_NEW ? n : ADMISSION_MOST_NEW;
}

uint32_t admission_max_new(const struct admission *a) {
    const struct admission_group *clients = &a->members[false];
    uint32_t n_taken = clients->idle.n + clients->n_busy + ADMISSION_FEWEST_NEW;
    uint32_t n_lent = n_taken < clients->limit ? clients->limit - n_taken : 0;
    return least_new(a) + (n_lent < ADMISSION_MOST_LENT ? n_lent : ADMISSION_MOST_LENT);
}

uint32_t admission_max_busy(const struct admission *a, enum admission_kind kind) {
    uint32_t limit = a->members[false].limit;
    return kind == ADMISSION_READER ? limit - limit / 8 : limit;
}

struct admission_entry *admission_add(struct admission *a, struct admission_entry *entry,
                                      uint64_t now_ms) {
    struct admission_entry *replaced =
        a->fresh.n >= admission_max_new(a) ? take_first(&a->fresh) : NULL;
    entry->state = ADMISSION_NEW;
    entry->added_ms = now_ms;
    a->paid_until_ms = (a->paid_until_ms > now_ms ? a->paid_until_ms : now_ms) + 1;
    append(&a->fresh, entry);
    return replaced;
}

uint32_t admission_pause_ms(const struct admission *a, uint64_t now_ms) {
    uint32_t max_new = admission_max_new(a);
    uint64_t until_ms = a->fresh.n >= max_new ? a->fresh.first->added_ms + ADMISSION_NEW_MS : 0;
    if (now_ms < until_ms) return (uint32_t)(until_ms - now_ms) + ADMISSION_BATCH_MS;
    return a->paid_until_ms >= now_ms + least_new(a) ? ADMISSION_BATCH_MS : 0;
}

/* Returns true if the group has room for one more, after closing *replaced. */
static bool has_room(struct admission_group *group, struct admission_entry **replaced) {
    if (group->idle.n + group->n_busy < group->limit) return true;
    *replaced = take_first(&group->idle);
    return *replaced != NULL;
}

bool admission_begin(struct admission *a, struct admission_entry *entry, enum admission_kind kind,
                     struct admission_entry **replaced) {
    *replaced = NULL;
    if (entry->state == ADMISSION_NONE) return false;
    bool is_client = entry->state != ADMISSION_NEW && !entry->is_privileged;
    bool stays = kind == ADMISSION_PRIVILEGED || (entry->is_privileged && !entry->is_visitor);
    bool is_privileged = stays || (kind == ADMISSION_VISITOR && !is_client);
    if (is_privileged && !entry->is_privileged)
        is_privileged = has_room(&a->members[true], replaced);
    uint32_t n_others = a->members[false].n_busy - (is_client && entry->state == ADMISSION_BUSY);
    if (kind == ADMISSION_READER && !is_privileged && n_others >= admission_max_busy(a, kind))
        return false;
    if (!is_privileged && !is_client && !has_room(&a->members[false], replaced)) return false;
    if (entry->state == ADMISSION_NEW) a->paid_until_ms--;
    admission_remove(a, entry);
    entry->is_privileged = is_privileged;
    entry->is_visitor = is_privileged && !stays;
    entry->state = ADMISSION_BUSY;
    group_of(a, entry)->n_busy++;
    return true;
}

void admission_end(struct admission *a, struct admission_entry *entry) {
    if (entry->state != ADMISSION_BUSY) return;
    group_of(a, entry)->n_busy--;
    entry->state = ADMISSION_IDLE;
    append(&group_of(a, entry)->idle, entry);
}

struct admission_entry *admission_take_excess(struct admission *a) {
    struct admission_group *clients = &a->members[false];
    return clients->idle.n + clients->n_busy > clients->limit ? take_first(&clients->idle) : NULL;
}

uint32_t admission_privileged(const struct admission *a) {
    return a->members[true].idle.n + a->members[true].n_busy;
}

uint32_t admission_count(const struct admission *a) {
    return a->fresh.n + a->members[false].idle.n + a->members[false].n_busy +
           admission_privileged(a);
}
