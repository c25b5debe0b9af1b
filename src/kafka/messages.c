#include "kafka/messages.h"

// clang-format off
#define UP             INT8_MAX
#define NEVER          INT8_MAX
#define DEFAULT(value) .default_value = (value)
#define TAG(number)    .is_tagged = true, .tag = (number)
#define NULL_FROM(v)   .first_null_version = (v)
#define FIELD(kind_, width_, name_, first, ...) {.name = #name_, .kind = (kind_), \
    .width = (width_), .first_version = (first), .last_version = __VA_ARGS__},
#define INT8(...)         FIELD(KAFKA_INTEGER, 1, __VA_ARGS__)
#define INT16(...)        FIELD(KAFKA_INTEGER, 2, __VA_ARGS__)
#define INT32(...)        FIELD(KAFKA_INTEGER, 4, __VA_ARGS__)
#define INT64(...)        FIELD(KAFKA_INTEGER, 8, __VA_ARGS__)
#define UUID(...)         FIELD(KAFKA_UUID, 16, __VA_ARGS__)
#define STRING(...)       FIELD(KAFKA_SLICE, 2, __VA_ARGS__)
#define BYTES(...)        FIELD(KAFKA_SLICE, 4, __VA_ARGS__)
#define ARRAY(type, ...)  FIELD(KAFKA_ARRAY, 4, __VA_ARGS__, .item = &kafka_##type##_type)
#define STRUCT(type, ...) FIELD(KAFKA_STRUCT, 1, __VA_ARGS__, .item = &kafka_##type##_type)
#define NSTRING(...)      STRING(__VA_ARGS__, .may_be_null = true)
#define NBYTES(...)       BYTES(__VA_ARGS__, .may_be_null = true)
#define NARRAY(...)       ARRAY(__VA_ARGS__, .may_be_null = true)
#define NSTRUCT(...)      STRUCT(__VA_ARGS__, .may_be_null = true)
#define TYPE(name, flexible, is_item, ...) const struct kafka_type kafka_##name##_type = \
    {sizeof(struct kafka_##name), flexible, is_item, (const struct kafka_field[]){__VA_ARGS__ {0}}};
#define MESSAGE(name, flexible, ...) TYPE(name, flexible, false, __VA_ARGS__)
#define PART(name, ...)              TYPE(name, NEVER, false, __VA_ARGS__)
#define ITEM(name, ...)              TYPE(name, NEVER, true, __VA_ARGS__)
#define TOPIC(type, partition) PART(type, STRING(name, 0, UP) ARRAY(partition, partitions, 0, UP))
// clang-format on

#include "kafka/messages.def"

#undef TYPE
#define TYPE(name, ...) &kafka_##name##_type,

const struct kafka_type *kafka_type_at(size_t i) {
    static const struct kafka_type *const types[] = {
#include "kafka/messages.def"
    };
    return i < sizeof types / sizeof types[0] ? types[i] : NULL;
}
