/*
 * A Celery worker's log. Each attempt of a task is a job: it arrives with its "received" line and ends with its outcome.
 *
 * Celery logs the runtime only of an attempt that succeeds. Any other attempt is taken to have started when it had
 * arrived and its pool process had finished the previous task, because a free process takes a task at once.
 *
 * A retry keeps the task's id, and the worker can receive it before it logs the attempt that failed. So two receipts of
 * an id can be open, and an outcome belongs to the older one.
 */
#include "lab/trace/celery_line.h"
#include "lab/trace/convert_internal.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

enum { OPEN_MAX = 2, CLOCK_ERROR_US = 2000 };

struct task {
    int64_t received_us[OPEN_MAX];
    int64_t due_us;   /* of the retry */
    int64_t ended_us; /* of the latest attempt */
    int n_open;
    enum celery_event outcome; /* of the latest attempt */
};

/* Values of one size by name, zeroed at first. */
struct map {
    struct names names;
    struct buf values;
};

struct reader {
    struct conversion *c;
    struct map tasks;     /* of struct task, by id */
    struct map processes; /* of int64_t: when it finished its latest task */
    uint64_t n_events, n_estimated;
};

/* NULL with the error set. */
static void *lookup(struct reader *r, struct map *m, struct text name, size_t size)
{
    uint32_t i;
    bool is_new;
    int code = names_add(&m->names, name, &i, &is_new);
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

/* Sets *out to when the line's process became free, and notes that it is free again. With a pool of threads or
 * greenlets all tasks run in MainProcess, and *out stays. */
static int swap_free_time(struct reader *r, const struct celery_line *l, int64_t *out)
{
    char name[TRACE_NAME_BYTES];
    snprintf(name, sizeof name, "%.*s|%.*s", (int)l->process.n, l->process.p, (int)l->source.n,
             l->source.p);
    if (l->process.n == 0 || text_equal(l->process, text_of("MainProcess")) ||
        !names_valid(text_of(name)))
        return 0;
    int64_t *free_us = lookup(r, &r->processes, text_of(name), sizeof *free_us);
    if (free_us == NULL)
        return r->c->e->code;
    *out = *free_us;
    *free_us = l->at_us;
    return 0;
}

static int take_job(struct reader *r, const struct celery_line *l, int64_t arrival_us,
                    int64_t start_us)
{
    struct conversion *c = r->c;
    struct trace_job job = {.arrival_us = arrival_us,
                            .duration_us = l->at_us - start_us,
                            .size = TRACE_NO_SIZE,
                            .producer = TRACE_NO_PRODUCER};
    c->csv.fields[0] = l->name;
    c->csv.n = 1;
    int code = conversion_names(c, &job);
    if (code != 1)
        return code;
    return conversion_take(c, &job);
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

static int take_outcome(struct reader *r, const struct celery_line *l, struct task *t)
{
    struct conversion *c = r->c;
    int64_t arrival_us = close_receipt(t), free_us = 0,
            span_us = (int64_t)llround(l->seconds * 1e6);
    t->due_us = l->event == CELERY_RETRIED ? l->at_us + span_us : 0;
    t->ended_us = l->at_us;
    t->outcome = l->event;
    if (l->event == CELERY_DISCARDED)
        return conversion_skip(c, ROW_NEVER_RAN, NO_COLUMN);
    int code = swap_free_time(r, l, &free_us);
    if (code < 0)
        return code;
    arrival_us = arrival_us > l->at_us ? l->at_us : arrival_us;
    if (l->event == CELERY_SUCCEEDED || l->event == CELERY_KILLED) {
        int64_t start_us = l->at_us - span_us;
        if (l->event == CELERY_SUCCEEDED &&
            overlap_add(&c->running, start_us + CLOCK_ERROR_US, l->at_us) < 0)
            return conversion_no_memory(c);
        return take_job(r, l, arrival_us >= 0 ? arrival_us : start_us, start_us);
    }
    if (arrival_us < 0)
        return conversion_skip(c, ROW_NO_START, NO_COLUMN);
    r->n_estimated++;
    return take_job(r, l, arrival_us,
                    free_us > arrival_us && free_us <= l->at_us ? free_us : arrival_us);
}

/* Two log handlers write each line twice. */
static bool is_repeated(const struct celery_line *l, const struct task *t)
{
    if (l->event == CELERY_RECEIVED)
        return t->n_open > 0 && t->received_us[t->n_open - 1] == l->at_us;
    return t->ended_us == l->at_us && t->outcome == l->event;
}

/* A task that is received again although no retry is under way was redelivered, after a restart of the worker. Its
 * first receipt is kept as the arrival, and the other one counts as not done. */
static int take_line(struct reader *r, struct text line)
{
    struct conversion *c = r->c;
    struct celery_line l;
    if (!celery_line_parse(line, &l) || !names_valid(l.id))
        return 0;
    r->n_events++;
    c->line = c->lines.number;
    if (l.at_us < 0 || l.at_us > TRACE_MAX_US || l.seconds < 0 || l.seconds * 1e6 > (double)l.at_us)
        return conversion_skip(c, ROW_RANGE, NO_COLUMN);
    struct task *t = lookup(r, &r->tasks, l.id, sizeof *t);
    if (t == NULL)
        return c->e->code;
    if (is_repeated(&l, t))
        return 0;
    if (l.event != CELERY_RECEIVED)
        return take_outcome(r, &l, t);
    if (t->n_open == OPEN_MAX)
        return conversion_skip(c, ROW_NOT_DONE, NO_COLUMN);
    t->received_us[t->n_open++] = l.at_us;
    return 0;
}

static int finish(struct reader *r)
{
    struct conversion *c = r->c;
    const struct task *tasks = (void *)r->tasks.values.p;
    if (r->n_events == 0)
        return err_set(c->e, ERR_INVALID,
                       "%s: no line has a time and a message such as \"Task NAME[ID] succeeded\"; "
                       "run the worker with --loglevel=INFO",
                       input_name(c->lines.in));
    for (uint32_t i = 0; i < r->tasks.names.n; i++)
        c->rows->skipped[ROW_NOT_DONE] += (uint64_t)tasks[i].n_open;
    if (r->n_estimated > 0)
        conversion_note(
            c,
            "Celery logs no runtime for failures and retries; it was estimated for %" PRIu64
            " of the jobs",
            r->n_estimated);
    return 0;
}

int convert_celery(struct conversion *c)
{
    static const struct text task = {"task", 4};
    struct reader r = {.c = c};
    struct text line;
    int code = 0;
    const struct convert_options *o = c->options;
    if (o->key != NULL || o->producer != NULL || o->tenant != NULL || o->size != NULL ||
        o->fields != NULL || o->arrival != NULL || o->start != NULL || o->end != NULL ||
        o->duration != NULL)
        return err_set(c->e, ERR_INVALID,
                       "%s: this is a Celery log, which has no columns to name; "
                       "for a table, add --format csv",
                       input_name(c->lines.in));
    names_init(&r.tasks.names);
    names_init(&r.processes.names);
    c->names = &task;
    c->key.n = 1;
    c->lines.allow_nul = true;
    while (code == 0 && (code = lines_next(&c->lines, &line, c->e)) == 1)
        code = take_line(&r, line);
    if (code == 0)
        code = finish(&r);
    names_fini(&r.tasks.names);
    names_fini(&r.processes.names);
    buf_fini(&r.tasks.values);
    buf_fini(&r.processes.values);
    return code;
}
