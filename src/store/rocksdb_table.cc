#include "store/rocksdb_table.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table_properties.h>
#include <rocksdb/utilities/debug.h>

namespace {
using iterator = std::unique_ptr<rocksdb::Iterator>;

iterator seek(rocksdb::SstFileReader &table, const rocksdb::Slice &key) {
    iterator it(table.NewIterator(rocksdb::ReadOptions()));
    it->Seek(key);
    return it;
}

// Returns the mean of two keys, which count as fractions of n bytes.
std::string middle(std::string low, std::string high, size_t n) {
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

// Returns the first key up to `high` at which a seek no longer meets the damage at `low`. No call
// lists the blocks, so it bisects. The text of an error identifies the damaged block.
std::string pass_damage(rocksdb::SstFileReader &table, std::string low, std::string high,
                        const rocksdb::Status &damage, size_t key_bytes) {
    constexpr size_t precise_bytes = 64, most_failures = 4; // a bad sector may take seconds
    const std::string text = damage.ToString(), first = low;
    size_t n_failures = 0;
    for (size_t n = key_bytes + precise_bytes; n > 0;) {
        for (std::string key;
             n_failures < most_failures && (key = middle(low, high, n)) > low && key < high;) {
            const rocksdb::Status status = seek(table, key)->status();
            n_failures += status.IsIOError() ? 1 : 0;
            (status.ToString() == text ? low : high) = key;
        }
        // The bisection may have passed longer keys. A walk backwards finds all but the first.
        const iterator it(table.NewIterator(rocksdb::ReadOptions()));
        n = 0;
        for (it->SeekForPrev(high); it->Valid() && it->key().compare(first) > 0; it->Prev()) {
            if (it->key() == high) continue;
            high = it->key().ToString();
            n = high.size() + precise_bytes;
        }
    }
    return high;
}

// Passes the readable entries from `low` on and before `end` in their order, while visit returns
// true. Returns false otherwise.
bool walk(rocksdb::SstFileReader &table, std::string low, const std::string &end,
          const std::function<bool(const rocksdb::Iterator &)> &visit) {
    // A disk that returns other bytes for each read would never let the damaged blocks end.
    constexpr unsigned most_damaged = 1 << 14;
    size_t key_bytes = low.size();
    for (unsigned n_damaged = 0; low < end && n_damaged < most_damaged; n_damaged++) {
        const iterator it = seek(table, low);
        for (; it->Valid() && it->key().compare(end) < 0; it->Next()) {
            if (!visit(*it)) return false;
            low.assign(it->key().data(), it->key().size()).push_back('\0');
            key_bytes = low.size();
            n_damaged = 0;
        }
        low = it->status().ok() ? end : pass_damage(table, low, end, it->status(), key_bytes);
    }
    return true;
}
} // namespace

void rocks_table_each(const char *path, rocks_key first, rocks_key end,
                      void (*visit)(rocks_key key, void *user), void *user) try {
    rocksdb::SstFileReader table{rocksdb::Options()};
    if (!table.Open(path).ok()) return;
    (void)walk(table, {first.data, first.size_bytes}, {end.data, end.size_bytes},
               [&](const rocksdb::Iterator &it) {
                   visit({it.key().data(), it.key().size()}, user);
                   return true;
               });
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

bool rocks_table_deletes(rocks_table *table) {
    const auto properties = table->reader.GetTableProperties();
    return properties->num_deletions + properties->num_range_deletions > 0;
}

store_trace rocks_table_get(rocks_table *table, rocks_key key, rocks_key *value) try {
    const rocksdb::Slice wanted(key.data, key.size_bytes);
    // An iterator shows no deletions, so they may lie before or after all its keys.
    const store_trace outside = rocks_table_deletes(table) ? STORE_SPANS_KEY : STORE_IS_ELSEWHERE;
    if (wanted.compare(table->first_key) < 0) return outside;
    const iterator it = seek(table->reader, wanted);
    if (!it->status().ok()) return STORE_CANNOT_READ;
    if (!it->Valid()) return outside;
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
} // namespace

bool rocks_table_copy_intact(rocks_table *damaged, const char *copy_path,
                             bool (*keeps)(rocks_key key, rocks_key value, void *user),
                             void *user) try {
    rocksdb::Options options;
    options.compression = rocksdb::kNoCompression;
    default_family family;
    rocksdb::SstFileWriter copy{rocksdb::EnvOptions(), options, &family};
    bool is_open = false;
    const auto put = [&](const rocksdb::Iterator &it) {
        const rocksdb::Slice key = it.key(), value = it.value();
        if (keeps && !keeps({key.data(), key.size()}, {value.data(), value.size()}, user))
            return true;
        is_open = is_open || copy.Open(copy_path).ok();
        return is_open && copy.Put(key, value).ok();
    };
    return walk(damaged->reader, "", "\xff", put) && (!is_open || copy.Finish().ok());
} catch (...) {
    return false;
}

namespace {
// A table's reader takes only the seq from a snapshot.
struct moment final : rocksdb::Snapshot {
    uint64_t seq;
    explicit moment(uint64_t at) : seq(at) {}
    rocksdb::SequenceNumber GetSequenceNumber() const override { return seq; }
    int64_t GetUnixTime() const override { return 0; }
    uint64_t GetTimestamp() const override { return 0; }
};

// Compares the entries of a damaged table, in their order, with those of a store.
struct comparison {
    rocks_table *table;
    std::unique_ptr<rocksdb::DB> db;
    std::vector<rocksdb::LiveFileMetaData> deleting; // the tables with deleted ranges
    std::vector<rocksdb::KeyVersion> versions;       // from the last key on, the newest first
    bool has_failed = false;

    bool open(const char *dir) {
        rocksdb::Options options;
        rocksdb::TablePropertiesCollection properties;
        rocksdb::DB *opened = nullptr;
        options.force_consistency_checks = false;
        options.max_open_files = 64;
        if (!rocksdb::DB::OpenForReadOnly(options, dir, &opened).ok()) return false;
        db.reset(opened);
        if (!db->GetPropertiesOfAllTables(&properties).ok()) return false;
        db->GetLiveFilesMetaData(&deleting);
        std::erase_if(deleting, [&](const rocksdb::LiveFileMetaData &file) {
            return properties.at(file.db_path + file.name)->num_range_deletions == 0;
        });
        return true;
    }

    // Returns the values and deletions of a key that no deleted range hides.
    auto versions_of(const std::string &key) {
        constexpr size_t step = 256;
        if (versions.empty() || versions.back().user_key <= key)
            has_failed |= !rocksdb::GetAllKeyVersions(db.get(), key, "\xff", step, &versions).ok();
        constexpr auto key_of = &rocksdb::KeyVersion::user_key;
        return std::span(std::ranges::lower_bound(versions, key, {}, key_of),
                         std::ranges::upper_bound(versions, key, {}, key_of));
    }

    bool is_hidden_wrongly(const std::string &key, const rocksdb::Slice &value) {
        const auto found = versions_of(key);
        if (found.size() == 1 && found.front().value == value) return false;
        moment hidden_at(found.empty() ? 0 : found.front().sequence);
        // No call shows the seq of a deleted range, so the last seq of its table stands in.
        for (const rocksdb::LiveFileMetaData &file : deleting)
            if (found.empty() && file.smallestkey <= key && key <= file.largestkey)
                hidden_at.seq = std::max(hidden_at.seq, file.largest_seqno);
        rocksdb::ReadOptions options;
        options.snapshot = &hidden_at;
        const std::string end = key + '\0';
        const rocksdb::Slice bound(end);
        options.iterate_upper_bound = &bound;
        const iterator it(table->reader.NewIterator(options));
        it->Seek(key);
        return !it->Valid() || it->value() != value; // the next block may be the damaged one
    }
};
} // namespace

bool rocks_table_copy_later(rocks_table *damaged, const char *store_dir,
                            const char *copy_path) try {
    comparison c{damaged, {}, {}, {}};
    const auto keeps = [](rocks_key key, rocks_key value, void *user) {
        return static_cast<comparison *>(user)->is_hidden_wrongly({key.data, key.size_bytes},
                                                                  {value.data, value.size_bytes});
    };
    return c.open(store_dir) && rocks_table_copy_intact(damaged, copy_path, keeps, &c) &&
           !c.has_failed;
} catch (...) {
    return false;
}
