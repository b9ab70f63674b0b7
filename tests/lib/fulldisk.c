/*
 * A disk that fills up or hangs under the files *.jsonl, loaded before a program with LD_PRELOAD. FULLDISK names a
 * folder. While that has a file `full`, a write takes half of its bytes and the next one fails with ENOSPC. While it
 * has a file `hung`, a write waits.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_set(const char *flag)
{
    char path[PATH_MAX];
    const char *folder = getenv("FULLDISK");
    if (folder == NULL)
        return false;
    snprintf(path, sizeof path, "%s/%s", folder, flag);
    return access(path, F_OK) == 0;
}

static bool is_segment(int fd)
{
    char link[64], path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, sizeof path);
    return n > 6 && memcmp(path + n - 6, ".jsonl", 6) == 0;
}

/* The build hides what is not marked. */
__attribute__((visibility("default"))) ssize_t write(int fd, const void *buf, size_t n)
{
    static bool was_short;
    if (!is_segment(fd))
        return syscall(SYS_write, fd, buf, n);
    while (is_set("hung"))
        usleep(10000);
    if (!is_set("full"))
        return syscall(SYS_write, fd, buf, n);
    was_short = !was_short;
    if (was_short)
        return syscall(SYS_write, fd, buf, n / 2 + 1);
    errno = ENOSPC;
    return -1;
}
