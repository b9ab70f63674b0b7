#include "io/os/saver.h"

#include "io/os/store.h"
#include "io/os/thread.h"

#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

struct saver {
    pthread_t thread;
    bool runs;
    int over_fd;

    /* The thread's, until it has ended. */
    const char *path;
    const void *bytes;
    size_t n;
    int result;
    struct err err;
};

struct saver *saver_new(void)
{
    struct saver *s = calloc(1, sizeof *s);
    if (s == NULL)
        return NULL;
    s->over_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (s->over_fd >= 0)
        return s;
    free(s);
    return NULL;
}

void saver_free(struct saver *s)
{
    if (s == NULL)
        return;
    close(s->over_fd);
    free(s);
}

static void *save(void *ctx)
{
    struct saver *s = ctx;
    uint64_t one = 1;
    s->result = store_save(s->path, s->bytes, s->n, &s->err);
    ssize_t r = write(s->over_fd, &one, sizeof one);
    (void)r; /* it would fail when the counter is full */
    return NULL;
}

int saver_begin(struct saver *s, const char *path, const void *bytes, size_t n, struct err *err)
{
    s->path = path;
    s->bytes = bytes;
    s->n = n;
    s->err = (struct err){0};
    int code = thread_start(&s->thread, save, s);
    if (code != 0)
        return err_set(err, ERR_SYSTEM, "%s: no thread to save it: %s", path, strerror(code));
    s->runs = true;
    return 0;
}

bool saver_runs(const struct saver *s)
{
    return s->runs;
}

int saver_fd(const struct saver *s)
{
    return s->over_fd;
}

bool saver_wait(const struct saver *s, int limit_ms)
{
    struct pollfd over = {.fd = s->over_fd, .events = POLLIN};
    return poll(&over, 1, limit_ms) == 1;
}

int saver_end(struct saver *s, struct err *err)
{
    uint64_t count;
    pthread_join(s->thread, NULL);
    ssize_t r = read(s->over_fd, &count, sizeof count);
    (void)r; /* the thread has written it */
    s->runs = false;
    *err = s->err;
    return s->result;
}
