#include "store/rocksdb_table.h"

#include <memory>

#include <rocksdb/sst_file_reader.h>

void rocks_table_each(const char *path, rocks_key first, rocks_key end,
                      void (*visit)(rocks_key key, void *user), void *user) try {
    const rocksdb::Slice from(first.data, first.size_bytes), to(end.data, end.size_bytes);
    rocksdb::SstFileReader table{rocksdb::Options()};
    if (!table.Open(path).ok()) return;
    std::unique_ptr<rocksdb::Iterator> it(table.NewIterator(rocksdb::ReadOptions()));
    for (it->Seek(from); it->Valid() && it->key().compare(to) < 0; it->Next())
        visit({it->key().data(), it->key().size()}, user);
    if (it->status().ok()) return;
    it.reset(table.NewIterator(rocksdb::ReadOptions()));
    for (it->SeekForPrev(to); it->Valid() && it->key().compare(from) >= 0; it->Prev())
        if (it->key() != to) visit({it->key().data(), it->key().size()}, user);
} catch (...) {
    return;
}
