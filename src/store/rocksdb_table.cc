#include "store/rocksdb_table.h"

#include <algorithm>
#include <memory>
#include <string>

#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>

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

bool rocks_table_is_intact(const char *path) try {
    rocksdb::SstFileReader table{rocksdb::Options()};
    return table.Open(path).ok() && table.VerifyChecksum().ok();
} catch (...) {
    return false;
}

namespace {
// RocksDB's repair rejects a table that does not name its column family.
struct default_family final : rocksdb::ColumnFamilyHandle {
    const std::string &GetName() const override { return rocksdb::kDefaultColumnFamilyName; }
    uint32_t GetID() const override { return 0; }
    rocksdb::Status GetDescriptor(rocksdb::ColumnFamilyDescriptor *) override {
        return rocksdb::Status::NotSupported();
    }
    const rocksdb::Comparator *GetComparator() const override {
        return rocksdb::BytewiseComparator();
    }
};

using iterator = std::unique_ptr<rocksdb::Iterator>;

// Returns an iterator at the first readable key after the damage that follows `last`, or none.
// Seeks ever further, because no call lists the blocks, and then walks back.
iterator pass_damage(rocksdb::SstFileReader &table, const std::string &last) {
    constexpr size_t longest_prefix = 64;
    const auto seek = [&](const std::string &key) {
        iterator it(table.NewIterator(rocksdb::ReadOptions()));
        it->Seek(key);
        return it;
    };
    iterator it;
    const std::string from = last + '\0';
    for (size_t n = std::min(from.size(), longest_prefix); n > 0 && !it; n--) {
        const unsigned byte = static_cast<unsigned char>(from[n - 1]);
        for (unsigned step = 1; byte + step / 2 < 255 && !it; step *= 2) {
            it = seek(from.substr(0, n - 1) + static_cast<char>(std::min(byte + step, 255U)));
            if (!it->status().ok()) it.reset();
        }
    }
    if (!it) return nullptr;
    if (!it->Valid()) it->SeekToLast();
    std::string first;
    for (; it->Valid() && it->key().compare(last) > 0; it->Prev()) first = it->key().ToString();
    return first.empty() ? nullptr : seek(first);
}
} // namespace

bool rocks_table_copy_intact(const char *path, const char *copy_path) try {
    rocksdb::Options options;
    options.compression = rocksdb::kNoCompression;
    rocksdb::SstFileReader table{options};
    if (!table.Open(path).ok()) return true;
    default_family family;
    rocksdb::SstFileWriter copy{rocksdb::EnvOptions(), options, &family};
    std::string last; // no key is empty
    iterator it(table.NewIterator(rocksdb::ReadOptions()));
    for (it->SeekToFirst(); it;) {
        for (; it->Valid(); it->Next()) {
            if (last.empty() && !copy.Open(copy_path).ok()) return false;
            if (!copy.Put(it->key(), it->value()).ok()) return false;
            last = it->key().ToString();
        }
        it = it->status().ok() ? nullptr : pass_damage(table, last);
        if (it && !it->Valid()) break;
    }
    return last.empty() || copy.Finish().ok();
} catch (...) {
    return false;
}
