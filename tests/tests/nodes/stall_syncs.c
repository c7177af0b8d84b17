// Preloaded into a node: its syncs do not return while the file named by STALL_WHILE_EXISTS exists.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int stalled_call(long number, int descriptor) {
    const char *marker = getenv("STALL_WHILE_EXISTS");
    while (marker != NULL && access(marker, F_OK) == 0) {
        usleep(20000);
    }
    return syscall(number, descriptor);
}

int fsync(int descriptor) { return stalled_call(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return stalled_call(SYS_fdatasync, descriptor); }
