/* messages.h: for each message NAME of messages.def, `struct kafka_NAME` and its table for codec.h,
 * `kafka_NAME_type`.
 *
 * Every integer is an int64_t, and every string a slice. An array has `items` and `n`. A null
 * string or array has a NULL pointer. A field that a version lacks is zero. */
#ifndef KAFKA_MESSAGES_H
#define KAFKA_MESSAGES_H

#include "kafka/codec.h"

/* Returns the type with that number in messages.def, or NULL after the last one. For tests. */
const struct kafka_type *kafka_type_at(size_t i);

#define INT8(name, first, last)   int64_t name;
#define STRING(name, first, last) struct slice name;
#define ARRAY(type, name, first, last)                                                             \
    struct {                                                                                       \
        struct kafka_##type *items;                                                                \
        size_t n;                                                                                  \
    } name; /* NOLINT(bugprone-macro-parentheses) */
#define INT16   INT8
#define INT32   INT8
#define INT64   INT8
#define NSTRING STRING
#define BYTES   STRING
#define NBYTES  STRING
#define NARRAY  ARRAY
#define MESSAGE(name, fields)                                                                      \
    struct kafka_##name {                                                                          \
        fields                                                                                     \
    };                                                                                             \
    extern const struct kafka_type kafka_##name##_type;
#define TOPIC(type, partition)                                                                     \
    MESSAGE(type, STRING(name, 0, UP) ARRAY(partition, partitions, 0, UP))

#include "kafka/messages.def"

/* The shape of each TOPIC in messages.def. Each of its partitions begins with its index. */
struct kafka_any_topic {
    struct slice name;
    struct kafka_array partitions;
};

#undef INT8
#undef INT16
#undef INT32
#undef INT64
#undef STRING
#undef NSTRING
#undef BYTES
#undef NBYTES
#undef ARRAY
#undef NARRAY
#undef MESSAGE
#undef TOPIC

#endif
