/* A preloaded library that journals what stepd does to the files under one folder, for
   disk_model.py. FILE_JOURNAL names the journal and FILE_JOURNAL_ROOT the folder. Syncs there are
   only recorded. If the file FILE_JOURNAL_FAULT holds "fail N ENDING" or "kill N ENDING", N syncs
   of paths with that ending succeed, and the next one fails or kills the process. The
   journal has an flock from before an operation until it is recorded. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* The lock gives the journal the order in which the operations happened. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int locked_journal = -1;

static const char* root;
static const char* journal;
static const char* fault;

__attribute__((constructor)) static void read_settings(void) {
  if (strcmp(program_invocation_short_name, "stepd") != 0) return;
  journal = getenv("FILE_JOURNAL");
  fault = getenv("FILE_JOURNAL_FAULT");
  root = getenv("FILE_JOURNAL_ROOT");
}

static int open_directly(int folder, const char* name, int flags, mode_t mode) {
  return (int)syscall(SYS_openat, folder, name, flags, mode);
}

static void lock_journal(void) {
  pthread_mutex_lock(&lock);
  locked_journal =
      open_directly(AT_FDCWD, journal, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  while (flock(locked_journal, LOCK_EX) != 0) {
    if (errno != EINTR) abort();
  }
}

/* Closing is not enough: a child that is being started has a copy of the descriptor. */
static void unlock_journal(void) {
  flock(locked_journal, LOCK_UN);
  syscall(SYS_close, locked_journal);
  pthread_mutex_unlock(&lock);
}

/* Fills `path` with the file of a descriptor, or with `name` in that folder. If the path is under
   the root, it takes the lock and returns 1. */
static int begin(int file, const char* name, char path[PATH_MAX]) {
  if (!root) return 0;
  const int error = errno;
  size_t length = 0;
  if (!name || name[0] != '/') {
    char link[32] = "/proc/self/cwd";
    if (file != AT_FDCWD) snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    const long found = syscall(SYS_readlinkat, AT_FDCWD, link, path, PATH_MAX - 2);
    length = found < 0 ? 0 : (size_t)found;
    if (name) path[length++] = '/';
  }
  snprintf(path + length, PATH_MAX - length, "%s", name ? name : "");
  errno = error;
  if (strncmp(path, root, strlen(root)) != 0 || strstr(path, " (deleted)")) return 0;
  lock_journal();
  return 1;
}

static void record(char kind, const char* path, int64_t number, const void* data, size_t size) {
  const int64_t head[] = {kind, number, (int64_t)strlen(path), (int64_t)size};
  const struct iovec parts[] = {
      {(void*)head, sizeof head}, {(void*)path, strlen(path)}, {(void*)data, size}};
  if (syscall(SYS_writev, locked_journal, parts, 3) < 0) abort();
}

/* Records an operation that has succeeded, and releases the lock. */
static long end(int is_watched, long result, char kind, const char* path, int64_t number,
                const void* data, size_t size) {
  if (!is_watched) return result;
  const int error = errno;
  if (result >= 0 && kind) record(kind, path, number, data, size);
  unlock_journal();
  errno = error;
  return result;
}

ssize_t pwrite(int file, const void* data, size_t size, off_t offset) {
  char path[PATH_MAX];
  const int is_watched = begin(file, NULL, path);
  const long written = syscall(SYS_pwrite64, file, data, size, offset);
  return end(is_watched, written, 'w', path, offset, data, (size_t)written);
}

ssize_t write(int file, const void* data, size_t size) {
  char path[PATH_MAX];
  const int is_watched = begin(file, NULL, path);
  const long written = syscall(SYS_write, file, data, size);
  const off_t offset = is_watched && written >= 0 ? lseek(file, 0, SEEK_CUR) - written : 0;
  return end(is_watched, written, 'w', path, offset, data, (size_t)written);
}

/* Under the root, it writes only the first piece, as any call may. */
ssize_t writev(int file, const struct iovec* pieces, int count) {
  char path[PATH_MAX];
  if (!begin(file, NULL, path)) return syscall(SYS_writev, file, pieces, count);
  unlock_journal();
  for (int at = 0; at < count; ++at) {
    if (pieces[at].iov_len != 0) return write(file, pieces[at].iov_base, pieces[at].iov_len);
  }
  return 0;
}

int ftruncate(int file, off_t size) {
  char path[PATH_MAX];
  const int is_watched = begin(file, NULL, path);
  return (int)end(is_watched, syscall(SYS_ftruncate, file, size), 't', path, size, NULL, 0);
}

int open(const char* name, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  const int has_mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
  const mode_t mode = has_mode ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  char path[PATH_MAX];
  const int is_watched = (flags & O_CREAT) && begin(AT_FDCWD, name, path);
  const int file = open_directly(AT_FDCWD, name, flags, mode);
  return (int)end(is_watched, file, 'c', path, (flags & O_TRUNC) != 0, NULL, 0);
}

/* The streams of C++ open their files with this. */
FILE* fopen64(const char* name, const char* mode) {
  FILE* (*next)(const char*, const char*) = NULL;
  *(void**)&next = dlsym(RTLD_NEXT, "fopen64");
  char path[PATH_MAX];
  const int is_watched = mode[0] != 'r' && begin(AT_FDCWD, name, path);
  FILE* const stream = next(name, mode);
  end(is_watched, stream ? 0 : -1, 'c', path, mode[0] == 'w', NULL, 0);
  return stream;
}

int mkdir(const char* name, mode_t mode) {
  char path[PATH_MAX];
  const int is_watched = begin(AT_FDCWD, name, path);
  return (int)end(is_watched, syscall(SYS_mkdirat, AT_FDCWD, name, mode), 'd', path, 0, NULL, 0);
}

int unlinkat(int folder, const char* name, int flags) {
  char path[PATH_MAX];
  const int is_watched = begin(folder, name, path);
  return (int)end(is_watched, syscall(SYS_unlinkat, folder, name, flags), 'u', path, 0, NULL, 0);
}

int unlink(const char* name) { return unlinkat(AT_FDCWD, name, 0); }

int remove(const char* name) {
  if (unlink(name) == 0) return 0;
  return errno == EISDIR ? unlinkat(AT_FDCWD, name, AT_REMOVEDIR) : -1;
}

/* The new name must be absolute. */
int rename(const char* from, const char* to) {
  char path[PATH_MAX];
  const int is_watched = begin(AT_FDCWD, from, path);
  const long result = syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
  return (int)end(is_watched, result, 'r', path, 0, to, strlen(to));
}

/* Counts a sync against the planned fault, and returns whether it is to fail. */
static int meets_fault(const char* path) {
  char plan[256] = "";
  const int file = open_directly(AT_FDCWD, fault, O_RDWR | O_CLOEXEC, 0);
  if (file < 0) return 0;
  const long size = syscall(SYS_read, file, plan, sizeof plan - 1);
  char* ending = plan;
  const long left = size > 5 ? strtol(plan + 5, &ending, 10) : 0;
  if (*ending == ' ') ++ending;
  const size_t length = strlen(ending);
  const int matches =
      size > 5 && strlen(path) >= length && strcmp(path + strlen(path) - length, ending) == 0;
  if (matches && left > 0) {
    char next[300];
    const int next_size = snprintf(next, sizeof next, "%.4s %ld %s", plan, left - 1, ending);
    syscall(SYS_pwrite64, file, next, next_size, 0);
    syscall(SYS_ftruncate, file, next_size);
  }
  syscall(SYS_close, file);
  if (!matches || left > 0) return 0;
  syscall(SYS_unlinkat, AT_FDCWD, fault, 0);
  if (plan[0] == 'k') kill(getpid(), SIGKILL);
  return 1;
}

int fsync(int file) {
  char path[PATH_MAX];
  if (!begin(file, NULL, path)) return (int)syscall(SYS_fsync, file);
  const int fails = meets_fault(path);
  end(1, 0, fails ? 'f' : 's', path, 0, NULL, 0);
  if (fails) errno = EIO;
  return -fails;
}

int fdatasync(int file) { return fsync(file); }
ssize_t pwrite64(int file, const void* data, size_t size, off64_t offset)
    __attribute__((alias("pwrite")));
int ftruncate64(int file, off64_t size) __attribute__((alias("ftruncate")));
int open64(const char* name, int flags, ...) __attribute__((alias("open")));
