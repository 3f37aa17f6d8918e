// Preloaded into a server, this simulates a cloud disk without a page cache. The file $SLOW_DISK holds the microseconds that a
// read takes, and the number of reads so far. A sync takes three times as long. Any number of calls may wait at once.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define FILES_MAX 65536
#define REAL(name)                         \
    static __typeof__(name) *_Atomic real; \
    if (real == NULL) real = dlsym(RTLD_NEXT, #name)

static struct disk {
    _Atomic uint64_t read_us;
    _Atomic uint64_t reads;
} *disk;

// What is known about each open file, by its descriptor.
static struct file {
    enum { UNKNOWN, TABLE, OTHER } kind;
    // The bytes that the last `readahead` has loaded, and the last second in which they are still cached.
    off64_t start, end;
    time_t until;
} files[FILES_MAX];

__attribute__((constructor)) static void attach(void) {
    disk = mmap(NULL, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED, open(getenv("SLOW_DISK"), O_RDWR), 0);
    if (disk == MAP_FAILED) abort();
}

// Returns NULL unless the descriptor refers to one of RocksDB's tables or blob files.
static struct file *table(int fd) {
    if (fd < 0 || fd >= FILES_MAX) return NULL;
    if (files[fd].kind == UNKNOWN) {
        char link[32], path[PATH_MAX] = "";
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        if (readlink(link, path, sizeof path - 1) < 0) return NULL;
        files[fd].kind = strstr(path, ".sst") || strstr(path, ".blob") ? TABLE : OTHER;
    }
    return files[fd].kind == TABLE ? &files[fd] : NULL;
}

static void wait_for_reads(unsigned count) {
    if (disk->read_us > 0) usleep(count * disk->read_us);
}

static void load(void) {
    disk->reads++;
    wait_for_reads(1);
}

int close(int fd) {
    REAL(close);
    if (fd >= 0 && fd < FILES_MAX) files[fd] = (struct file){UNKNOWN, 0, 0, 0};
    return real(fd);
}

ssize_t readahead(int fd, off64_t at, size_t size) {
    struct file *file = table(fd);
    if (file != NULL) {
        load();
        *file = (struct file){TABLE, at, at + size, time(NULL) + 1};
    }
    return 0;
}

ssize_t pread64(int fd, void *bytes, size_t size, off64_t at) {
    REAL(pread64);
    struct file *file = table(fd);
    if (file != NULL && (at < file->start || at + (off64_t)size > file->end || time(NULL) > file->until)) load();
    return real(fd, bytes, size, at);
}

ssize_t pread(int fd, void *bytes, size_t size, off_t at) { return pread64(fd, bytes, size, at); }

// The real disk isn't synced, because its time would add noise.
int fdatasync(int fd) {
    (void)fd;
    wait_for_reads(3);
    return 0;
}

int fsync(int fd) { return fdatasync(fd); }
