// Preloaded into a node, this appends to the file $SYNCS how much of a write-ahead log each sync has covered. It also reads the
// machine's boot id from the file $BOOT_ID, so that a test can pretend a reboot.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int record(const char *name, int fd) {
    char link[32], file[PATH_MAX] = {0};
    struct stat before;
    fstat(fd, &before);
    int failed = ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (failed || readlink(link, file, sizeof file - 1) <= 0 || !strstr(file, ".log")) return failed;
    int syncs = open(getenv("SYNCS"), O_WRONLY | O_APPEND | O_CREAT, 0600);
    dprintf(syncs, "%lld %s\n", (long long)before.st_size, file);
    close(syncs);
    return 0;
}

int fsync(int fd) { return record("fsync", fd); }
int fdatasync(int fd) { return record("fdatasync", fd); }

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int mode = va_arg(rest, int);
    va_end(rest);
    if (strstr(path, "random/boot_id")) path = getenv("BOOT_ID");
    return ((int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open64"))(path, flags, mode);
}
