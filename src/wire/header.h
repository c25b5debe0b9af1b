/* header.h: the message Header (proto/replog.proto). */
#ifndef WIRE_HEADER_H
#define WIRE_HEADER_H

#include "base/protobuf.h"
#include "record/extras.h"

/* Appends the headers of struct extras, each as a field with that number. */
void header_encode_all(struct buffer *out, uint32_t number, struct slice headers);
/* Returns the size that header_encode_all appends. */
size_t header_all_bytes(uint32_t number, struct slice headers);
/* Decodes a field, into which *header then points. Returns false if it is malformed. */
bool header_decode(const struct pb_field *field, struct record_header *header);

#endif
