// Preloaded into a node, this makes its disk hang. A call on a file below the directory $HUNG_DISK waits for as long as the
// file $HUNG_DISK.read, $HUNG_DISK.write or $HUNG_DISK.sync exists.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void hang(const char *kind, int fd) {
    const char *disk = getenv("HUNG_DISK");
    char flag[PATH_MAX], link[32], file[PATH_MAX];
    snprintf(flag, sizeof flag, "%s.%s", disk, kind);
    if (access(flag, F_OK) != 0) return;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t prefix = strlen(disk);
    if (readlink(link, file, sizeof file) <= prefix || memcmp(file, disk, prefix) != 0 || file[prefix] != '/') return;
    while (access(flag, F_OK) == 0) usleep(20000);
}

#define FORWARD(kind, name, ...)                     \
    static __typeof__(name) *_Atomic real;           \
    if (real == NULL) real = dlsym(RTLD_NEXT, #name); \
    hang(kind, fd);                                  \
    return real(__VA_ARGS__)

ssize_t pread(int fd, void *bytes, size_t size, off_t at) { FORWARD("read", pread, fd, bytes, size, at); }
ssize_t pread64(int fd, void *bytes, size_t size, off64_t at) { FORWARD("read", pread64, fd, bytes, size, at); }
ssize_t write(int fd, const void *bytes, size_t size) { FORWARD("write", write, fd, bytes, size); }
int fsync(int fd) { FORWARD("sync", fsync, fd); }
int fdatasync(int fd) { FORWARD("sync", fdatasync, fd); }
