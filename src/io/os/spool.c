#include "io/os/spool.h"

#include "base/num.h"
#include "io/os/clock.h"
#include "io/os/thread.h"

#include <pthread.h>
#include <stdlib.h>

/* So much is worth a write. Waking the thread early also keeps the used part of the buffer in the CPU's cache. */
#define WAKE_BYTES ((size_t)256 << 10)

struct half {
    char *p;
    size_t n;
    uint64_t n_lines;
};

struct spool {
    pthread_t thread;
    size_t half_bytes, wake_bytes;

    /* Only the thread uses these. */
    struct segments segments;
    struct half writing;
    char *path;

    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t changed;
    struct half filling;
    struct spool_stats stats; /* buffered_bytes counts only `writing` */
    bool stopping, stopped, abandoned;
};

static void destroy(struct spool *s)
{
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
    free(s->filling.p);
    free(s->writing.p);
    free(s->path);
    free(s);
}

/* Returns false at `until`. The lock is held. */
static bool wait_for_change(struct spool *s, mono_t until)
{
    struct timespec at = {until / MONO_S, until % MONO_S};
    return pthread_cond_timedwait(&s->changed, &s->lock, &at) == 0;
}

/* ---- the thread ---- */

static uint64_t count_lines(struct text t)
{
    uint64_t n = 0;
    for (size_t i = 0; i < t.n; i++)
        n += t.p[i] == '\n';
    return n;
}

/* Is called with the lock, and releases it while it uses the disk. */
static void write_half(struct spool *s)
{
    struct half full = s->filling;
    s->filling = (struct half){.p = s->writing.p};
    s->writing = full;
    s->stats.buffered_bytes = full.n;
    pthread_mutex_unlock(&s->lock);

    struct text left = {full.p, full.n};
    segments_tend(&s->segments, clock_unix_ms());
    int failure = segments_append(&s->segments, &left, clock_unix_ms());
    uint64_t refused = count_lines(left);

    pthread_mutex_lock(&s->lock);
    s->stats.written += full.n_lines - refused;
    s->stats.refused += refused;
    s->stats.buffered_bytes = 0;
    s->stats.folder_bytes = s->segments.folder_bytes;
    if (full.n > 0)
        s->stats.failure = failure;
}

static void *run(void *ctx)
{
    struct spool *s = ctx;
    pthread_mutex_lock(&s->lock);
    while (!s->stopping || s->filling.n > 0) {
        mono_t until = clock_now() + SPOOL_WRITE_EVERY_MS * MONO_MS;
        while (!s->stopping && s->filling.n < s->wake_bytes && wait_for_change(s, until))
            continue;
        write_half(s);
    }
    pthread_mutex_unlock(&s->lock);
    segments_fini(&s->segments);

    pthread_mutex_lock(&s->lock);
    bool abandoned = s->abandoned;
    s->stopped = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
    if (abandoned)
        destroy(s);
    return NULL;
}

/* ---- the loop's side ---- */

void spool_put(struct spool *s, struct text line)
{
    bool wakes = false;
    pthread_mutex_lock(&s->lock);
    struct half *h = &s->filling;
    if (line.n <= s->half_bytes - h->n) {
        wakes = h->n < s->wake_bytes && h->n + line.n >= s->wake_bytes;
        memcpy(h->p + h->n, line.p, line.n);
        h->n += line.n;
        h->n_lines++;
    } else {
        s->stats.overflowed++;
    }
    pthread_mutex_unlock(&s->lock);
    if (wakes)
        pthread_cond_signal(&s->changed);
}

void spool_stats(struct spool *s, struct spool_stats *out)
{
    pthread_mutex_lock(&s->lock);
    *out = s->stats;
    out->buffered_bytes += s->filling.n;
    pthread_mutex_unlock(&s->lock);
}

static void init_locks(struct spool *s)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&s->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    pthread_mutex_init(&s->lock, NULL);
}

static int start(struct spool *s, struct segments_options o, struct err *err)
{
    s->filling.p = malloc(s->half_bytes);
    s->writing.p = malloc(s->half_bytes);
    o.path = s->path = strdup(o.path);
    if (s->filling.p == NULL || s->writing.p == NULL || s->path == NULL)
        return err_plain(err, ERR_NOMEM);
    int r = segments_init(&s->segments, &o, err);
    /* The thread has SIGXFSZ blocked, so a file size limit is just a failed write. */
    int code = r == 0 ? thread_start(&s->thread, run, s) : 0;
    return code != 0 ? err_set(err, ERR_SYSTEM, "no thread to write: %s", strerror(code)) : r;
}

int spool_new(const struct segments_options *o, size_t buffer_bytes, struct spool **out,
              struct err *err)
{
    struct spool *s = calloc(1, sizeof *s);
    if (s == NULL)
        return err_plain(err, ERR_NOMEM);
    init_locks(s);
    s->half_bytes = buffer_bytes / 2;
    s->wake_bytes = minimum(s->half_bytes / 4, WAKE_BYTES);
    int r = start(s, *o, err);
    if (r < 0)
        destroy(s);
    else
        *out = s;
    return r;
}

bool spool_free(struct spool *s, int limit_ms)
{
    if (s == NULL)
        return true;
    mono_t until = clock_now() + limit_ms * MONO_MS;
    pthread_t thread = s->thread;
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_cond_signal(&s->changed);
    while (!s->stopped && wait_for_change(s, until))
        continue;
    bool stopped = s->stopped;
    s->abandoned = !stopped;
    pthread_mutex_unlock(&s->lock);
    if (stopped) {
        pthread_join(thread, NULL);
        destroy(s);
    } else {
        pthread_detach(thread);
    }
    return stopped;
}
