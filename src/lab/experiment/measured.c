/* A run of harbinger lab prodflow or replay, whose messages.tsv has a line for each message, as figures of the
 * simulator's kind: what judges and shows them is the same then. */
#include "base/array.h"
#include "base/num.h"
#include "lab/experiment/lab.h"
#include "lab/sim/measure.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum column {
    JOB_TYPE,
    PHASE,
    PLANNED_MS,
    SUBMIT_NS,
    FIRST_START_NS,
    END_NS,
    HANDLER_MS,
    DONE,
    N_COLUMNS
};

static const char *const column_names[N_COLUMNS] = {
    "job_type",       "phase",  "planned_ms", "submit_ns",
    "first_start_ns", "end_ns", "handler_ms", "done"};

enum { PHASES = 5, FIELDS_MAX = 32 };

struct row {
    unsigned phase, group;
    double planned_ms;
    int64_t submitted_at, started_at, ended_at;
    mono_t duration;
};

struct measured_table {
    const char *path;
    const struct simulate_keys *keys;
    unsigned n_windows;
    uint32_t workers;
    struct names types;         /* of work */
    unsigned places[N_COLUMNS]; /* which field is which column */
    struct row *rows;
    size_t n, room;
};

/* ---- lines ---- */

static unsigned split(char *line, char *fields[FIELDS_MAX])
{
    unsigned n = 0;
    line[strcspn(line, "\r\n")] = '\0';
    for (char *p = line; p != NULL && n < FIELDS_MAX;)
        fields[n++] = strsep(&p, "\t");
    return n;
}

static int take_header(struct measured_table *t, char *line, struct err *e)
{
    char *fields[FIELDS_MAX];
    unsigned n = split(line, fields);
    for (int c = 0; c < N_COLUMNS; c++) {
        unsigned i = 0;
        while (i < n && strcmp(fields[i], column_names[c]) != 0)
            i++;
        if (i == n)
            return err_set(e, ERR_INVALID, "%s: there is no column %s", t->path, column_names[c]);
        t->places[c] = i;
    }
    return 0;
}

static int take_values(struct measured_table *t, char *const *fields, struct row *r)
{
    struct text texts[N_COLUMNS];
    uint32_t type;
    double handler_ms;
    uint64_t phase, done;
    for (int c = 0; c < N_COLUMNS; c++)
        texts[c] = text_of(fields[t->places[c]]);
    if (num_parse_u64(texts[PHASE].p, texts[PHASE].n, &phase) < 0 || phase >= t->n_windows ||
        num_parse_u64(texts[DONE].p, texts[DONE].n, &done) < 0 || done != 1 ||
        num_parse_double(texts[PLANNED_MS].p, texts[PLANNED_MS].n, &r->planned_ms) < 0 ||
        num_parse_double(texts[HANDLER_MS].p, texts[HANDLER_MS].n, &handler_ms) < 0 ||
        num_parse_i64(texts[SUBMIT_NS].p, texts[SUBMIT_NS].n, &r->submitted_at) < 0 ||
        num_parse_i64(texts[FIRST_START_NS].p, texts[FIRST_START_NS].n, &r->started_at) < 0 ||
        num_parse_i64(texts[END_NS].p, texts[END_NS].n, &r->ended_at) < 0 ||
        names_add(&t->types, texts[JOB_TYPE], &type, NULL) < 0)
        return ERR_INVALID;
    uint32_t key = names_find(&t->keys->grouped, texts[JOB_TYPE]);
    r->group = key != UINT32_MAX ? t->keys->groups[key] : 0;
    r->phase = (unsigned)phase;
    r->duration = (mono_t)(handler_ms * (double)MONO_MS);
    return 0;
}

static int take_row(struct measured_table *t, char *line, struct err *e)
{
    char *fields[FIELDS_MAX];
    unsigned n = split(line, fields);
    if (array_reserve(&t->rows, &t->room, t->n + 1, sizeof *t->rows) < 0)
        return err_set(e, ERR_NOMEM, "%s: no memory", t->path);
    struct row *r = &t->rows[t->n];
    for (int c = 0; c < N_COLUMNS; c++)
        if (t->places[c] >= n)
            n = 0;
    /* The phases' rows lie together, since messages are numbered by arrival. */
    if (n == 0 || take_values(t, fields, r) < 0 || (t->n > 0 && r->phase < r[-1].phase))
        return err_set(e, ERR_INVALID, "%s:%zu: this row is not a finished message", t->path,
                       t->n + 2);
    t->n++;
    return 0;
}

static int read_table(struct measured_table *t, FILE *f, struct err *e)
{
    char line[4096]; /* the rest of a longer line is refused as a row of its own */
    int code = fgets(line, sizeof line, f) != NULL
                   ? take_header(t, line, e)
                   : err_set(e, ERR_INVALID, "%s: it is empty", t->path);
    while (code == 0 && fgets(line, sizeof line, f) != NULL)
        code = take_row(t, line, e);
    if (code == 0 && t->n == 0)
        code = err_set(e, ERR_INVALID, "%s: there are no messages", t->path);
    return code;
}

/* ---- figures ---- */

/* Short, medium and long are a third of the messages each, by what they were planned to cost. */
static int find_classes(const struct measured_table *t, double bounds[SIM_CLASSES - 1])
{
    double *ms = reallocarray(NULL, t->n, sizeof *ms);
    if (ms == NULL)
        return ERR_NOMEM;
    for (size_t i = 0; i < t->n; i++)
        ms[i] = t->rows[i].planned_ms;
    qsort(ms, t->n, sizeof *ms, num_compare_doubles);
    for (size_t c = 1; c < SIM_CLASSES; c++)
        bounds[c - 1] = ms[c * t->n / SIM_CLASSES];
    free(ms);
    return 0;
}

static void describe(const struct measured_table *t, const double bounds[SIM_CLASSES - 1],
                     struct sim_plan_info *info)
{
    assert(t->rows != NULL && t->n > 0);
    const struct row *last = &t->rows[t->n - 1];
    *info =
        (struct sim_plan_info){.n_evaluation = t->n,
                               .n_keys = t->types.n,
                               .span_us = (last->submitted_at - t->rows->submitted_at) / MONO_US};
    for (size_t i = 0; i < t->n; i++)
        info->work_us += (double)t->rows[i].duration / MONO_US;
    for (size_t c = 0; c < SIM_CLASSES - 1; c++)
        info->class_us[c] = (int64_t)(bounds[c] * 1000);
}

/* The run's length and the workers' part in it, as a simulated run has them. */
static void measure_use(const struct measured_table *t, double work_us, struct sim_result *out)
{
    for (size_t i = 0; i < t->n; i++) {
        mono_t ended_at = t->rows[i].ended_at - t->rows->submitted_at;
        out->ended_at = mono_max(ended_at, out->ended_at);
    }
    if (out->ended_at > 0)
        out->utilisation = work_us * (double)MONO_US / ((double)out->ended_at * t->workers);
}

static void measure_rows(const struct measured_table *t, const double bounds[SIM_CLASSES - 1],
                         struct measure *m)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct row *r = &t->rows[i];
        unsigned class = 0;
        while (class < SIM_CLASSES - 1 && r->planned_ms >= bounds[class])
            class ++;
        measure_add(m, &(struct measured_job){.row = i,
                                              .window = r->phase,
                                              .group = r->group,
                                              .class = class,
                                              .wait = r->started_at - r->submitted_at,
                                              .latency = r->ended_at - r->submitted_at,
                                              .duration = r->duration});
    }
}

static int figures_of(const struct measured_table *t, struct sim_result *out,
                      struct sim_plan_info *info, struct err *e)
{
    struct measure m = {0};
    double bounds[SIM_CLASSES - 1];
    *out = (struct sim_result){.compress = 1,
                               .n_windows = t->n_windows,
                               .windows = calloc(t->n_windows, sizeof out->windows[0])};
    if (out->windows == NULL || find_classes(t, bounds) < 0 ||
        !measure_init(&m, t->n, t->n_windows)) {
        sim_result_fini(out);
        return err_set(e, ERR_NOMEM, "%s: no memory", t->path);
    }
    describe(t, bounds, info);
    measure_use(t, info->work_us, out);
    measure_rows(t, bounds, &m);
    measure_finish(&m, out);
    measure_fini(&m);
    return 0;
}

int lab_read_run(const char *folder, const struct lab_experiment *x, struct sim_result *out,
                 struct sim_plan_info *info, struct err *e)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/messages.tsv", folder);
    struct measured_table t = {.path = path,
                               .keys = &x->keys,
                               .n_windows = x->by_window ? x->split.windows : PHASES,
                               .workers = x->options.workers};
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return err_set(e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    int code = read_table(&t, f, e);
    fclose(f);
    if (code == 0)
        code = figures_of(&t, out, info, e);
    free(t.rows);
    names_fini(&t.types);
    return code;
}
