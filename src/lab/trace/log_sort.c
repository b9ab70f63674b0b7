#include "lab/trace/log_sort.h"

#include "base/array.h"
#include "base/num.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { WINDOW_EVENTS = 256 };

/* A sorted stretch of the file, during the merge. */
struct log_run {
    struct heap_node node; /* first, so that a node is its run */
    uint64_t next, end;    /* the events that are still in the file */
    size_t at, n;          /* in the window */
    struct log_event window[WINDOW_EVENTS];
};

/* Within an instant, a job starts before it ends, and fails before it succeeds. */
static uint64_t rank_of(const struct log_event *v)
{
    if (v->goes_first)
        return 0;
    switch ((enum job_event)v->event) {
    case JOB_LINE_NONE:
    case JOB_LINE_BEGAN: return 1;
    case JOB_LINE_RETRIED: return 2;
    case JOB_LINE_KILLED: return 3;
    case JOB_LINE_FAILED: return 4;
    case JOB_LINE_SUCCEEDED: return 5;
    case JOB_LINE_DISCARDED: break;
    }
    return 6;
}

static int compare(const void *left, const void *right)
{
    const struct log_event *a = left, *b = right;
    if (a->at_us != b->at_us)
        return a->at_us < b->at_us ? -1 : 1;
    const uint64_t ties[][2] = {
        {rank_of(a), rank_of(b)},
        {(uint64_t)b->span_us, (uint64_t)a->span_us}, /* the longer job started earlier */
        {a->series, b->series},
        {a->digest, b->digest},
        {b->worker, a->worker}, /* of two copies, the one that names its process counts */
        {a->line, b->line},
    };
    for (size_t i = 0; i < ARRAY_SIZE(ties); i++)
        if (ties[i][0] != ties[i][1])
            return ties[i][0] < ties[i][1] ? -1 : 1;
    return 0;
}

/* ---- the file ---- */

static const char *folder(void)
{
    const char *path = getenv("TMPDIR");
    return path != NULL && *path != '\0' ? path : "/tmp";
}

static int file_failed(int number, struct err *e)
{
    return err_set(e, ERR_SYSTEM,
                   "cannot sort the log's lines in %s: %s; set TMPDIR to another folder", folder(),
                   strerror(number));
}

static int open_file(struct log_sort *s, struct err *e)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/harbinger-XXXXXX", folder());
    s->fd = mkostemp(path, O_CLOEXEC);
    s->has_file = s->fd >= 0;
    return s->has_file && unlink(path) == 0 ? 0 : file_failed(errno, e);
}

/* Writes the run at hand. `first` counts events. */
static int store(struct log_sort *s, uint64_t first, struct err *e)
{
    for (size_t done = 0, size = s->n * sizeof *s->events; done < size;) {
        ssize_t n = pwrite(s->fd, (char *)s->events + done, size - done,
                           (off_t)(first * sizeof *s->events + done));
        if (n <= 0)
            return file_failed(n < 0 ? errno : EIO, e);
        done += (size_t)n;
    }
    return 0;
}

static int load(struct log_sort *s, uint64_t first, struct log_event *out, size_t n, struct err *e)
{
    ssize_t got = pread(s->fd, out, n * sizeof *out, (off_t)(first * sizeof *out));
    return got == (ssize_t)(n * sizeof *out) ? 0 : file_failed(got < 0 ? errno : EIO, e);
}

static int spill(struct log_sort *s, struct err *e)
{
    if ((!s->has_file && open_file(s, e) < 0) || store(s, s->n_stored, e) < 0)
        return ERR_SYSTEM;
    s->n_stored += s->n;
    s->n = 0;
    return 0;
}

/* ---- sorting and merging ---- */

static int no_memory(struct err *e)
{
    return err_set(e, ERR_NOMEM, "out of memory to sort the log's lines");
}

int log_sort_add(struct log_sort *s, const struct log_event *v, struct err *e)
{
    if (s->n == s->run_length && spill(s, e) < 0)
        return ERR_SYSTEM;
    if (array_reserve(&s->events, &s->cap, s->n + 1, sizeof *v) < 0)
        return no_memory(e);
    s->events[s->n++] = *v;
    return 0;
}

static bool run_before(const struct heap_node *left, const struct heap_node *right)
{
    const struct log_run *a = (const void *)left, *b = (const void *)right;
    return compare(&a->window[a->at], &b->window[b->at]) < 0;
}

/* Puts a run into the merge, unless it is used up. */
static int offer(struct log_sort *s, struct log_run *run, struct err *e)
{
    if (run->at == run->n) {
        run->at = 0;
        run->n = (size_t)minimum(run->end - run->next, WINDOW_EVENTS);
        if (load(s, run->next, run->window, run->n, e) < 0)
            return ERR_SYSTEM;
        run->next += run->n;
    }
    if (run->n > 0)
        heap_add(&s->merge, &run->node, run_before);
    return 0;
}

static void sort_run(struct log_sort *s, void (*prepare)(void *ctx, struct log_event *v), void *ctx)
{
    for (size_t i = 0; prepare != NULL && i < s->n; i++)
        prepare(ctx, &s->events[i]);
    if (s->n > 0)
        qsort(s->events, s->n, sizeof *s->events, compare);
}

int log_sort_finish(struct log_sort *s, void (*prepare)(void *ctx, struct log_event *v), void *ctx,
                    struct err *e)
{
    if (!s->has_file) {
        sort_run(s, prepare, ctx);
        return 0;
    }
    if (spill(s, e) < 0)
        return ERR_SYSTEM;
    s->runs = calloc(s->n_stored / s->run_length + 1, sizeof *s->runs);
    if (s->runs == NULL)
        return no_memory(e);
    for (uint64_t first = 0; first < s->n_stored; first += s->n) {
        s->n = (size_t)minimum(s->n_stored - first, s->run_length);
        if (load(s, first, s->events, s->n, e) < 0)
            return ERR_SYSTEM;
        sort_run(s, prepare, ctx);
        if (store(s, first, e) < 0)
            return ERR_SYSTEM;
    }
    s->n = 0;
    return log_sort_rewind(s, e);
}

int log_sort_rewind(struct log_sort *s, struct err *e)
{
    s->n_returned = 0;
    s->merge = (struct heap){0};
    for (uint64_t first = 0; first < s->n_stored; first += s->run_length) {
        struct log_run *run = &s->runs[first / s->run_length];
        *run = (struct log_run){.next = first, .end = minimum(first + s->run_length, s->n_stored)};
        if (offer(s, run, e) < 0)
            return ERR_SYSTEM;
    }
    return 0;
}

int log_sort_next(struct log_sort *s, struct log_event *out, struct err *e)
{
    if (s->n_returned < s->n) {
        *out = s->events[s->n_returned++];
        return 1;
    }
    struct log_run *run = (void *)s->merge.top;
    if (run == NULL)
        return 0;
    heap_remove(&s->merge, &run->node, run_before);
    *out = run->window[run->at++];
    return offer(s, run, e) < 0 ? ERR_SYSTEM : 1;
}

void log_sort_fini(struct log_sort *s)
{
    if (s->has_file)
        close(s->fd);
    free(s->events);
    free(s->runs);
    *s = (struct log_sort){0};
}
