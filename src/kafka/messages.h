/* messages.h: for each message NAME of messages.def, `struct kafka_NAME` and its table for codec.h,
 * `kafka_NAME_type`.
 *
 * Every integer is an int64_t, and every string a slice. An array has `items` and `n`. A STRUCT is
 * an array with one item, or with none if it is null or its tag is absent. A null string or array
 * has a NULL pointer. A field that a version lacks has its DEFAULT, or else is zero. */
#ifndef KAFKA_MESSAGES_H
#define KAFKA_MESSAGES_H

#include "kafka/codec.h"

/* Returns the type with that number in messages.def, or NULL after the last one. For tests. */
const struct kafka_type *kafka_type_at(size_t i);

#define INT8(name, ...)   int64_t name;
#define STRING(name, ...) struct slice name;
#define UUID(name, ...)   struct kafka_uuid name;
#define ARRAY(type, name, ...)                                                                     \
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
#define STRUCT  ARRAY
#define NSTRUCT ARRAY
#define PART(name, fields)                                                                         \
    struct kafka_##name {                                                                          \
        fields                                                                                     \
    };                                                                                             \
    extern const struct kafka_type kafka_##name##_type;
#define ITEM                            PART
#define MESSAGE(name, flexible, fields) PART(name, fields)
#define TOPIC(type, partition)          PART(type, STRING(name, 0) ARRAY(partition, partitions, 0))

#include "kafka/messages.def"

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
#undef UUID
#undef STRUCT
#undef NSTRUCT
#undef PART
#undef ITEM
#undef MESSAGE
#undef TOPIC

#endif
