#include "io/os/segments.h"

#include "base/num.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define PREFIX "recording-"
#define SUFFIX ".jsonl"

#define LARGEST_SEGMENT (UINT64_C(64) << 20)

enum { START_DIGITS = 13, WRITER_DIGITS = 8, PRUNE_AT_LEAST_EVERY_MS = 60000 };

static uint64_t segment_bytes(const struct segments *s)
{
    uint64_t part = s->options.max_bytes / SEGMENTS_PARTS;
    uint64_t fewest = s->options.max_bytes / (SEGMENTS_MAX_FILES / 2);
    if (part <= LARGEST_SEGMENT)
        return part;
    return maximum(fewest, LARGEST_SEGMENT);
}

/* ---- pruning ---- */

static bool parse_name(const char *name, uint64_t *start_ms)
{
    const size_t at = strlen(PREFIX), end = at + START_DIGITS + 1 + WRITER_DIGITS;
    return strlen(name) == end + strlen(SUFFIX) && strncmp(name, PREFIX, at) == 0 &&
           strcmp(name + end, SUFFIX) == 0 && num_parse_u64(name + at, START_DIGITS, start_ms) == 0;
}

static int is_segment(const struct dirent *entry)
{
    uint64_t ignored;
    return parse_name(entry->d_name, &ignored);
}

static int newest_first(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*b)->d_name, (*a)->d_name);
}

static bool is_locked(int folder, const char *name)
{
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    bool locked = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
    if (fd >= 0)
        close(fd);
    return locked;
}

static bool size_of(int folder, const char *name, uint64_t *bytes)
{
    struct stat st;
    if (fstatat(folder, name, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(st.st_mode))
        return false;
    *bytes = (uint64_t)st.st_size;
    return true;
}

/* Returns the room that open segments may take, and removes them from the list. */
static uint64_t reserve_open(struct segments *s, int folder, struct dirent **list, int n)
{
    uint64_t reserved = 0, bytes;
    for (int i = 0; i < n; i++) {
        const char *name = list[i]->d_name;
        bool is_own = s->fd >= 0 && strcmp(name, s->name) == 0;
        if (!size_of(folder, name, &bytes) || !(is_own || is_locked(folder, name)))
            continue;
        reserved += maximum(bytes, segment_bytes(s));
        s->folder_bytes += bytes;
        free(list[i]);
        list[i] = NULL;
    }
    return reserved;
}

/* Returns 0, or the errno value of a failure after which the folder may be above its bound. */
static int prune_list(struct segments *s, int folder, struct dirent **list, int n, int64_t now_ms)
{
    int failure = 0;
    s->folder_bytes = 0;
    uint64_t taken = reserve_open(s, folder, list, n), bytes, start_ms;
    for (int i = 0; i < n; i++) {
        if (list[i] == NULL || !parse_name(list[i]->d_name, &start_ms) ||
            !size_of(folder, list[i]->d_name, &bytes))
            continue;
        taken += bytes;
        if (taken <= s->options.max_bytes && i < SEGMENTS_MAX_FILES &&
            now_ms - (int64_t)start_ms < s->options.max_age_ms)
            s->folder_bytes += bytes;
        else if (unlinkat(folder, list[i]->d_name, 0) < 0 && errno != ENOENT)
            failure = errno;
    }
    return failure;
}

static int prune(struct segments *s, int64_t now_ms)
{
    struct dirent **list = NULL;
    s->pruned_ms = now_ms;
    int folder = open(s->options.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0)
        return errno;
    int n = scandir(s->options.path, &list, is_segment, newest_first);
    int failure = n < 0 ? errno : prune_list(s, folder, list, n, now_ms);
    for (int i = 0; i < n; i++)
        free(list[i]);
    free((void *)list);
    close(folder);
    return failure;
}

/* ---- the open segment ---- */

static void close_segment(struct segments *s)
{
    if (s->fd < 0)
        return;
    int folder = s->bytes == 0 ? open(s->options.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (folder >= 0) {
        (void)unlinkat(folder, s->name, 0);
        close(folder);
    }
    close(s->fd);
    s->fd = -1;
}

static int open_folder(const char *path)
{
    if (mkdir(path, 0750) < 0 && errno != EEXIST)
        return -1;
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* A writer's names must differ and sort in the order of writing, even if the clock stands still or goes back. */
static int open_segment(struct segments *s, int64_t now_ms)
{
    int folder = open_folder(s->options.path);
    if (folder < 0)
        return errno;
    bool is_close = now_ms <= s->opened_ms && s->opened_ms - now_ms < PRUNE_AT_LEAST_EVERY_MS;
    s->opened_ms = is_close ? s->opened_ms + 1 : now_ms;
    s->bytes = 0;
    snprintf(s->name, sizeof s->name, PREFIX "%0*" PRId64 "-%0*" PRIx32 SUFFIX, START_DIGITS,
             s->opened_ms, WRITER_DIGITS, s->options.writer);
    s->fd = openat(folder, s->name, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0640);
    int failure = s->fd < 0 ? errno : 0;
    close(folder);
    if (failure != 0)
        return failure;
    /* A file system without locks still serves a single writer. */
    (void)flock(s->fd, LOCK_EX);
    failure = prune(s, now_ms);
    if (failure != 0)
        close_segment(s);
    return failure;
}

/* The bytes of the whole lines among the first `most`. */
static size_t whole_lines(struct text lines, uint64_t most)
{
    const char *end = memrchr(lines.p, '\n', minimum(most, lines.n));
    return end != NULL ? (size_t)(end - lines.p) + 1 : 0;
}

static int write_lines(struct segments *s, struct text *lines, size_t n)
{
    size_t done = 0;
    int failure = 0;
    while (done < n && failure == 0) {
        ssize_t written = write(s->fd, lines->p + done, n - done);
        if (written > 0)
            done += (size_t)written;
        else if (written == 0 || errno != EINTR)
            failure = written == 0 ? ENOSPC : errno;
    }
    size_t kept = whole_lines(*lines, done);
    s->bytes += kept;
    s->folder_bytes += kept;
    *lines = (struct text){lines->p + kept, lines->n - kept};
    /* If the cut line cannot be removed, it must stay the last one. */
    if (kept < done && ftruncate(s->fd, (off_t)s->bytes) < 0)
        close_segment(s);
    return failure;
}

int segments_append(struct segments *s, struct text *lines, int64_t now_ms)
{
    int failure = 0;
    while (lines->n > 0 && failure == 0) {
        if (s->fd < 0 && (failure = open_segment(s, now_ms)) != 0)
            break;
        size_t n = whole_lines(*lines, segment_bytes(s) - s->bytes);
        if (n > 0)
            failure = write_lines(s, lines, n);
        else if (s->bytes == 0)
            failure = EMSGSIZE;
        else
            close_segment(s);
    }
    /* A full disk is tried again in the same segment, so that the attempts leave no trail of small files. */
    if (failure != 0 && failure != ENOSPC && failure != EDQUOT)
        close_segment(s);
    return failure;
}

void segments_tend(struct segments *s, int64_t now_ms)
{
    struct stat st;
    int64_t part_ms = s->options.max_age_ms / SEGMENTS_PARTS;
    if (s->fd >= 0 &&
        (now_ms - s->opened_ms >= part_ms || (fstat(s->fd, &st) == 0 && st.st_nlink == 0)))
        close_segment(s);
    int64_t since_ms = llabs(now_ms - s->pruned_ms);
    if (since_ms >= part_ms || since_ms >= PRUNE_AT_LEAST_EVERY_MS)
        (void)prune(s, now_ms); /* opening the next segment reports a lasting failure */
}

int segments_init(struct segments *s, const struct segments_options *o, struct err *err)
{
    *s = (struct segments){.options = *o, .fd = -1};
    int folder = open_folder(o->path);
    int failure = folder < 0 || access(o->path, W_OK | X_OK) < 0 ? errno : 0;
    if (folder >= 0)
        close(folder);
    return failure != 0 ? err_set(err, ERR_SYSTEM, "%s: %s", o->path, strerror(failure)) : 0;
}

void segments_fini(struct segments *s)
{
    close_segment(s);
}
