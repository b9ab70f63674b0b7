#include "lab/trace/records.h"

#include "lab/trace/header.h"
#include "lab/trace/row_copies.h"

enum {
    HELD_BYTES = 32 * 1024 * 1024,
    MILLISECOND_US = 1000,
    SECOND_US = 1000000,
    CLOCK_ERROR_US = 2000
};

#define UNKNOWN PLAUSIBLE_UNKNOWN

/* The states in which a job has not run to its end. Such a row can have an end all the same: django-celery-results
 * updates date_done with every change. */
#define UNFINISHED "pending,sent,received,queued,scheduled,waiting,started,running,progress,revoked"

struct times {
    int64_t arrival, start, end, duration;
    double
        plain_us; /* the duration, if the row has it as a number without a unit; otherwise negative */
};

/* When a job kept a worker busy. */
struct run {
    int64_t start, end; /* both UNKNOWN if the row does not show it */
};

/* ---- one row ---- */

/* Turns a result of spelling.h into 1, 0 (the row is skipped) or an error. */
static int checked(struct conversion *c, int result, int column)
{
    if (result == SPELLING_OK || result < 0)
        return result < 0 ? result : 1;
    if ((size_t)column >= c->csv.n)
        return conversion_skip(c, ROW_FIELDS, NO_COLUMN);
    c->evidence.n_unreadable += result != ROW_NEGATIVE && !value_is_missing(c->csv.fields[column]);
    return conversion_skip(c, (enum row_reason)result, column);
}

/* The first of the columns that has a value in this row, or NO_COLUMN. */
static int filled(const struct spelling *s, const struct columns *columns)
{
    for (int i = 0; i < columns->n; i++)
        if (!value_is_missing(spelling_cell(s, columns->index[i])))
            return columns->index[i];
    return NO_COLUMN;
}

/* A moment that the job needs. Results as `checked`. */
static int need(struct spelling *s, const struct columns *columns, int64_t *out)
{
    int column = filled(s, columns);
    column = column != NO_COLUMN ? column : columns->index[columns->n - 1];
    return checked(s->c, spelling_moment(s, column, out), column);
}

/* A moment that the job can do without. */
static int64_t optional(struct spelling *s, const struct columns *columns)
{
    int column = filled(s, columns);
    int64_t us;
    return column != NO_COLUMN && spelling_moment(s, column, &us) == SPELLING_OK ? us : UNKNOWN;
}

static bool is_unfinished(const struct spelling *s)
{
    const struct conversion *c = s->c;
    if (c->state.n > 0 && value_is_one_of(spelling_cell(s, c->state.index[0]), UNFINISHED))
        return true;
    return c->duration.n == 0 && filled(s, &c->end) == NO_COLUMN &&
           (size_t)c->end.index[0] < c->csv.n &&
           (filled(s, &c->arrival) != NO_COLUMN || filled(s, &c->start) != NO_COLUMN);
}

static int take_duration(struct spelling *s, struct times *t)
{
    struct conversion *c = s->c;
    bool has_value = filled(s, &c->duration) != NO_COLUMN;
    if (!has_value && is_unfinished(s))
        return conversion_skip(c, ROW_NOT_DONE, NO_COLUMN);
    if (has_value || (c->duration.n > 0 &&
                      (filled(s, &c->start) == NO_COLUMN || filled(s, &c->end) == NO_COLUMN))) {
        if (!has_value && c->is_sparse) /* such as the record of a job's start */
            return conversion_skip(c, ROW_NO_DURATION, NO_COLUMN);
        return checked(c, spelling_duration(s, c->duration.index[0], &t->duration, &t->plain_us),
                       c->duration.index[0]);
    }
    int r = need(s, c->start.n > 0 ? &c->start : &c->arrival, &t->start);
    if (r == 1)
        r = need(s, &c->end, &t->end);
    if (r != 1)
        return r;
    t->duration = t->end - t->start;
    return t->duration >= 0 ? 1 : conversion_skip(c, ROW_NEGATIVE, filled(s, &c->end));
}

static int take_arrival(struct spelling *s, struct times *t)
{
    struct conversion *c = s->c;
    if (c->arrival.n > 0 &&
        (filled(s, &c->arrival) != NO_COLUMN || filled(s, &c->start) == NO_COLUMN))
        return need(s, &c->arrival, &t->arrival);
    if (c->start.n > 0)
        return need(s, &c->start, &t->arrival);
    int64_t cost = t->duration;
    int r = need(s, &c->end, &t->end);
    if (r == 1 && c->cost.n > 0)
        r = checked(c, spelling_duration(s, c->cost.index[0], &cost, NULL), c->cost.index[0]);
    if (r == 1)
        t->arrival = t->end - cost;
    return r;
}

/* A run that is placed by one timestamp and a duration is shortened by that timestamp's resolution, so that two runs
 * of one worker do not seem to overlap. */
static struct run run_of(const struct conversion *c, const struct times *t)
{
    int64_t start = t->start, end = t->end;
    if ((c->start.n == 0 && c->duration.n == 0) || (start == UNKNOWN && end == UNKNOWN))
        return (struct run){UNKNOWN, UNKNOWN};
    if (start == UNKNOWN)
        start = end - t->duration + (end % SECOND_US == 0 ? SECOND_US : CLOCK_ERROR_US);
    if (end == UNKNOWN)
        end = start + t->duration - (start % SECOND_US == 0 ? SECOND_US : CLOCK_ERROR_US);
    return (struct run){start, end};
}

/* A retry keeps its job's id, and perhaps its arrival. It differs in a duration that is finer than milliseconds, and in its start and
 * end unless these are too coarse for so short a job. Without an id, only a record's time in microseconds counts: a table can get
 * such a time from one statement that updates a whole batch, or from a spreadsheet's rounding. */
static bool is_unique(const struct conversion *c, const struct times *t)
{
    int64_t ran_at = t->end != UNKNOWN ? t->end : t->start;
    if (c->identity.has_id && c->duration.n > 0 && t->duration % MILLISECOND_US != 0)
        return true;
    if (ran_at == UNKNOWN)
        return false;
    return c->identity.has_id ? ran_at % SECOND_US != 0 || t->duration >= SECOND_US
                              : c->is_sparse && ran_at % MILLISECOND_US != 0;
}

static struct row_mark mark_of(const struct conversion *c, const struct times *t)
{
    int64_t first_us = c->arrival.n + c->start.n > 0 ? t->arrival : t->end;
    int64_t start_us = t->start != UNKNOWN ? t->start : first_us;
    return (struct row_mark){
        .digest = c->identity.digest,
        .first_us = first_us,
        .last_us = t->end != UNKNOWN ? t->end : start_us + t->duration,
        .is_unique = is_unique(c, t),
    };
}

static void add_evidence(struct conversion *c, const struct times *t)
{
    bool has_arrival =
        c->arrival.n + c->start.n > 0; /* as opposed to one computed from the duration */
    const struct plausible_row row = {t->plain_us, has_arrival ? t->arrival : UNKNOWN, t->start,
                                      t->end};
    if (t->plain_us >= 0)
        plausible_add(&c->evidence, &row);
}

/* What a log of unknown origin shows beside its jobs: when they ran, and whether its times agree with each other. */
static int study(struct records *r, struct times *t)
{
    struct spelling *s = &r->spelling;
    struct conversion *c = s->c;
    t->start = t->start != UNKNOWN ? t->start : optional(s, &c->start);
    t->end = t->end != UNKNOWN ? t->end : optional(s, &c->end);
    add_evidence(c, t);
    struct row_mark mark = mark_of(c, t);
    struct run run = run_of(c, t);
    if (buf_append(&r->marks, &mark, sizeof mark) < 0 || buf_append(&r->runs, &run, sizeof run) < 0)
        return conversion_no_memory(c);
    return 0;
}

static int take_row(struct records *records)
{
    struct spelling *s = &records->spelling;
    struct conversion *c = s->c;
    struct trace_job job = {.size = TRACE_NO_SIZE, .producer = TRACE_NO_PRODUCER};
    struct times t = {UNKNOWN, UNKNOWN, UNKNOWN, 0, -1};
    if (c->done.n > 0 && !text_is(spelling_cell(s, c->done.index[0]), "1"))
        return conversion_skip(c, (size_t)c->done.index[0] < c->csv.n ? ROW_NOT_DONE : ROW_FIELDS,
                               NO_COLUMN);
    int r = take_duration(s, &t);
    if (r == 0)
        add_evidence(c, &t);
    if (r == 1)
        r = take_arrival(s, &t);
    if (r == 1 && c->size.n > 0)
        r = checked(c, spelling_size(s, c->size.index[0], &job.size), c->size.index[0]);
    if (r == 1)
        r = conversion_names(c, &job);
    if (r != 1)
        return r;
    int64_t eta = optional(s, &c->eta); /* a task does not compete for a worker before it is due */
    job.arrival_us = eta > t.arrival ? eta : t.arrival;
    job.duration_us = t.duration;
    r = c->options->guess ? study(records, &t) : 0;
    return r == 0 ? conversion_take(c, &job) : r;
}

/* ---- the rows that are held back ---- */

/* In `held`, this is followed by the length and the bytes of each used cell. */
struct held_row {
    uint64_t line;
    struct row_identity identity;
    uint32_t n_fields;
    int reason; /* SPELLING_OK, or why the row is bad */
};

static int take_held(struct records *r, size_t *at)
{
    struct conversion *c = r->spelling.c;
    struct held_row row;
    memcpy(&row, r->held.p + *at, sizeof row);
    *at += sizeof row;
    c->line = row.line;
    c->identity = row.identity;
    c->csv.n = row.n_fields;
    for (size_t i = 0; i < r->n_used && (uint32_t)r->used[i] < row.n_fields; i++) {
        uint32_t n;
        memcpy(&n, r->held.p + *at, sizeof n);
        c->csv.fields[r->used[i]] = (struct text){r->held.p + *at + sizeof n, n};
        *at += sizeof n + n;
    }
    if (row.reason != SPELLING_OK)
        return conversion_skip(c, (enum row_reason)row.reason, NO_COLUMN);
    return take_row(r);
}

static void note_unit(const struct spelling *s)
{
    struct conversion *c = s->c;
    if (c->duration.n == 0)
        return;
    const struct column_spelling *column = &s->columns[c->duration.index[0]];
    c->evidence.unit_us = column->unit_us;
    c->evidence.unit_is_named = column->has_stated_unit;
    c->evidence.unit_is_given = c->options->duration_unit != CONVERT_DETECT;
}

static int settle(struct records *r)
{
    if (r->settled || r->held.n == 0)
        return 0;
    r->settled = true;
    memcpy(&r->spelling.c->line, r->held.p, sizeof(uint64_t)); /* messages name the first row */
    int code = spelling_settle(&r->spelling);
    note_unit(&r->spelling);
    for (size_t at = 0; code == 0 && at < r->held.n;)
        code = take_held(r, &at);
    buf_fini(&r->held);
    return code;
}

static int hold(struct records *r, int reason)
{
    struct conversion *c = r->spelling.c;
    struct held_row row = {c->line, c->identity, reason == SPELLING_OK ? (uint32_t)c->csv.n : 0,
                           reason};
    size_t n_cells = 0, size = sizeof row;
    for (; n_cells < r->n_used && (uint32_t)r->used[n_cells] < row.n_fields; n_cells++)
        size += sizeof(uint32_t) + c->csv.fields[r->used[n_cells]].n;
    char *p = buf_extend(&r->held, size);
    if (p == NULL)
        return conversion_no_memory(c);
    p = mempcpy(p, &row, sizeof row);
    for (size_t i = 0; i < n_cells; i++) {
        struct text t = c->csv.fields[r->used[i]];
        uint32_t n = (uint32_t)t.n;
        p = mempcpy(mempcpy(p, &n, sizeof n), t.p, n);
    }
    return r->held.n > HELD_BYTES ? settle(r) : 0;
}

/* ---- all rows ---- */

/* The jobs are still in the order of their rows. */
static int drop_copies(struct records *r)
{
    struct conversion *c = r->spelling.c;
    struct row_mark *marks = (void *)r->marks.p;
    const struct run *runs = (void *)r->runs.p;
    size_t n = r->marks.n / sizeof *marks, n_kept = 0;
    if (row_copies_find(marks, n) < 0)
        return conversion_no_memory(c);
    for (size_t i = 0; i < n; i++) {
        if (marks[i].is_copy)
            continue;
        c->set->jobs[n_kept++] = c->set->jobs[i];
        if (runs[i].start != UNKNOWN && overlap_add(&c->running, runs[i].start, runs[i].end) < 0)
            return conversion_no_memory(c);
    }
    c->set->n -= n - n_kept;
    c->rows->taken -= n - n_kept;
    c->n_repeated += n - n_kept;
    return 0;
}

int records_finish(struct records *r)
{
    int code = settle(r);
    return code == 0 ? drop_copies(r) : code;
}

int records_add(struct records *r)
{
    if (r->settled)
        return take_row(r);
    spelling_observe(&r->spelling);
    return hold(r, SPELLING_OK);
}

int records_add_bad(struct records *r, enum row_reason reason)
{
    return r->settled ? conversion_skip(r->spelling.c, reason, NO_COLUMN) : hold(r, (int)reason);
}

void records_init(struct records *r, struct conversion *c)
{
    const struct columns *all[] = {&c->key,  &c->producer, &c->arrival, &c->start, &c->end,
                                   &c->cost, &c->duration, &c->size,    &c->done,  &c->state,
                                   &c->eta,  &c->tenant,   &c->fields};
    bool is_used[CSV_FIELDS_MAX] = {false};
    r->spelling.c = c;
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        for (int k = 0; k < all[i]->n; k++)
            is_used[all[i]->index[k]] = true;
    for (int i = 0; i < CSV_FIELDS_MAX; i++)
        if (is_used[i])
            r->used[r->n_used++] = i;
    header_note(c);
}

void records_fini(struct records *r)
{
    buf_fini(&r->held);
    buf_fini(&r->marks);
    buf_fini(&r->runs);
}
