#include "kafka/messages.h"

#define UP INT8_MAX
// clang-format off
#define INT8(name, first, last)         {KAFKA_INTEGER, 1, false, first, last, NULL},
#define INT16(name, first, last)        {KAFKA_INTEGER, 2, false, first, last, NULL},
#define INT32(name, first, last)        {KAFKA_INTEGER, 4, false, first, last, NULL},
#define INT64(name, first, last)        {KAFKA_INTEGER, 8, false, first, last, NULL},
#define STRING(name, first, last)       {KAFKA_SLICE, 2, false, first, last, NULL},
#define NSTRING(name, first, last)      {KAFKA_SLICE, 2, true, first, last, NULL},
#define BYTES(name, first, last)        {KAFKA_SLICE, 4, false, first, last, NULL},
#define NBYTES(name, first, last)       {KAFKA_SLICE, 4, true, first, last, NULL},
#define ARRAY(type, name, first, last)  {KAFKA_ARRAY, 4, false, first, last, &kafka_##type##_type},
#define NARRAY(type, name, first, last) {KAFKA_ARRAY, 4, true, first, last, &kafka_##type##_type},
#define MESSAGE(name, ...) const struct kafka_type kafka_##name##_type = \
    {sizeof(struct kafka_##name), (const struct kafka_field[]){__VA_ARGS__ {0}}};
#define TOPIC(type, partition) \
    MESSAGE(type, STRING(name, 0, UP) ARRAY(partition, partitions, 0, UP))
// clang-format on

#include "kafka/messages.def"

#undef MESSAGE
#define MESSAGE(name, ...) &kafka_##name##_type,

const struct kafka_type *kafka_type_at(size_t i) {
    static const struct kafka_type *const types[] = {
#include "kafka/messages.def"
    };
    return i < sizeof types / sizeof types[0] ? types[i] : NULL;
}
