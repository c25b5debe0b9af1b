/* frozen.h: the fields that the service Log takes. They never grow: new features
 * belong to the service Logs. */
#ifndef WIRE_FROZEN_H
#define WIRE_FROZEN_H

#include <protobuf-c/protobuf-c.h>

#include "base/bytes.h"
#include "replog/status.h"

/* Checks a request for the service Log, at any depth. INVALID_ARGUMENT: it has a field of a later
 * feature. That is a further field of proto/replog.proto, or any further number below 15, because
 * later versions use those first. Other fields and malformed bytes are left to the decoders. */
replog_status frozen_check(const ProtobufCMessageDescriptor *type, struct slice request,
                           replog_error *err);

#endif
