/*
 * A worker's log, in which one line marks the beginning of each attempt and one its outcome. Each attempt is a job.
 *
 * Celery's first line is the receipt, which is the arrival. It logs the runtime only of an attempt that succeeds. Any
 * other attempt is taken to have started when it had arrived and its pool process had finished the previous task,
 * because a free process takes a task at once. A retry keeps the task's id, and the worker can receive it before it logs
 * the attempt that failed. So two receipts of an id can be open, and an outcome belongs to the older one.
 *
 * The other workers log the start, which serves as the arrival. An end that has a duration tells which start is its own.
 * Other ends are paired in order with the starts of the same class, source and id. That is done from the back, after the
 * whole log is read: a start whose worker was killed is then later than every end that remains, and is passed over. From
 * the front, it would take the next job's end, and all later jobs would be off by one.
 */
#include "base/num.h"
#include "lab/trace/convert_internal.h"
#include "lab/trace/job_line.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { OPEN_MAX = 2, CLOCK_ERROR_US = 2000, SEARCHED_STARTS = 1024 };

/* The lines of one of Celery's tasks. */
struct task {
    int64_t received_us[OPEN_MAX];
    int64_t due_us;   /* of the retry */
    int64_t ended_us; /* of the latest attempt */
    int n_open;
    enum job_event outcome; /* of the latest attempt */
};

/* The lines of other workers that have the same class, source and id. */
struct log_series {
    struct buf starts, ends; /* of int64_t, not paired yet */
    struct trace_job job;    /* has the key */
    int64_t failed_us;       /* of the latest failure */
};

/* Values of one size by name, zeroed at first. */
struct log_map {
    struct names names;
    struct buf values;
};

struct log_reader {
    struct conversion *c;
    struct log_map tasks;     /* of struct task, by id */
    struct log_map processes; /* of int64_t: when it finished its latest task */
    struct log_map sidekiqs;  /* of bool, by source: whether Sidekiq has written there */
    struct log_map series;
    struct log_clock clock;
    int64_t at_us;    /* of the latest line about a job; 0 before the first */
    unsigned loggers; /* as job_lines_loggers, of the log so far */
    uint64_t n_estimated, n_unsure;
};

/* Finds or adds the value for a name within its owner, which is a hash. NULL with the error set. */
static void *lookup(struct log_reader *r, struct log_map *m, uint64_t owner, struct text name,
                    size_t size)
{
    char label[20];
    snprintf(label, sizeof label, "%" PRIx64,
             hash_bytes(&(struct hash_seed){owner, 0}, name.p, name.n));
    uint32_t i;
    bool is_new;
    int code = names_add(&m->names, text_of(label), &i, &is_new);
    if (code == ERR_INVALID) {
        conversion_refuse(r->c, "more than %d tasks; split the file", TRACE_MAX_NAMES);
        return NULL;
    }
    if (code < 0 || (is_new && buf_extend(&m->values, size) == NULL)) {
        conversion_no_memory(r->c);
        return NULL;
    }
    char *value = m->values.p + i * size;
    return is_new ? memset(value, 0, size) : value;
}

/* Results as conversion_names. */
static int name_job(struct conversion *c, const struct job_line *l, struct trace_job *out)
{
    *out = (struct trace_job){.size = TRACE_NO_SIZE, .producer = TRACE_NO_PRODUCER};
    c->csv.fields[0] = l->parts.name;
    c->csv.n = 1;
    return conversion_names(c, out);
}

static int take_job(struct log_reader *r, const struct job_line *l, int64_t arrival_us,
                    int64_t start_us)
{
    struct trace_job job;
    int code = name_job(r->c, l, &job);
    job.arrival_us = arrival_us;
    job.duration_us = r->at_us - start_us;
    return code == 1 ? conversion_take(r->c, &job) : code;
}

/* ---- Celery ---- */

/* Sets *out to when the line's process became free, and notes that it is free again. With a pool of threads or
 * greenlets all tasks run in MainProcess, and *out stays. */
static int swap_free_time(struct log_reader *r, const struct job_line *l, int64_t *out)
{
    if (l->process.n == 0 || text_is(l->process, "MainProcess"))
        return 0;
    int64_t *free_us = lookup(r, &r->processes, l->source, l->process, sizeof *free_us);
    if (free_us == NULL)
        return r->c->e->code;
    *out = *free_us;
    *free_us = r->at_us;
    return 0;
}

/* Closes the oldest open receipt. Returns when that attempt could start, or -1 if there is none. */
static int64_t close_receipt(struct task *t)
{
    if (t->n_open == 0)
        return -1;
    int64_t us = t->received_us[0] > t->due_us ? t->received_us[0] : t->due_us;
    t->received_us[0] = t->received_us[1];
    t->n_open--;
    return us;
}

static int take_outcome(struct log_reader *r, const struct job_line *l, struct task *t)
{
    struct conversion *c = r->c;
    int64_t arrival_us = close_receipt(t), free_us = 0,
            span_us = l->parts.us > 0 ? llround(l->parts.us) : 0;
    t->due_us = l->event == JOB_LINE_RETRIED ? r->at_us + span_us : 0;
    t->ended_us = r->at_us;
    t->outcome = l->event;
    if (l->event == JOB_LINE_DISCARDED)
        return conversion_skip(c, ROW_NEVER_RAN, NO_COLUMN);
    int code = swap_free_time(r, l, &free_us);
    if (code < 0)
        return code;
    arrival_us = arrival_us > r->at_us ? r->at_us : arrival_us;
    if (l->event == JOB_LINE_SUCCEEDED || l->event == JOB_LINE_KILLED) {
        int64_t start_us = r->at_us - span_us;
        if (l->event == JOB_LINE_SUCCEEDED &&
            overlap_add(&c->running, start_us + CLOCK_ERROR_US, r->at_us) < 0)
            return conversion_no_memory(c);
        return take_job(r, l, arrival_us >= 0 ? arrival_us : start_us, start_us);
    }
    if (arrival_us < 0)
        return conversion_skip(c, ROW_NO_START, NO_COLUMN);
    r->n_estimated++;
    return take_job(r, l, arrival_us,
                    free_us > arrival_us && free_us <= r->at_us ? free_us : arrival_us);
}

/* Two log handlers write each line twice. */
static bool is_repeated(const struct log_reader *r, const struct job_line *l, const struct task *t)
{
    if (l->event == JOB_LINE_BEGAN)
        return t->n_open > 0 && t->received_us[t->n_open - 1] == r->at_us;
    return t->ended_us == r->at_us && t->outcome == l->event;
}

/* A task that is received again although no retry is under way was redelivered, after a restart of the worker. Its
 * first receipt is kept as the arrival, and the other one counts as not done. */
static int take_celery(struct log_reader *r, const struct job_line *l)
{
    struct task *t = lookup(r, &r->tasks, 0, l->parts.id, sizeof *t);
    if (t == NULL)
        return r->c->e->code;
    if (is_repeated(r, l, t))
        return 0;
    if (l->event != JOB_LINE_BEGAN)
        return take_outcome(r, l, t);
    if (t->n_open == OPEN_MAX)
        return conversion_skip(r->c, ROW_NOT_DONE, NO_COLUMN);
    t->received_us[t->n_open++] = r->at_us;
    return 0;
}

/* ---- starts and ends ---- */

/* Laravel's times are whole seconds, and it rounds long durations. */
static bool is_near(int64_t a_us, int64_t b_us)
{
    return llabs(a_us - b_us) < 2000000;
}

/* Removes and returns the start that is nearest to `us`; -1 if none is near. */
static int64_t close_start(struct log_series *s, int64_t us)
{
    int64_t *starts = (void *)s->starts.p, found = -1;
    size_t n = s->starts.n / sizeof *starts, at = 0;
    for (size_t i = n - minimum(n, SEARCHED_STARTS); i < n; i++) {
        if (is_near(starts[i], us) && llabs(starts[i] - us) < llabs(found - us)) {
            found = starts[i];
            at = i;
        }
    }
    if (found >= 0) {
        starts[at] = starts[n - 1];
        s->starts.n -= sizeof *starts;
    }
    return found;
}

static int take_timed_end(struct log_reader *r, const struct job_line *l, struct log_series *s)
{
    int64_t start_us = r->at_us - llround(l->parts.us), logged_us = close_start(s, start_us);
    if (l->event == JOB_LINE_FAILED)
        s->failed_us = r->at_us;
    else if (l->logger == LOGGER_LARAVEL && logged_us < 0 && is_near(s->failed_us, r->at_us))
        return 0; /* a Laravel job that calls fail() is logged as FAIL, and then as DONE */
    if (logged_us >= 0 && overlap_add(&r->c->running, logged_us, r->at_us) < 0)
        return conversion_no_memory(r->c);
    return take_job(r, l, logged_us >= 0 ? logged_us : start_us, start_us);
}

static int pair_series(struct conversion *c, struct log_series *s)
{
    const int64_t *starts = (void *)s->starts.p, *ends = (void *)s->ends.p;
    size_t n_ends = s->ends.n / sizeof *ends;
    int code = 0;
    for (size_t i = s->starts.n / sizeof *starts; code == 0 && i-- > 0;) {
        if (n_ends == 0 || starts[i] > ends[n_ends - 1]) {
            c->rows->skipped[ROW_NOT_DONE]++;
            continue;
        }
        s->job.arrival_us = starts[i];
        s->job.duration_us = ends[--n_ends] - starts[i];
        code = overlap_add(&c->running, starts[i], ends[n_ends]) < 0 ? conversion_no_memory(c)
                                                                     : conversion_take(c, &s->job);
    }
    c->rows->skipped[ROW_NO_START] += n_ends;
    s->starts.n = s->ends.n = 0;
    return code;
}

/* Where logs were joined one after the other, the time steps back. */
static bool begins_another_log(const struct log_reader *r, const struct log_series *s)
{
    const int64_t *ends = (void *)s->ends.p;
    size_t n = s->ends.n / sizeof *ends;
    return n > 0 && r->at_us < ends[n - 1] && !is_near(r->at_us, ends[n - 1]);
}

static int take_start_or_end(struct log_reader *r, const struct job_line *l)
{
    uint64_t owner = hash_bytes(&(struct hash_seed){l->source, 0}, l->parts.id.p, l->parts.id.n);
    struct log_series *s = lookup(r, &r->series, owner, l->parts.name, sizeof *s);
    if (s == NULL)
        return r->c->e->code;
    if (!isnan(l->parts.us))
        return take_timed_end(r, l, s);
    if (begins_another_log(r, s) && pair_series(r->c, s) < 0)
        return r->c->e->code;
    if (l->event != JOB_LINE_BEGAN) {
        if (s->ends.n >= s->starts.n)
            return conversion_skip(r->c, ROW_NO_START, NO_COLUMN);
        int code = name_job(r->c, l, &s->job);
        if (code != 1)
            return code;
        r->n_unsure += l->parts.id.n == 0 && s->starts.n - s->ends.n > sizeof r->at_us;
    }
    struct buf *times = l->event == JOB_LINE_BEGAN ? &s->starts : &s->ends;
    return buf_append(times, &r->at_us, sizeof r->at_us) < 0 ? conversion_no_memory(r->c) : 0;
}

/* ---- the log ---- */

/* Sidekiq logs the jobs of Active Job too, but another container may run them without it. Returns 1, 0 or an error. */
static int repeats_sidekiq(struct log_reader *r, const struct job_line *l)
{
    if (l->source == 0 || (l->logger != LOGGER_ACTIVE_JOB && l->logger != LOGGER_SIDEKIQ))
        return l->logger == LOGGER_ACTIVE_JOB && (r->loggers & 1U << LOGGER_SIDEKIQ) != 0;
    bool *has_sidekiq = lookup(r, &r->sidekiqs, l->source, text_of(""), sizeof *has_sidekiq);
    if (has_sidekiq == NULL)
        return r->c->e->code;
    *has_sidekiq = *has_sidekiq || l->logger == LOGGER_SIDEKIQ;
    return *has_sidekiq && l->logger == LOGGER_ACTIVE_JOB;
}

static int take_line(void *ctx, const struct job_line *l)
{
    struct log_reader *r = ctx;
    r->loggers |= 1U << l->logger;
    int repeats = repeats_sidekiq(r, l);
    if (repeats != 0)
        return repeats < 0 ? repeats : 0;
    if (l->time.kind == LOG_TIME_NONE)
        return conversion_skip(r->c, ROW_NO_TIME, NO_COLUMN);
    r->at_us = log_time_place(&r->clock, l->time);
    r->c->line = r->c->lines.number;
    if (r->at_us < 0 || r->at_us > TRACE_MAX_US || l->parts.us > (double)r->at_us)
        return conversion_skip(r->c, ROW_RANGE, NO_COLUMN);
    return l->logger == LOGGER_CELERY ? take_celery(r, l) : take_start_or_end(r, l);
}

static int finish(struct log_reader *r)
{
    struct conversion *c = r->c;
    const struct task *tasks = (void *)r->tasks.values.p;
    if (r->at_us == 0)
        return err_set(c->e, ERR_INVALID,
                       r->loggers == 0
                           ? "%s: no line marks a job's start or end; log at the level INFO "
                             "(Celery: --loglevel=INFO, Symfony: -vv)"
                           : "%s: the lines about jobs have no time; add one to the log's format, "
                             "or export the log with times, as by docker logs --timestamps",
                       input_name(c->lines.in));
    for (uint32_t i = 0; i < r->tasks.names.n; i++)
        c->rows->skipped[ROW_NOT_DONE] += (uint64_t)tasks[i].n_open;
    if (r->n_estimated > 0)
        conversion_note(
            c,
            "Celery logs no runtime for failures and retries; it was estimated for %" PRIu64
            " of the jobs",
            r->n_estimated);
    if (r->n_unsure > 0)
        conversion_note(c,
                        "%" PRIu64 " of the jobs ended while several of their class had started, "
                        "and were paired in order; for exact durations, join the workers' own logs "
                        "one after the other",
                        r->n_unsure);
    return 0;
}

static void map_fini(struct log_map *m)
{
    names_fini(&m->names);
    buf_fini(&m->values);
}

bool convert_names_columns(const struct convert_options *o)
{
    return (o->key != NULL && !value_is_one_of(text_of(o->key), "class,task,job")) ||
           o->producer != NULL || o->tenant != NULL || o->size != NULL || o->fields != NULL ||
           o->arrival != NULL || o->start != NULL || o->end != NULL || o->duration != NULL;
}

int convert_worker_log(struct conversion *c, struct text sample)
{
    static const struct text task = {"task", 4};
    struct log_reader r = {.c = c, .loggers = job_lines_loggers(sample, LOG_TIME_NO_DATE)};
    struct text line;
    int code = 0;
    if (convert_names_columns(c->options))
        return err_set(c->e, ERR_INVALID,
                       "%s: this is a worker's log, which has no columns to name; "
                       "for a table, add --format csv, json or logfmt",
                       input_name(c->lines.in));
    c->names = &task;
    c->key.n = 1;
    c->lines.allow_nul = true;
    while (code == 0 && (code = lines_next(&c->lines, &line, c->e)) == 1)
        code = job_lines_read(line, take_line, &r);
    if (code == 0)
        code = finish(&r);
    struct log_series *all = (void *)r.series.values.p;
    for (size_t i = 0; i < r.series.values.n / sizeof *all; i++) {
        if (code == 0)
            code = pair_series(c, &all[i]);
        buf_fini(&all[i].starts);
        buf_fini(&all[i].ends);
    }
    map_fini(&r.tasks);
    map_fini(&r.processes);
    map_fini(&r.sidekiqs);
    map_fini(&r.series);
    return code;
}
