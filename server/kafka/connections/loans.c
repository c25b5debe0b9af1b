#include "server/kafka/connections/loans.h"

enum { MAX_LOANS = 32 };

/* The encoder would copy a smaller slice. */
bool loans_have_room(struct request *r, size_t size_bytes) {
    if (size_bytes < KAFKA_GAP_BYTES || r->n_loans == MAX_LOANS) return false;
    if (!r->loans) r->loans = kafka_allocate(&r->arena, MAX_LOANS, sizeof *r->loans);
    return r->loans != NULL;
}

void loans_add(struct request *r, struct buffer *owner, struct slice bytes, struct blob *memory) {
    size_t offset = owner->size_bytes;
    if (buffer_extend(owner, bytes.size_bytes))
        r->loans[r->n_loans++] = (struct loan){owner, offset, bytes, memory};
    else
        blob_unref(memory);
}

void loans_copy(struct request *r) {
    for (size_t i = 0; i < r->n_loans; i++) {
        const struct loan *l = &r->loans[i];
        memcpy(l->owner->data + l->offset, l->bytes.data, l->bytes.size_bytes);
    }
    loans_release(r);
}

void loans_release(struct request *r) {
    while (r->n_loans > 0) blob_unref(r->loans[--r->n_loans].memory);
}
