// Preloaded into a node, to give its host the faults that these environment variables name:
//
//   STALL_SYNCS   syncs do not return while the file at this path exists
//   STALL_WRITES  the same for writes to regular files, other than standard output and standard error
//   SLOW_NAME     resolving this host name takes five seconds, as it does when the first name server is silent
//   PROCESSORS    the affinity mask shows this many processors
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void stall(const char *variable) {
    const char *marker = getenv(variable);
    while (marker != NULL && access(marker, F_OK) == 0) {
        usleep(20000);
    }
}

int fsync(int descriptor) {
    stall("STALL_SYNCS");
    return syscall(SYS_fsync, descriptor);
}

int fdatasync(int descriptor) {
    stall("STALL_SYNCS");
    return syscall(SYS_fdatasync, descriptor);
}

ssize_t write(int descriptor, const void *bytes, size_t count) {
    struct stat file;
    if (descriptor > STDERR_FILENO && fstat(descriptor, &file) == 0 && S_ISREG(file.st_mode)) {
        stall("STALL_WRITES");
    }
    return syscall(SYS_write, descriptor, bytes, count);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **answer) {
    const char *slow = getenv("SLOW_NAME");
    if (name != NULL && slow != NULL && strcmp(name, slow) == 0) {
        sleep(5);
    }
    __typeof__(getaddrinfo) *next = dlsym(RTLD_NEXT, "getaddrinfo");
    return next(name, service, hints, answer);
}

int sched_getaffinity(pid_t process, size_t size, cpu_set_t *mask) {
    const char *processors = getenv("PROCESSORS");
    if (processors == NULL) {
        __typeof__(sched_getaffinity) *next = dlsym(RTLD_NEXT, "sched_getaffinity");
        return next(process, size, mask);
    }
    CPU_ZERO_S(size, mask);
    for (int processor = 0; processor < atoi(processors); processor++) {
        CPU_SET_S(processor, size, mask);
    }
    return 0;
}
