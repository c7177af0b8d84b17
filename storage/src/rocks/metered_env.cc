// A RocksDB file system that lets Rust time the reads of data files, and choose how the thread waits for them: see metered_env.rs.
//
// It offers no prefetching, so RocksDB reads ahead into buffers of its own. Then every wait for the disk is a call of Read.

#include <cstdint>
#include <memory>
#include <string>

#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

using namespace rocksdb;

// The same as `MeterCallbacks` in metered_env.rs.
struct MeterCallbacks {
  const void* meter;
  void (*release_meter)(const void* meter);
  void (*measure)(const void* meter, size_t bytes, void (*read)(void* context), void* context);
};

// The same as in RocksDB's db/c.cc, which destroys it.
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

namespace {

class MeteredReader : public FSRandomAccessFile {
 public:
  MeteredReader(std::unique_ptr<FSRandomAccessFile> file, std::shared_ptr<const MeterCallbacks> callbacks)
      : file_(std::move(file)), callbacks_(std::move(callbacks)) {}

  IOStatus Read(uint64_t offset, size_t n, const IOOptions& options, Slice* result, char* scratch, IODebugContext* dbg) const override {
    IOStatus status;
    auto read = [&] { status = file_->Read(offset, n, options, result, scratch, dbg); };
    if (options.io_activity == Env::IOActivity::kCompaction || options.io_activity == Env::IOActivity::kFlush) {
      read();
    } else {
      callbacks_->measure(callbacks_->meter, n, [](void* context) { (*static_cast<decltype(read)*>(context))(); }, &read);
    }
    return status;
  }

  IOStatus GetFileSize(uint64_t* size) override { return file_->GetFileSize(size); }
  void Hint(AccessPattern pattern) override { file_->Hint(pattern); }

 private:
  const std::unique_ptr<FSRandomAccessFile> file_;
  const std::shared_ptr<const MeterCallbacks> callbacks_;
};

class MeteredFileSystem : public FileSystemWrapper {
 public:
  MeteredFileSystem(const std::shared_ptr<FileSystem>& base, const MeterCallbacks& callbacks)
      : FileSystemWrapper(base), callbacks_(new MeterCallbacks(callbacks), Release) {}

  const char* Name() const override { return "MeridianMeteredFileSystem"; }
  void SupportedOps(int64_t& operations) override { operations = 0; }

  IOStatus NewRandomAccessFile(const std::string& name, const FileOptions& options, std::unique_ptr<FSRandomAccessFile>* file,
                               IODebugContext* dbg) override {
    IOStatus status = target()->NewRandomAccessFile(name, options, file, dbg);
    if (status.ok()) *file = std::make_unique<MeteredReader>(std::move(*file), callbacks_);
    return status;
  }

 private:
  static void Release(const MeterCallbacks* callbacks) {
    callbacks->release_meter(callbacks->meter);
    delete callbacks;
  }

  const std::shared_ptr<const MeterCallbacks> callbacks_;
};

}  // namespace

// Wraps the file system of `base`, or the default one if that is null.
extern "C" rocksdb_env_t* meridian_metered_env(const rocksdb_env_t* base, const MeterCallbacks* callbacks) {
  const std::shared_ptr<FileSystem> files = base ? base->rep->GetFileSystem() : FileSystem::Default();
  return new rocksdb_env_t{NewCompositeEnv(std::make_shared<MeteredFileSystem>(files, *callbacks)).release(), false};
}
