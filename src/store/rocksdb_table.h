/* rocksdb_table.h: reads a single table, which RocksDB's C interface cannot do. */
#ifndef STORE_ROCKSDB_TABLE_H
#define STORE_ROCKSDB_TABLE_H

#include <stdbool.h>
#include <stddef.h>

#include "store/trace.h"

#ifdef __cplusplus
extern "C" {
#endif

struct rocks_key {
    const char *data;
    size_t size_bytes;
};

/* Passes the keys with a value from `first` on and before `end`. Leaves out those of damaged
 * blocks, perhaps one after a bad sector, and all if the table does not open or memory runs out. */
void rocks_table_each(const char *path, struct rocks_key first, struct rocks_key end,
                      void (*visit)(struct rocks_key key, void *user), void *user);

/* Returns NULL if the table does not open. */
struct rocks_table *rocks_table_open(const char *path);
void rocks_table_close(struct rocks_table *table);
/* Reads a whole table, and returns true if all its checksums are right. */
bool rocks_table_is_intact(struct rocks_table *table);
/* Returns true if a flush has written the table, and no compaction. */
bool rocks_table_is_flushed(struct rocks_table *table);
bool rocks_table_deletes(struct rocks_table *table);
/* Looks a key up. *value is valid until the next call, and is set only with STORE_HAS_KEY. */
enum store_trace rocks_table_get(struct rocks_table *table, struct rocks_key key,
                                 struct rocks_key *value);
/* Writes those keys to a new table, or only the ones that `keeps` accepts. Without any, it creates
 * no file. Returns false if it cannot write. */
bool rocks_table_copy_intact(struct rocks_table *table, const char *copy_path,
                             bool (*keeps)(struct rocks_key key, struct rocks_key value,
                                           void *user),
                             void *user);
/* Does that for the entries that an older value or deletion hides in the store in `store_dir`,
 * which has such a copy. */
bool rocks_table_copy_later(struct rocks_table *table, const char *store_dir,
                            const char *copy_path);

#ifdef __cplusplus
}
#endif

#endif
