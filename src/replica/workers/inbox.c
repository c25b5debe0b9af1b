#include "replica/workers/inbox.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"

struct event *event_new(enum core_event_type type) {
    struct event *event = calloc(1, sizeof *event);
    if (!event) return NULL;
    event->link.cost_bytes = sizeof *event;
    event->ev.type = type;
    return event;
}

void event_free(struct event *event) {
    if (!event) return;
    if (event->ev.type == CORE_EV_APPEND) blob_unref(event->ev.append.block);
    if (event->ev.type == CORE_EV_FED) blob_unref(event->ev.fed.blocks.blob);
    if (event->ev.type == CORE_EV_SEEDED) apply_state_free(event->ev.seeded.state);
    blob_unref(event->msg.blocks.blob);
    free(event->text);
    if (!event->embedded) free(event);
}

void inbox_wake(struct inbox *inbox) {
    struct worker *loop = atomic_load(&inbox->loop);
    if (loop) inbox->io->wake(inbox->io->ctx, loop);
}

static struct event *copy(const struct core_event *ev) {
    struct event *event = event_new(ev->type);
    CHECK_MEMORY(event);
    event->ev = *ev;
    if (ev->type == CORE_EV_FED) {
        event->text = ev->fed.error ? strdup(ev->fed.error) : NULL;
        event->ev.fed.error = event->text;
        event->link.cost_bytes += ev->fed.blocks.size_bytes;
    }
    return event;
}

void inbox_post(struct inbox *inbox, const struct core_event *ev) {
    inbox_put(inbox, copy(ev));
}

void inbox_post_quietly(struct inbox *inbox, const struct core_event *ev) {
    (void)inbox_put_quietly(inbox, copy(ev));
}

void inbox_put(struct inbox *inbox, struct event *event) {
    (void)queue_put(&inbox->events, &event->link);
    inbox_wake(inbox);
}

size_t inbox_put_quietly(struct inbox *inbox, struct event *event) {
    return queue_put(&inbox->events, &event->link);
}

bool inbox_offer(struct inbox *inbox, struct event *event, bool quietly) {
    if (!queue_offer(&inbox->events, &event->link)) return false;
    if (!quietly) inbox_wake(inbox);
    return true;
}
