// For LD_PRELOAD: makes a local disk answer like a network disk. A positioned read waits unless it begins where the last one of its descriptor ended.
// DISK_LATENCY_FILE names a shared `struct control`, so that the latency can change while the server runs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { DESCRIPTORS = 1 << 16 };

struct control {
  _Atomic int64_t latency_micros;
  _Atomic int64_t waits;
  _Atomic int64_t bytes;
};

static struct control *control;
static ssize_t (*real_pread)(int, void *, size_t, off_t);
static _Atomic off_t ends[DESCRIPTORS];

__attribute__((constructor)) static void attach(void) {
  real_pread = dlsym(RTLD_NEXT, "pread");
  const char *path = getenv("DISK_LATENCY_FILE");
  const int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
  if (file < 0) return;
  void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (mapped != MAP_FAILED) control = mapped;
  close(file);
}

ssize_t pread(int file, void *buffer, size_t bytes, off_t offset) {
  if (!real_pread) attach();
  if (control) {
    control->bytes += (int64_t)bytes;
    if (atomic_exchange(&ends[(unsigned)file % DESCRIPTORS], offset + (off_t)bytes) != offset) {
      const int64_t micros = control->latency_micros;
      struct timespec left = {micros / 1000000, micros % 1000000 * 1000};
      control->waits++;
      while (micros > 0 && nanosleep(&left, &left) != 0) continue;
    }
  }
  return real_pread(file, buffer, bytes, offset);
}

ssize_t pread64(int file, void *buffer, size_t bytes, off64_t offset) { return pread(file, buffer, bytes, offset); }
