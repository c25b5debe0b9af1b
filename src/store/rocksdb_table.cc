#include "store/rocksdb_table.h"

#include <algorithm>
#include <memory>
#include <string>

#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table_properties.h>

namespace {
using iterator = std::unique_ptr<rocksdb::Iterator>;

iterator seek(rocksdb::SstFileReader &table, const rocksdb::Slice &key) {
    iterator it(table.NewIterator(rocksdb::ReadOptions()));
    it->Seek(key);
    return it;
}

// Returns the mean of two keys, which count as fractions.
std::string middle(std::string low, std::string high) {
    const size_t n = std::max(low.size(), high.size()) + 1;
    unsigned carry = 0;
    low.resize(n);
    high.resize(n);
    for (size_t i = n; i-- > 0; carry >>= 8) {
        carry += static_cast<unsigned char>(low[i]);
        carry += static_cast<unsigned char>(high[i]);
        low[i] = static_cast<char>(carry);
    }
    for (char &byte : low) {
        const unsigned sum = carry << 8 | static_cast<unsigned char>(byte);
        byte = static_cast<char>(sum / 2);
        carry = sum % 2;
    }
    return low;
}

// A walk backwards fails before it returns the first key after a damaged block. Returns that key,
// given one before the damage and the last one of the walk; or else the latter.
std::string key_before(rocksdb::SstFileReader &table, std::string low, const std::string &walked) {
    constexpr unsigned most_seeks = 128;
    const std::string before = low;
    std::string high = walked;
    for (unsigned i = 0; i < most_seeks; i++) {
        const std::string key = middle(low, high);
        const iterator it = seek(table, key);
        const bool is_after = it->Valid() && it->key().compare(before) > 0;
        if (is_after && it->key().compare(walked) < 0) return it->key().ToString();
        (is_after ? high : low) = key;
    }
    return walked;
}
} // namespace

void rocks_table_each(const char *path, rocks_key first, rocks_key end,
                      void (*visit)(rocks_key key, void *user), void *user) try {
    const rocksdb::Slice from(first.data, first.size_bytes), to(end.data, end.size_bytes);
    rocksdb::SstFileReader table{rocksdb::Options()};
    if (!table.Open(path).ok()) return;
    std::string last = from.ToString(), walked = to.ToString();
    iterator it = seek(table, from);
    for (; it->Valid() && it->key().compare(to) < 0; it->Next()) {
        last = it->key().ToString();
        visit({last.data(), last.size()}, user);
    }
    if (it->status().ok()) return;
    it.reset(table.NewIterator(rocksdb::ReadOptions()));
    for (it->SeekForPrev(to); it->Valid() && it->key().compare(from) >= 0; it->Prev()) {
        walked = it->key().ToString();
        if (it->key() != to) visit({walked.data(), walked.size()}, user);
    }
    if (!it->status().IsCorruption()) return; // a bad sector may take seconds for each seek
    const std::string key = key_before(table, last, walked);
    if (key != walked) visit({key.data(), key.size()}, user);
} catch (...) {
    return;
}

struct rocks_table {
    rocksdb::SstFileReader reader{rocksdb::Options()};
    std::string first_key; // empty if it cannot be read
    std::string value;
};

rocks_table *rocks_table_open(const char *path) try {
    auto table = std::make_unique<rocks_table>();
    if (!table->reader.Open(path).ok()) return nullptr;
    const iterator it = seek(table->reader, "");
    if (it->Valid()) table->first_key = it->key().ToString();
    return table.release();
} catch (...) {
    return nullptr;
}

void rocks_table_close(rocks_table *table) {
    delete table;
}

bool rocks_table_is_intact(rocks_table *table) try {
    return table->reader.VerifyChecksum().ok();
} catch (...) {
    return false;
}

bool rocks_table_is_flushed(rocks_table *table) {
    return table->reader.GetTableProperties()->oldest_key_time != 0;
}

store_trace rocks_table_get(rocks_table *table, rocks_key key, rocks_key *value) try {
    const rocksdb::Slice wanted(key.data, key.size_bytes);
    if (wanted.compare(table->first_key) < 0) return STORE_IS_ELSEWHERE;
    const iterator it = seek(table->reader, wanted);
    if (!it->status().ok()) return STORE_CANNOT_READ;
    if (!it->Valid()) return STORE_IS_ELSEWHERE;
    if (it->key() != wanted) return STORE_SPANS_KEY;
    table->value = it->value().ToString();
    *value = {table->value.data(), table->value.size()};
    return STORE_HAS_KEY;
} catch (...) {
    return STORE_CANNOT_READ;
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

// Returns an iterator at the first readable key after the damage that follows `last`, or none.
// Seeks ever further, because no call lists the blocks, and then walks back.
iterator pass_damage(rocksdb::SstFileReader &table, const std::string &last) {
    constexpr size_t longest_prefix = 64;
    iterator it;
    const std::string from = last + '\0';
    for (size_t n = std::min(from.size(), longest_prefix); n > 0 && !it; n--) {
        const unsigned byte = static_cast<unsigned char>(from[n - 1]);
        for (unsigned step = 1; byte + step / 2 < 255 && !it; step *= 2) {
            it =
                seek(table, from.substr(0, n - 1) + static_cast<char>(std::min(byte + step, 255U)));
            if (!it->status().ok()) it.reset();
        }
    }
    if (!it) return nullptr;
    std::string walked(longest_prefix, '\xff');
    if (!it->Valid()) it->SeekToLast();
    for (; it->Valid() && it->key().compare(last) > 0; it->Prev()) walked = it->key().ToString();
    return seek(table, it->status().ok() ? walked : key_before(table, last, walked));
}
} // namespace

bool rocks_table_copy_intact(rocks_table *damaged, const char *copy_path) try {
    rocksdb::Options options;
    options.compression = rocksdb::kNoCompression;
    rocksdb::SstFileReader &table = damaged->reader;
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
