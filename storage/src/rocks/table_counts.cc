// Reads the numbers of entries and tombstones from a data file's properties, which RocksDB's C API does not offer.

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "rocksdb/db.h"
#include "rocksdb/table_properties.h"

// The handles of the C API, as `db/c.cc` defines them.
struct rocksdb_t {
  rocksdb::DB* rep;
};
struct rocksdb_column_family_handle_t {
  rocksdb::ColumnFamilyHandle* rep;
  bool immortal;
};

struct TableCounts {
  uint64_t entries;
  uint64_t tombstones;
};

// The counts of the file `name`, which covers `key`. They are zero if the file is gone or cannot be read.
extern "C" TableCounts meridian_table_counts(rocksdb_t* db, rocksdb_column_family_handle_t* family, const char* name, size_t name_bytes,
                                             const char* key, size_t key_bytes) {
  const rocksdb::Range range({key, key_bytes}, {key, key_bytes});
  rocksdb::TablePropertiesCollection tables;
  if (db->rep->GetPropertiesOfTablesInRange(family->rep, &range, 1, &tables).ok()) {
    for (const auto& [path, table] : tables) {
      if (path.ends_with(std::string_view(name, name_bytes))) {
        return {table->num_entries, table->num_deletions};
      }
    }
  }
  return {0, 0};
}
