/*
 * Celery's first line is the receipt, which is the arrival. It logs the runtime only of an attempt that succeeds. Any
 * other attempt is taken to have started when it had arrived and its pool process had finished the previous task,
 * because a free process takes a task at once. But the log shows neither a countdown nor the wait for a thread. So if
 * the kind's latest success has started later than that, its runtime bounds the estimate.
 *
 * A retry keeps the task's id, and the worker can receive it before it logs the attempt that failed. So two receipts of an
 * id can be open, and an outcome belongs to the older one.
 *
 * The other workers log the start, which serves as the arrival. An end that has a duration tells which start is its own.
 * Other ends are paired in order with the starts of the same class, source and id. That is done from the back: a start
 * whose worker was killed is then later than every end that remains, and is passed over. From the front, it would take
 * the next job's end, and all later jobs would be off by one.
 *
 * Anonymous lines take two rounds. The first stays within each of several workers' logs (log_parts.h), and
 * admits an end only if an earlier start is open. The second pairs what is left: the jobs that span two pages or streams,
 * and those that start and end in the same instant.
 */
#include "lab/trace/log_pairs.h"

#include "base/num.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>

enum { OPEN_MAX = 2, CLOCK_ERROR_US = 2000, SECOND_US = 1000000, SEARCHED_STARTS = 1024 };

/* Each value in a tree begins with its hash. */

struct celery_task {
    uint64_t hash;
    int64_t received_us[OPEN_MAX];
    int64_t due_us; /* of the retry */
    int n_open;
    bool may_be_received; /* the retry's receipt would have looked like a copy of the first one */
};

struct celery_kind {
    uint64_t hash;
    bool starts_late;   /* its latest success did */
    int64_t runtime_us; /* of that success */
};

struct celery_process {
    uint64_t hash;
    int64_t free_us; /* when it finished its latest task */
};

/* The lines of other workers that have the same class, source and id. */
struct log_series {
    uint64_t hash;
    struct buf starts, ends; /* of int64_t, not paired yet */
    struct log_event last;   /* by its time, and then by its place in the file */
    uint32_t key;
    int64_t failed_us; /* of the latest failure */
    int64_t orphan_us; /* of the latest end without an open start */
    int64_t surplus;   /* all starts less all ends */
};

static int compare_hashes(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Finds a value, or adds a zeroed one. NULL if memory is short. */
static void *lookup(void **tree, uint64_t hash, size_t size)
{
    void **node = tfind(&hash, tree, compare_hashes);
    if (node != NULL)
        return *node;
    uint64_t *value = calloc(1, size);
    if (value == NULL)
        return NULL;
    *value = hash;
    if (tsearch(value, tree, compare_hashes) != NULL)
        return value;
    free(value);
    return NULL;
}

/* NULL if the tree is empty. */
static void *any_value(void *tree)
{
    return tree != NULL ? *(void **)tree : NULL;
}

static void forget(void **tree, void *value)
{
    tdelete(value, tree, compare_hashes);
    free(value);
}

static void forget_series(struct log_pairs *p, struct log_series *s)
{
    buf_fini(&s->starts);
    buf_fini(&s->ends);
    forget(&p->series, s);
}

static int take_job(struct log_pairs *p, uint32_t key, int64_t arrival_us, int64_t duration_us)
{
    struct trace_job job = {.arrival_us = arrival_us,
                            .duration_us = duration_us,
                            .size = TRACE_NO_SIZE,
                            .producer = TRACE_NO_PRODUCER};
    if (names_add(&p->c->set->keys, p->names->texts[key], &job.key, NULL) < 0)
        return conversion_no_memory(p->c);
    return conversion_take(p->c, &job);
}

/* ---- Celery ---- */

/* Sets *out to when the line's process became free, and notes that it is free again. Without a process, *out stays.
 * Where no wrapper names the worker, each of several joined logs has its own processes. */
static int swap_free_time(struct log_pairs *p, const struct log_event *v, int64_t *out)
{
    if (v->worker == 0)
        return 0;
    struct celery_process *process =
        lookup(&p->processes, v->worker + (v->has_source ? 0 : v->part), sizeof *process);
    if (process == NULL)
        return conversion_no_memory(p->c);
    *out = process->free_us;
    process->free_us = v->at_us;
    return 0;
}

/* Closes the oldest open receipt. Returns when that attempt could start, or -1 if there is none. */
static int64_t close_receipt(struct celery_task *t)
{
    if (t->n_open == 0)
        return t->may_be_received ? t->due_us : -1;
    int64_t us = t->received_us[0] > t->due_us ? t->received_us[0] : t->due_us;
    t->received_us[0] = t->received_us[1];
    t->n_open--;
    return us;
}

static int take_outcome(struct log_pairs *p, const struct log_event *v, int64_t arrival_us)
{
    struct conversion *c = p->c;
    int64_t free_us = 0;
    if (v->event == JOB_LINE_DISCARDED)
        return conversion_skip(c, ROW_NEVER_RAN, NO_COLUMN);
    struct celery_kind *kind = lookup(&p->kinds, v->key, sizeof *kind);
    if (kind == NULL || swap_free_time(p, v, &free_us) < 0)
        return conversion_no_memory(c);
    arrival_us = arrival_us > v->at_us ? v->at_us : arrival_us;
    int64_t most_us = v->at_us - (free_us > arrival_us ? free_us : arrival_us);
    if (v->event == JOB_LINE_SUCCEEDED && arrival_us >= 0) {
        kind->starts_late = most_us - v->span_us > SECOND_US;
        kind->runtime_us = v->span_us;
    }
    if (v->event == JOB_LINE_SUCCEEDED || v->event == JOB_LINE_KILLED) {
        int64_t start_us = v->at_us - v->span_us;
        if (v->event == JOB_LINE_SUCCEEDED &&
            overlap_add(&c->running, start_us + CLOCK_ERROR_US, v->at_us) < 0)
            return conversion_no_memory(c);
        return take_job(p, v->key, arrival_us >= 0 ? arrival_us : start_us, v->span_us);
    }
    if (arrival_us < 0)
        return conversion_skip(c, ROW_NO_START, NO_COLUMN);
    p->n_estimated++;
    bool is_bounded = kind->starts_late && kind->runtime_us < most_us;
    return take_job(p, v->key, arrival_us, is_bounded ? kind->runtime_us : most_us);
}

/* A task that is received again although no retry is under way was redelivered, after a restart of the worker. Its
 * first receipt is kept as the arrival, and the other one counts as not done. */
static int take_celery(struct log_pairs *p, const struct log_event *v)
{
    struct celery_task *t = lookup(&p->tasks, v->series, sizeof *t);
    if (t == NULL)
        return conversion_no_memory(p->c);
    if (v->event == JOB_LINE_BEGAN) {
        if (t->n_open == OPEN_MAX)
            return conversion_skip(p->c, ROW_NOT_DONE, NO_COLUMN);
        t->received_us[t->n_open++] = v->at_us;
        return 0;
    }
    int64_t arrival_us = close_receipt(t);
    t->may_be_received = arrival_us == v->at_us;
    t->due_us = v->event == JOB_LINE_RETRIED ? v->at_us + v->span_us : 0;
    if (t->n_open == 0 && t->due_us == 0)
        forget(&p->tasks, t);
    return take_outcome(p, v, arrival_us);
}

/* ---- ends with a duration ---- */

/* Laravel's times are whole seconds, and it rounds long durations. */
static bool is_near(int64_t a_us, int64_t b_us)
{
    return llabs(a_us - b_us) < 2000000;
}

/* Removes and returns the oldest start within `resolution_us` of `us`, or else the nearest; -1 if none is near. */
static int64_t close_start(struct log_series *s, int64_t us, int64_t resolution_us)
{
    int64_t *starts = (void *)s->starts.p, found = -1;
    size_t n = s->starts.n / sizeof *starts, at = 0;
    for (size_t i = n - minimum(n, SEARCHED_STARTS); i < n && llabs(found - us) >= resolution_us;
         i++) {
        if (is_near(starts[i], us) && llabs(starts[i] - us) < llabs(found - us)) {
            found = starts[i];
            at = i;
        }
    }
    if (found >= 0) {
        memmove(starts + at, starts + at + 1, (n - at - 1) * sizeof *starts);
        s->starts.n -= sizeof *starts;
    }
    return found;
}

static int take_timed_end(struct log_pairs *p, const struct log_event *v, struct log_series *s)
{
    bool is_laravel = v->logger == LOGGER_LARAVEL;
    int64_t start_us = v->at_us - v->span_us;
    int64_t logged_us = close_start(s, start_us, is_laravel ? SECOND_US : 1);
    if (v->event == JOB_LINE_FAILED)
        s->failed_us = v->at_us;
    else if (is_laravel && logged_us < 0 && is_near(s->failed_us, v->at_us))
        return 0; /* a Laravel job that calls fail() is logged as FAIL, and then as DONE */
    if (logged_us >= 0 && overlap_add(&p->c->running, logged_us, v->at_us) < 0)
        return conversion_no_memory(p->c);
    return take_job(p, v->key, logged_us >= 0 ? logged_us : start_us, v->span_us);
}

/* ---- ends without a duration ---- */

/* Keeps a line without a partner for the second round, or counts it. `is_last` keeps it behind the others of its instant. */
static int leave(struct log_pairs *p, struct log_event v, bool is_last)
{
    if (p->is_second_round || !log_event_is_anonymous(&v))
        return conversion_skip(p->c, v.event == JOB_LINE_BEGAN ? ROW_NOT_DONE : ROW_NO_START,
                               NO_COLUMN);
    v.part = 0;
    v.line = is_last;
    v.goes_first = false;
    return log_sort_add(&p->leftovers, &v, p->c->e);
}

/* With whole seconds, a busy worker starts each job in the instant in which the previous one ends. If the log stops
 * during such a chain, pairing from the back would pass over its first start, and all its jobs would take no time. The
 * times cannot tell the two readings apart, but the order of the last lines can. Some exports that begin with the newest
 * line do not reverse the lines of one instant, so there the first start must also lack an end. */
static bool stops_within_a_job(const struct log_pairs *p, const struct log_series *s)
{
    const int64_t *starts = (void *)s->starts.p, *ends = (void *)s->ends.p;
    size_t i = s->starts.n / sizeof *starts, k = s->ends.n / sizeof *ends;
    if (i == k || s->last.event != JOB_LINE_BEGAN || p->order == LOG_UNORDERED)
        return false;
    for (; k > 0 && starts[i - 1] == ends[k - 1]; k--)
        i--;
    if (k > 0 && starts[i - 1] < ends[k - 1])
        return false;
    return p->order == LOG_OLDEST_FIRST || s->surplus > 0 || s->orphan_us < starts[i - 1];
}

static int pair_series(struct log_pairs *p, struct log_series *s)
{
    const int64_t *starts = (void *)s->starts.p, *ends = (void *)s->ends.p;
    size_t n_starts = s->starts.n / sizeof *starts, n_ends = s->ends.n / sizeof *ends;
    struct log_event start = s->last;
    int64_t next_start_us = INT64_MAX;
    int code = 0;
    start.event = JOB_LINE_BEGAN;
    for (bool is_cut = stops_within_a_job(p, s); code == 0 && n_starts > 0; is_cut = false) {
        start.at_us = starts[--n_starts];
        if (is_cut || n_ends == 0 || start.at_us > ends[n_ends - 1]) {
            code = leave(p, start, is_cut);
            continue;
        }
        int64_t end_us = ends[--n_ends];
        p->n_unsure += !start.has_id && next_start_us < end_us;
        next_start_us = start.at_us;
        code = overlap_add(&p->c->running, start.at_us, end_us) < 0
                   ? conversion_no_memory(p->c)
                   : take_job(p, s->key, start.at_us, end_us - start.at_us);
    }
    p->c->rows->skipped[ROW_NO_START] += n_ends;
    s->starts.n = s->ends.n = 0;
    return code;
}

static int add_to_series(struct log_pairs *p, const struct log_event *v, struct log_series *s)
{
    bool is_start = v->event == JOB_LINE_BEGAN, is_later = v->at_us > s->last.at_us;
    if (is_later && s->starts.n == s->ends.n && pair_series(p, s) < 0)
        return p->c->e->code;
    if (is_later ||
        (p->order == LOG_NEWEST_FIRST ? v->line < s->last.line : v->line > s->last.line) ||
        (v->line == s->last.line && !is_start))
        s->last = *v;
    s->surplus += is_start ? 1 : -1;
    if (!is_start && s->ends.n == s->starts.n) {
        s->orphan_us = v->at_us;
        return leave(p, *v, false);
    }
    s->key = is_start ? s->key : v->key;
    if (buf_append(is_start ? &s->starts : &s->ends, &v->at_us, sizeof v->at_us) < 0)
        return conversion_no_memory(p->c);
    return 0;
}

int log_pairs_add(struct log_pairs *p, const struct log_event *v)
{
    if (v->logger == LOGGER_CELERY)
        return take_celery(p, v);
    bool is_anonymous = log_event_is_anonymous(v);
    struct log_series *s = lookup(&p->series, v->series + (is_anonymous ? v->part : 0), sizeof *s);
    if (s == NULL)
        return conversion_no_memory(p->c);
    if (v->event != JOB_LINE_BEGAN && !is_anonymous && !v->has_id)
        return take_timed_end(p, v, s);
    int code = add_to_series(p, v, s);
    if (code == 0 && v->has_id && s->starts.n == s->ends.n) {
        code = pair_series(p, s);
        forget_series(p, s);
    }
    return code;
}

/* ---- the end of the log ---- */

static int close_all_series(struct log_pairs *p)
{
    int code = 0;
    for (struct log_series *s; code == 0 && (s = any_value(p->series)) != NULL; forget_series(p, s))
        code = pair_series(p, s);
    return code;
}

static int pair_leftovers(struct log_pairs *p)
{
    struct log_event v;
    p->is_second_round = true;
    p->order = LOG_OLDEST_FIRST;
    int code = log_sort_finish(&p->leftovers, NULL, NULL, p->c->e);
    while (code == 0 && (code = log_sort_next(&p->leftovers, &v, p->c->e)) == 1)
        code = log_pairs_add(p, &v);
    return code == 0 ? close_all_series(p) : code;
}

int log_pairs_finish(struct log_pairs *p)
{
    struct conversion *c = p->c;
    if (close_all_series(p) < 0 || pair_leftovers(p) < 0)
        return c->e->code;
    for (struct celery_task *t; (t = any_value(p->tasks)) != NULL; forget(&p->tasks, t))
        c->rows->skipped[ROW_NOT_DONE] += (uint64_t)t->n_open;
    if (p->n_estimated > 0)
        conversion_note(
            c,
            "Celery logs no runtime for failures and retries; it was estimated for %" PRIu64
            " of the jobs",
            p->n_estimated);
    if (p->n_unsure > 0)
        conversion_note(c,
                        "%" PRIu64 " of the jobs ended while several of their class had started, "
                        "and were paired in order; for exact durations, join the workers' own logs "
                        "one after the other",
                        p->n_unsure);
    return 0;
}

void log_pairs_fini(struct log_pairs *p)
{
    while (p->series != NULL)
        forget_series(p, any_value(p->series));
    tdestroy(p->tasks, free);
    tdestroy(p->kinds, free);
    tdestroy(p->processes, free);
    log_sort_fini(&p->leftovers);
}
