#include "sim_objects.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/error.h"

enum { MOST_LATE_US = 8000000, SETTLES_US = 100000 };

struct bucket {
    struct sim_object *items; /* in the order of their names */
    size_t n, capacity;
};

struct handle {
    struct objects objects; /* must be the first field */
    struct sim_objects *all;
    struct sim_member *member; /* NULL: it is for checks */
    enum sim_object_fault fault, scripted;
    uint64_t until_us;
    unsigned n_before; /* requests that still work */
};

struct late {
    struct late *next;
    struct sim_object object; /* without content: it is removed */
};

struct sim_objects {
    struct sim *sim;
    uint64_t rng;
    struct bucket right, wrong;
    struct handle handles[SIM_MAX_NODES + 1];
    struct late *late;
    sim_objects_observer *observer;
    bool has_lied;
};

static uint64_t pick(struct sim_objects *s, uint64_t low, uint64_t high) {
    return rng_between(&s->rng, low, high);
}

/* ---- Buckets */

/* Returns the index of the first object whose name is not lower. */
static size_t search(const struct bucket *b, const char *name) {
    size_t low = 0, high = b->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(b->items[middle].path.text, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct sim_object *find(const struct bucket *b, const char *name) {
    size_t i = search(b, name);
    return i < b->n && strcmp(b->items[i].path.text, name) == 0 ? &b->items[i] : NULL;
}

/* Takes over the content. Without content, it only removes the object. */
static void change(struct bucket *b, struct sim_object *object) {
    struct sim_object *old = find(b, object->path.text);
    size_t i = search(b, object->path.text);
    bool was_overtaken = old && old->is_overtaken, is_new = !old;
    if (old) buffer_free(&old->content);
    if (old) memmove(old, old + 1, (--b->n - i) * sizeof *old);
    if (object->content.size_bytes == 0) return;
    size_t folder_bytes = (size_t)(strrchr(object->path.text, '/') + 1 - object->path.text);
    object->is_overtaken =
        is_new ? i < b->n && strncmp(b->items[i].path.text, object->path.text, folder_bytes) == 0
               : was_overtaken;
    CHECK(ARRAY_GROW(b->items, b->n, b->capacity));
    memmove(b->items + i + 1, b->items + i, (b->n++ - i) * sizeof *b->items);
    b->items[i] = *object;
    object->content = (struct buffer){0};
}

static void bucket_free(struct bucket *b) {
    while (b->n > 0) buffer_free(&b->items[--b->n].content);
    free(b->items);
}

/* ---- Faults */

static void begin_fault(struct sim_objects *s, uint64_t id, enum sim_object_fault fault,
                        uint64_t length_us) {
    static const char *const names[] = {"", "outage", "flaky", "wrong place", "corruption"};
    struct sim *sim = s->sim;
    sim_trace(sim, (unsigned)id, "archive: %s for %u ms", names[fault],
              (unsigned)(length_us / 1000));
    for (uint64_t k = 1; k <= sim->n_nodes; k++) {
        struct handle *h = &s->handles[k];
        if ((id && k != id) || sim->now_us < h->until_us) continue;
        h->fault = fault;
        h->until_us = min_u64(sim->now_us + length_us, sim->quiet_us);
        h->n_before = sim->counters.events ? (unsigned)pick(s, 0, 6) : 0;
    }
}

static void next_fault(struct sim *sim, void *arg, uint64_t tag) {
    static const enum sim_object_fault faults[] = {OBJECTS_OUTAGE, OBJECTS_FLAKY, OBJECTS_FLAKY,
                                                   OBJECTS_WRONG_PLACE, OBJECTS_CORRUPTION};
    struct sim_objects *s = arg;
    if (sim->now_us >= sim->quiet_us) return;
    uint64_t id = pick(s, 0, 2) ? 0 : pick(s, 1, sim->n_nodes);
    uint64_t length_us = pick(s, 50000, pick(s, 0, 3) ? 1500000 : 8000000);
    if (tag) begin_fault(s, id, faults[pick(s, 0, 4)], length_us);
    sim_after(sim, pick(s, 200000, 4000000), next_fault, s, 1);
}

/* Shows a request to the observer, and returns its fault. OBJECTS_OUTAGE: it fails. */
static enum sim_object_fault meet(struct handle *h, enum sim_request request, const char *name,
                                  struct slice content) {
    struct sim_objects *s = h->all;
    if (!h->member) return OBJECTS_WORK;
    if (atomic_load(&h->objects.is_stopping)) return OBJECTS_OUTAGE;
    sim_note(s->sim, (unsigned)h->member->id, name, request, content.size_bytes);
    if (s->observer) s->observer(h->member, request, name, content);
    if (s->sim->now_us >= h->until_us) return h->scripted;
    if (h->n_before > 0 && h->n_before--) return OBJECTS_WORK;
    if (h->fault == OBJECTS_FLAKY) return pick(s, 0, 3) ? OBJECTS_WORK : OBJECTS_OUTAGE;
    if (h->fault == OBJECTS_CORRUPTION)
        return strstr(name, "/logs/") && pick(s, 0, 2) ? OBJECTS_CORRUPTION : OBJECTS_WORK;
    return h->fault;
}

static struct bucket *bucket_for(struct sim_objects *s, enum sim_object_fault fault) {
    return fault == OBJECTS_WRONG_PLACE ? &s->wrong : &s->right;
}

static void corrupt(struct sim_objects *s, struct buffer *b) {
    if (b->size_bytes) b->data[pick(s, 0, b->size_bytes - 1)] ^= 0x10;
}

static void arrive(struct sim *sim, void *arg, uint64_t tag) {
    struct late *l = arg;
    sim_note(sim, 0, l->object.path.text, l->object.content.size_bytes ? SIM_PUT : SIM_REMOVE, tag);
    change(&sim->objects->right, &l->object);
}

/* Lets a request that has failed take effect, at the latest soon after the faults. */
static void delay(struct sim_objects *s, struct sim_object *object) {
    struct late *l = malloc(sizeof *l);
    CHECK(l);
    *l = (struct late){s->late, *object};
    l->object.is_late = true;
    s->late = l;
    uint64_t left_us = s->sim->quiet_us + SETTLES_US - s->sim->now_us;
    sim_after(s->sim, pick(s, 0, 2) ? pick(s, 0, min_u64(MOST_LATE_US, left_us)) : 0, arrive, l, 0);
}

/* ---- Requests */

static replog_status failed(replog_error *err) {
    return error_set(err, REPLOG_UNAVAILABLE, "the archive does not answer");
}

static replog_status put(struct objects *o, const char *name, struct slice content,
                         replog_error *err) {
    struct handle *h = (struct handle *)(void *)o;
    struct sim_objects *s = h->all;
    enum sim_object_fault fault = meet(h, content.size_bytes ? SIM_PUT : SIM_REMOVE, name, content);
    struct sim_object object = {0};
    bool is_late =
        fault == OBJECTS_OUTAGE && h->fault == OBJECTS_FLAKY && s->sim->now_us < h->until_us;
    if (fault == OBJECTS_OUTAGE && !is_late) return failed(err);
    /* A marker would make that place the archive. */
    if (fault == OBJECTS_WRONG_PLACE && strncmp(name, "clusters/", 9) == 0) return failed(err);
    snprintf(object.path.text, sizeof object.path.text, "%s", name);
    buffer_append(&object.content, content.data, content.size_bytes);
    CHECK(!object.content.failed);
    if (fault == OBJECTS_CORRUPTION) corrupt(s, &object.content);
    if (is_late) delay(s, &object);
    if (is_late) return failed(err);
    change(bucket_for(s, fault), &object);
    buffer_free(&object.content);
    return REPLOG_OK;
}

/* A request takes no time, so it cannot wait. */
static replog_status put_held(struct objects *o, const char *name, struct slice content,
                              const atomic_int *hold, replog_error *err) {
    return atomic_load(hold) == PUT_RELEASED ? put(o, name, content, err) : failed(err);
}

static replog_status remove_object(struct objects *o, const char *name, replog_error *err) {
    return put(o, name, (struct slice){0}, err);
}

static replog_status get(struct objects *o, const char *name, uint64_t offset, size_t size_bytes,
                         struct buffer *out, replog_error *err) {
    struct handle *h = (struct handle *)(void *)o;
    struct sim_objects *s = h->all;
    enum sim_object_fault fault = meet(h, SIM_GET, name, (struct slice){0});
    if (fault == OBJECTS_OUTAGE) return failed(err);
    const struct sim_object *object = find(bucket_for(s, fault), name);
    if (!object) return error_set(err, REPLOG_NOT_FOUND, "%s does not exist", name);
    offset = min_u64(offset, object->content.size_bytes);
    buffer_clear(out);
    buffer_append(out, object->content.data + offset,
                  min_u64(size_bytes, object->content.size_bytes - offset));
    if (fault == OBJECTS_CORRUPTION) corrupt(s, out);
    s->has_lied |= fault == OBJECTS_CORRUPTION;
    if (h->member && s->observer && fault != OBJECTS_WRONG_PLACE)
        s->observer(h->member, SIM_GOT, name, (struct slice){0});
    return REPLOG_OK;
}

/* Pages are short, so that most lists have several. */
static replog_status list(struct objects *o, const char *folder, const char *after,
                          struct buffer *names, bool *has_more, replog_error *err) {
    struct handle *h = (struct handle *)(void *)o;
    enum sim_object_fault fault = meet(h, SIM_LIST, folder, (struct slice){0});
    const struct bucket *b = bucket_for(h->all, fault);
    char from[2 * sizeof(struct archive_path)];
    size_t folder_bytes = strlen(folder) + 1, room = h->member ? pick(h->all, 1, 20) : OBJECTS_PAGE;
    if (fault == OBJECTS_OUTAGE) return failed(err);
    snprintf(from, sizeof from, "%s/%s\1", folder, after);
    buffer_clear(names);
    *has_more = false;
    for (size_t i = search(b, from); i < b->n && !*has_more; i++) {
        const char *name = b->items[i].path.text;
        if (strncmp(name, from, folder_bytes) != 0) break;
        buffer_append(names, name + folder_bytes, strlen(name + folder_bytes) + 1);
        *has_more = --room == 0;
    }
    return REPLOG_OK;
}

/* ---- The run */

struct sim_objects *sim_objects_new(struct sim *sim) {
    static const struct objects_ops ops = {put, get, list, remove_object, NULL, put_held};
    struct sim_objects *s = calloc(1, sizeof *s);
    CHECK(s);
    s->sim = sim;
    s->rng = sim_fork_rng(sim, "objects");
    for (uint64_t id = 0; id <= sim->n_nodes; id++) {
        s->handles[id].objects.ops = &ops;
        s->handles[id].objects.location = "the archive";
        s->handles[id].all = s;
    }
    return s;
}

/* In some runs, one member begins with a directory of its own. */
void sim_objects_begin_faults(struct sim *sim) {
    struct sim_objects *s = sim->objects;
    if (pick(s, 1, 4) == 1)
        begin_fault(s, pick(s, 1, sim->n_nodes), OBJECTS_WRONG_PLACE, pick(s, 1000000, 4000000));
    sim_after(sim, 0, next_fault, s, 0);
}

void sim_objects_set_fault(struct sim_member *m, enum sim_object_fault fault) {
    m->sim->objects->handles[m->id].scripted = fault;
}

void sim_objects_copy(struct sim *sim) {
    const struct bucket *from = &sim->objects->right;
    for (const struct sim_object *o = from->items; o < from->items + from->n; o++) {
        struct sim_object copy = {.path = o->path};
        buffer_append(&copy.content, o->content.data, o->content.size_bytes);
        CHECK(!copy.content.failed);
        change(&sim->objects->wrong, &copy);
    }
}

void sim_objects_free(struct sim_objects *s) {
    if (!s) return;
    for (struct late *l; (l = s->late); free(l)) {
        s->late = l->next;
        buffer_free(&l->object.content);
    }
    bucket_free(&s->right);
    bucket_free(&s->wrong);
    free(s);
}

struct objects *sim_objects_of(struct sim_member *m) {
    if (!m->sim->objects) return NULL;
    struct handle *h = &m->sim->objects->handles[m->id];
    h->member = m;
    atomic_store(&h->objects.is_stopping, false);
    return &h->objects;
}

struct objects *sim_objects_direct(struct sim *sim) {
    return &sim->objects->handles[0].objects;
}

const struct sim_object *sim_objects_find(struct sim *sim, const struct archive_name *name) {
    return find(&sim->objects->right, archive_path(name).text);
}

bool sim_objects_have_lied(struct sim *sim) {
    return sim->objects->has_lied;
}

void sim_objects_observe(struct sim *sim, sim_objects_observer *observer) {
    sim->objects->observer = observer;
}
