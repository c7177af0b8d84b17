// A RocksDB file system that encrypts the files it creates, and reads both encrypted and plain ones. RocksDB's own EncryptedFileSystem reads
// only encrypted ones, so it cannot convert a store. The keys, the header and the cipher are in Rust: see encrypted_env.rs.
//
// The file classes derive from the abstract classes and not from the wrappers. So a method that RocksDB adds cannot bypass the cipher.

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <vector>

#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

using namespace rocksdb;

// The same as `Callbacks` in encrypted_env.rs.
struct Callbacks {
  const void* keyring;
  uint64_t header_bytes;
  void (*release_keyring)(const void* keyring);
  void* (*create_cipher)(const void* keyring, char* header);
  bool (*open_cipher)(const void* keyring, const char* header, size_t length, void** cipher);
  bool (*apply_cipher)(const void* cipher, uint64_t offset, char* data, size_t length);
  void (*release_cipher)(void* cipher);
};

// The same as in RocksDB's db/c.cc, which destroys it.
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

namespace {

constexpr size_t kWriteBufferBytes = 256 << 10;

// The cipher of one file. Offsets do not count the header.
class Cipher {
 public:
  Cipher(const Callbacks& callbacks, void* handle) : callbacks_(callbacks), handle_(handle) {}
  Cipher(const Cipher&) = delete;
  ~Cipher() { callbacks_.release_cipher(handle_); }

  uint64_t Physical(uint64_t offset) const { return offset + callbacks_.header_bytes; }
  uint64_t Logical(uint64_t size) const { return size - std::min(size, callbacks_.header_bytes); }

  IOStatus Apply(uint64_t offset, char* data, size_t length) const {
    return callbacks_.apply_cipher(handle_, offset, data, length) ? IOStatus::OK() : IOStatus::IOError("the cipher has failed");
  }

  // Leaves the plain text in `scratch`, and `result` pointing to it.
  IOStatus Decrypt(uint64_t offset, Slice* result, char* scratch) const {
    if (result->empty()) return IOStatus::OK();
    if (result->data() != scratch) std::memmove(scratch, result->data(), result->size());
    *result = Slice(scratch, result->size());
    return Apply(offset, scratch, result->size());
  }

 private:
  const Callbacks callbacks_;
  void* const handle_;
};

class SequentialReader : public FSSequentialFile {
 public:
  SequentialReader(std::unique_ptr<FSSequentialFile> file, std::unique_ptr<Cipher> cipher)
      : file_(std::move(file)), cipher_(std::move(cipher)) {}

  IOStatus Read(size_t n, const IOOptions& options, Slice* result, char* scratch, IODebugContext* dbg) override {
    IOStatus status = file_->Read(n, options, result, scratch, dbg);
    if (!status.ok()) return status;
    offset_ += result->size();
    return cipher_->Decrypt(offset_ - result->size(), result, scratch);
  }

  IOStatus Skip(uint64_t n) override {
    offset_ += n;
    return file_->Skip(n);
  }

 private:
  const std::unique_ptr<FSSequentialFile> file_;
  const std::unique_ptr<Cipher> cipher_;
  uint64_t offset_ = 0;
};

class RandomReader : public FSRandomAccessFile {
 public:
  RandomReader(std::unique_ptr<FSRandomAccessFile> file, std::unique_ptr<Cipher> cipher)
      : file_(std::move(file)), cipher_(std::move(cipher)) {}

  IOStatus Read(uint64_t offset, size_t n, const IOOptions& options, Slice* result, char* scratch, IODebugContext* dbg) const override {
    IOStatus status = file_->Read(cipher_->Physical(offset), n, options, result, scratch, dbg);
    return status.ok() ? cipher_->Decrypt(offset, result, scratch) : status;
  }

  IOStatus Prefetch(uint64_t offset, size_t n, const IOOptions& options, IODebugContext* dbg) override {
    return file_->Prefetch(cipher_->Physical(offset), n, options, dbg);
  }

  IOStatus GetFileSize(uint64_t* size) override {
    IOStatus status = file_->GetFileSize(size);
    if (status.ok()) *size = cipher_->Logical(*size);
    return status;
  }

  void Hint(AccessPattern pattern) override { file_->Hint(pattern); }

 private:
  const std::unique_ptr<FSRandomAccessFile> file_;
  const std::unique_ptr<Cipher> cipher_;
};

// Never encrypts two texts at one offset: it refuses to append after a failed append, a truncation or a reopening.
class Writer : public FSWritableFile {
 public:
  Writer(std::unique_ptr<FSWritableFile> file, std::unique_ptr<Cipher> cipher, bool is_new)
      : file_(std::move(file)), cipher_(std::move(cipher)) {
    if (!is_new) refusal_ = IOStatus::IOError("an encrypted file cannot be appended to after it was closed");
  }

  using FSWritableFile::Append;
  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* dbg) override {
    for (size_t done = 0; done < data.size() && refusal_.ok(); done += buffer_.size()) {
      buffer_.assign(data.data() + done, std::min(data.size() - done, kWriteBufferBytes));
      refusal_ = cipher_->Apply(offset_, buffer_.data(), buffer_.size());
      offset_ += buffer_.size();
      if (refusal_.ok()) refusal_ = file_->Append(buffer_, options, dbg);
    }
    return refusal_;
  }

  IOStatus Truncate(uint64_t size, const IOOptions& options, IODebugContext* dbg) override {
    refusal_ = IOStatus::IOError("an encrypted file cannot be appended to after it was truncated");
    return file_->Truncate(cipher_->Physical(size), options, dbg);
  }

  IOStatus RangeSync(uint64_t offset, uint64_t n, const IOOptions& options, IODebugContext* dbg) override {
    return file_->RangeSync(cipher_->Physical(offset), n, options, dbg);
  }

  void PrepareWrite(size_t offset, size_t n, const IOOptions& options, IODebugContext* dbg) override {
    file_->PrepareWrite(cipher_->Physical(offset), n, options, dbg);
  }

  uint64_t GetFileSize(const IOOptions& options, IODebugContext* dbg) override { return cipher_->Logical(file_->GetFileSize(options, dbg)); }
  IOStatus Close(const IOOptions& options, IODebugContext* dbg) override { return file_->Close(options, dbg); }
  IOStatus Flush(const IOOptions& options, IODebugContext* dbg) override { return file_->Flush(options, dbg); }
  IOStatus Sync(const IOOptions& options, IODebugContext* dbg) override { return file_->Sync(options, dbg); }
  IOStatus Fsync(const IOOptions& options, IODebugContext* dbg) override { return file_->Fsync(options, dbg); }
  bool IsSyncThreadSafe() const override { return file_->IsSyncThreadSafe(); }
  void SetWriteLifeTimeHint(Env::WriteLifeTimeHint hint) override { file_->SetWriteLifeTimeHint(hint); }
  void SetPreallocationBlockSize(size_t size) override { file_->SetPreallocationBlockSize(size); }
  void GetPreallocationStatus(size_t* size, size_t* last) override { file_->GetPreallocationStatus(size, last); }

 private:
  const std::unique_ptr<FSWritableFile> file_;
  const std::unique_ptr<Cipher> cipher_;
  std::string buffer_;
  uint64_t offset_ = 0;
  IOStatus refusal_;
};

class EncryptingFileSystem : public FileSystemWrapper {
 public:
  explicit EncryptingFileSystem(const Callbacks& callbacks) : FileSystemWrapper(FileSystem::Default()), callbacks_(callbacks) {}
  ~EncryptingFileSystem() override { callbacks_.release_keyring(callbacks_.keyring); }

  const char* Name() const override { return "MeridianEncryptingFileSystem"; }
  void SupportedOps(int64_t& operations) override { operations = 0; }

  IOStatus NewSequentialFile(const std::string& name, const FileOptions& options, std::unique_ptr<FSSequentialFile>* file,
                             IODebugContext* dbg) override {
    std::unique_ptr<Cipher> cipher;
    IOStatus status = target()->NewSequentialFile(name, options, file, dbg);
    if (status.ok()) status = OpenCipher(name, &cipher);
    if (!cipher) return status;
    status = (*file)->Skip(cipher->Physical(0));
    *file = std::make_unique<SequentialReader>(std::move(*file), std::move(cipher));
    return status;
  }

  IOStatus NewRandomAccessFile(const std::string& name, const FileOptions& options, std::unique_ptr<FSRandomAccessFile>* file,
                               IODebugContext* dbg) override {
    std::unique_ptr<Cipher> cipher;
    IOStatus status = target()->NewRandomAccessFile(name, options, file, dbg);
    if (status.ok()) status = ReadHeader(name, **file, &cipher);
    if (cipher) *file = std::make_unique<RandomReader>(std::move(*file), std::move(cipher));
    return status;
  }

  // Key rotation relies on the order: the file exists before its key is chosen.
  IOStatus NewWritableFile(const std::string& name, const FileOptions& options, std::unique_ptr<FSWritableFile>* file,
                           IODebugContext* dbg) override {
    IOStatus status = target()->NewWritableFile(name, options, file, dbg);
    // These become CURRENT, IDENTITY and OPTIONS, which hold no data of users.
    if (!status.ok() || name.ends_with(".dbtmp")) return status;
    std::string header(callbacks_.header_bytes, '\0');
    void* handle = callbacks_.create_cipher(callbacks_.keyring, header.data());
    status = handle ? (*file)->Append(header, IOOptions(), dbg) : IOStatus::IOError("no key could be generated for", name);
    if (handle) *file = std::make_unique<Writer>(std::move(*file), std::make_unique<Cipher>(callbacks_, handle), true);
    if (!status.ok()) file->reset();
    return status;
  }

  // RocksDB reopens the last log to release its preallocated space.
  IOStatus ReopenWritableFile(const std::string& name, const FileOptions& options, std::unique_ptr<FSWritableFile>* file,
                              IODebugContext* dbg) override {
    std::unique_ptr<Cipher> cipher;
    IOStatus status = OpenCipher(name, &cipher);
    if (status.ok()) status = target()->ReopenWritableFile(name, options, file, dbg);
    if (status.ok() && cipher) *file = std::make_unique<Writer>(std::move(*file), std::move(cipher), false);
    return status;
  }

  IOStatus ReuseWritableFile(const std::string& name, const std::string&, const FileOptions&, std::unique_ptr<FSWritableFile>*,
                             IODebugContext*) override {
    return IOStatus::NotSupported("an encrypted file cannot be reused", name);
  }

  IOStatus NewRandomRWFile(const std::string& name, const FileOptions&, std::unique_ptr<FSRandomRWFile>*, IODebugContext*) override {
    return IOStatus::NotSupported("an encrypted file cannot be overwritten", name);
  }

  IOStatus Truncate(const std::string& name, size_t size, const IOOptions& options, IODebugContext* dbg) override {
    std::unique_ptr<Cipher> cipher;
    IOStatus status = OpenCipher(name, &cipher);
    return status.ok() ? target()->Truncate(name, cipher ? cipher->Physical(size) : size, options, dbg) : status;
  }

  IOStatus GetFileSize(const std::string& name, const IOOptions& options, uint64_t* size, IODebugContext* dbg) override {
    std::unique_ptr<Cipher> cipher;
    IOStatus status = target()->GetFileSize(name, options, size, dbg);
    if (status.ok() && HasHeader(name)) status = OpenCipher(name, &cipher);
    if (cipher) *size = cipher->Logical(*size);
    return status;
  }

  // The base class lists the directory and calls GetFileSize.
  IOStatus GetChildrenFileAttributes(const std::string& directory, const IOOptions& options, std::vector<FileAttributes>* result,
                                     IODebugContext* dbg) override {
    return FileSystem::GetChildrenFileAttributes(directory, options, result, dbg);
  }

 private:
  // Whether the file may have one. LOCK must not be opened: closing it would release this process's lock.
  static bool HasHeader(const std::string& name) {
    const std::string base = name.substr(name.rfind('/') + 1);
    return base.find(".sst") != std::string::npos || base.ends_with(".log") || base.starts_with("MANIFEST-");
  }

  IOStatus OpenCipher(const std::string& name, std::unique_ptr<Cipher>* cipher) {
    std::unique_ptr<FSRandomAccessFile> file;
    IOStatus status = target()->NewRandomAccessFile(name, FileOptions(), &file, nullptr);
    return status.ok() ? ReadHeader(name, *file, cipher) : status;
  }

  // Leaves `cipher` empty for a plain file.
  IOStatus ReadHeader(const std::string& name, const FSRandomAccessFile& file, std::unique_ptr<Cipher>* cipher) {
    std::string scratch(callbacks_.header_bytes, '\0');
    Slice header;
    IOStatus status = file.Read(0, scratch.size(), IOOptions(), &header, scratch.data(), nullptr);
    if (!status.ok()) return status;
    void* handle = nullptr;
    if (!callbacks_.open_cipher(callbacks_.keyring, header.data(), header.size(), &handle)) {
      return IOStatus::IOError("the encryption key is missing for", name);
    }
    if (handle) *cipher = std::make_unique<Cipher>(callbacks_, handle);
    return status;
  }

  const Callbacks callbacks_;
};

}  // namespace

extern "C" rocksdb_env_t* meridian_encrypted_env(const Callbacks* callbacks) {
  return new rocksdb_env_t{NewCompositeEnv(std::make_shared<EncryptingFileSystem>(*callbacks)).release(), false};
}
