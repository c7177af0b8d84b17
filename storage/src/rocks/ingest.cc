// Writes an SST file with the options and the file system of an open database. The C API has no access to those, and would also drop the
// file from the kernel's cache.

#include <cstddef>
#include <cstring>

#include "rocksdb/db.h"
#include "rocksdb/sst_file_writer.h"

// The handles of the C API, as `db/c.cc` defines them.
struct rocksdb_t {
  rocksdb::DB* rep;
};
struct rocksdb_column_family_handle_t {
  rocksdb::ColumnFamilyHandle* rep;
  bool immortal;
};

// The same as `Entry` in ingest.rs.
struct Entry {
  const char* key;
  size_t key_bytes;
  const char* value;
  size_t value_bytes;
};

// Writes and syncs the file. Returns null, or an error message that the caller frees.
extern "C" char* meridian_write_sst(rocksdb_t* db, rocksdb_column_family_handle_t* family, const char* path, const Entry* entries,
                                    size_t count) {
  const rocksdb::Options options = db->rep->GetOptions(family->rep);
  rocksdb::SstFileWriter writer(rocksdb::EnvOptions(), options, family->rep, /*invalidate_page_cache=*/false);
  rocksdb::Status status = writer.Open(path);
  for (const Entry* entry = entries; entry < entries + count && status.ok(); ++entry) {
    status = writer.Put({entry->key, entry->key_bytes}, {entry->value, entry->value_bytes});
  }
  if (status.ok()) status = writer.Finish();
  return status.ok() ? nullptr : strdup(status.ToString().c_str());
}
