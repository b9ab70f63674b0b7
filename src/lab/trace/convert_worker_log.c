/*
 * A worker's log, in which one line marks the beginning of each attempt and one its outcome. The lines may come in any
 * order, and from a pipe. So each becomes an event, the events are sorted by their times (log_sort.h), and only then are
 * they paired (log_pairs.h).
 *
 * A line can occur twice, from pages that overlap or from two log handlers. It counts once if it has a job's id or a
 * time in microseconds. The lines of Symfony and of Laravel from 9 need the latter. If one source has both Sidekiq's
 * and Active Job's lines, only Sidekiq's count, because both describe the same jobs.
 */
#include "lab/trace/log_pairs.h"
#include "lab/trace/log_parts.h"
#include "lab/trace/unwrap.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

enum {
    JITTER_US = 2000000, /* by which the lines of one log may be out of order */
    PROGRESS_EVENTS = 65536,
    LABEL_BYTES = 20,
};

struct log_reader {
    struct conversion *c;
    struct log_sort events;
    struct names sidekiqs; /* the sources in which Sidekiq has written */
    unsigned loggers;      /* as job_lines_loggers, of the log so far */
    struct log_steps steps;
    struct log_clock clock;
    int64_t placed_us; /* of the event that was placed last */
    uint32_t part;
    struct log_parts parts;
    uint64_t n_events;
};

/* ---- lines into events ---- */

static uint64_t hash_within(uint64_t owner, struct text t)
{
    return hash_bytes(&(struct hash_seed){owner, 0}, t.p, t.n);
}

static struct text label_of(uint64_t source, char out[LABEL_BYTES])
{
    snprintf(out, LABEL_BYTES, "%" PRIx64, source);
    return text_of(out);
}

/* Two log handlers, or pages that overlap, repeat a line. Without a job's id, only microseconds prove that. */
static uint64_t digest_of(const struct job_line *l)
{
    switch (l->logger) {
    case LOGGER_CELERY: return l->event; /* the handlers may have different formats */
    case LOGGER_SIDEKIQ:
    case LOGGER_ACTIVE_JOB: return hash_within(0, l->text);
    case LOGGER_SYMFONY:
    case LOGGER_LARAVEL_8:
    case LOGGER_LARAVEL: break;
    }
    return l->parts.id.n > 0 || l->time.us % 1000 != 0 ? hash_within(0, l->text) : 0;
}

static struct log_event event_of(const struct job_line *l)
{
    struct log_event v = {
        .at_us = l->time.us,
        .span_us = l->parts.us > 0 ? llround(l->parts.us) : 0,
        .digest = digest_of(l),
        .logger = (uint8_t)l->logger,
        .event = (uint8_t)l->event,
        .time_kind = (uint8_t)l->time.kind,
        .has_id = l->parts.id.n > 0,
        .has_source = l->source != 0,
    };
    v.goes_first = l->event != JOB_LINE_BEGAN && log_event_is_anonymous(&v);
    if (l->logger != LOGGER_CELERY) {
        v.series = hash_within(hash_within(l->source + l->logger, l->parts.id), l->parts.name);
        v.worker = l->source;
        return v;
    }
    v.series = hash_within(0, l->parts.id);
    /* With a pool of threads or greenlets, all tasks run in MainProcess. */
    if (l->process.n > 0 && !text_is(l->process, "MainProcess"))
        v.worker = hash_within(l->source, l->process);
    return v;
}

/* Sidekiq logs the jobs of Active Job too, but another container may run them without it. */
static bool repeats_sidekiq(const struct log_reader *r, enum job_logger logger, uint64_t source)
{
    char label[LABEL_BYTES];
    return logger == LOGGER_ACTIVE_JOB && (r->loggers & 1U << LOGGER_SIDEKIQ) != 0 &&
           (source == 0 || names_find(&r->sidekiqs, label_of(source, label)) != UINT32_MAX);
}

static int add_event(struct log_reader *r, const struct job_line *l)
{
    struct conversion *c = r->c;
    struct log_event v = event_of(l);
    struct trace_job job = {0};
    c->csv.fields[0] = l->parts.name;
    c->csv.n = 1;
    int code = l->event == JOB_LINE_BEGAN ? 1 : conversion_names(c, &job);
    if (code != 1)
        return code;
    v.key = job.key;
    v.line = (uint32_t)c->line;
    log_steps_add(&r->steps, l->time);
    return log_sort_add(&r->events, &v, c->e);
}

static int take_line(void *ctx, const struct job_line *l)
{
    struct log_reader *r = ctx;
    struct conversion *c = r->c;
    char label[LABEL_BYTES];
    uint32_t index;
    r->loggers |= 1U << l->logger;
    if (l->logger == LOGGER_SIDEKIQ &&
        names_add(&r->sidekiqs, label_of(l->source, label), &index, NULL) < 0)
        return conversion_no_memory(c);
    if (l->time.kind == LOG_TIME_NONE)
        return repeats_sidekiq(r, l->logger, l->source)
                   ? 0
                   : conversion_skip(c, ROW_NO_TIME, NO_COLUMN);
    if (++r->n_events % PROGRESS_EVENTS == 0 && c->rows->progress != NULL)
        c->rows->progress(c->rows->ctx, r->n_events);
    return l->parts.us > (double)TRACE_MAX_US ? conversion_skip(c, ROW_RANGE, NO_COLUMN)
                                              : add_event(r, l);
}

/* JSON that is cut off may hold many lines, of which only the first is found. */
static bool is_broken_json(const struct conversion *c, struct text line)
{
    struct pattern_parts parts;
    if (!c->lines.cut || !pattern_match("({|[|[[|[{)\"", line, &parts))
        return text_is(line, UNWRAP_BAD_ROW);
    json_t *all = json_loadb(line.p, line.n, JSON_ALLOW_NUL, NULL);
    bool is_broken = all == NULL;
    json_decref(all);
    return is_broken;
}

static int read_events(struct log_reader *r)
{
    struct conversion *c = r->c;
    struct text line;
    int code = 0;
    while (code == 0 && (code = lines_next(&c->lines, &line, c->e)) == 1) {
        c->line = c->lines.number;
        code = job_lines_read(line, take_line, r);
        if (code == 0 && is_broken_json(c, line))
            code = conversion_skip(c, ROW_JSON, NO_COLUMN);
    }
    if (code < 0 || r->n_events > 0)
        return code;
    return err_set(c->e, ERR_INVALID,
                   r->loggers == 0
                       ? "%s: no line marks a job's start or end; log at the level INFO "
                         "(Celery: --loglevel=INFO, Symfony: -vv)"
                       : "%s: the lines about jobs have no time; add one to the log's format, "
                         "or export the log with times, as by docker logs --timestamps",
                   input_name(c->lines.in));
}

/* ---- events into jobs ---- */

/* Completes an event once the file's order is known. Where logs or pages were joined, the time steps against that order. */
static void place(void *ctx, struct log_event *v)
{
    struct log_reader *r = ctx;
    v->at_us = log_time_place(&r->clock, (struct log_time){v->time_kind, v->at_us});
    int64_t step_us = r->placed_us != 0 ? v->at_us - r->placed_us : 0;
    switch (r->clock.order) {
    case LOG_OLDEST_FIRST: r->part += step_us <= -JITTER_US; break;
    case LOG_NEWEST_FIRST: r->part += step_us >= JITTER_US; break;
    case LOG_UNORDERED: break;
    }
    v->part = r->part;
    r->placed_us = v->at_us;
}

static int sort_events(struct log_reader *r)
{
    struct log_event v;
    int code = log_sort_finish(&r->events, place, r, r->c->e);
    if (code < 0 || r->part == 0)
        return code;
    while ((code = log_sort_next(&r->events, &v, r->c->e)) == 1)
        log_parts_add(&r->parts, &v);
    return code < 0 ? code : log_sort_rewind(&r->events, r->c->e);
}

static bool is_copy(const struct log_event *a, const struct log_event *b)
{
    return a->digest != 0 && a->digest == b->digest && a->at_us == b->at_us &&
           a->series == b->series;
}

static int pair_events(struct log_reader *r, struct log_pairs *pairs)
{
    struct conversion *c = r->c;
    struct log_event v, previous = {0};
    int code = sort_events(r);
    for (; code == 0 && (code = log_sort_next(&r->events, &v, c->e)) == 1; previous = v) {
        bool repeats = is_copy(&v, &previous) || repeats_sidekiq(r, v.logger, v.worker);
        c->n_repeated += repeats;
        c->line = v.line;
        v.part = log_parts_are_workers(&r->parts, &v) ? v.part : 0;
        if (v.at_us <= v.span_us || v.at_us > TRACE_MAX_US)
            code = conversion_skip(c, ROW_RANGE, NO_COLUMN);
        else
            code = repeats ? 0 : log_pairs_add(pairs, &v);
    }
    return code == 0 ? log_pairs_finish(pairs) : code;
}

static int make_jobs(struct log_reader *r)
{
    struct conversion *c = r->c;
    struct names names =
        c->set->keys; /* the set gets back only those that turn out to have a job */
    names_init(&c->set->keys);
    r->clock.order = log_steps_order(&r->steps);
    struct log_pairs pairs = {.c = c,
                              .names = &names,
                              .order = r->clock.order,
                              .leftovers = {.run_length = LOG_SORT_RUN}};
    int code = pair_events(r, &pairs);
    if (code == 0 && r->clock.order == LOG_UNORDERED && r->clock.latest.kind == LOG_TIME_NO_DATE)
        conversion_note(c, "the lines have no dates and are not in order, so all were placed "
                           "within 12 hours of the first");
    log_pairs_fini(&pairs);
    names_fini(&names);
    return code;
}

bool convert_names_columns(const struct convert_options *o)
{
    return (o->key != NULL && !value_is_one_of(text_of(o->key), "class,task,job")) ||
           o->producer != NULL || o->tenant != NULL || o->size != NULL || o->fields != NULL ||
           o->arrival != NULL || o->start != NULL || o->end != NULL || o->duration != NULL;
}

int convert_worker_log(struct conversion *c, struct text sample)
{
    c->rows->is_worker_log = true;
    static const struct text task = {"task", 4};
    struct log_reader r = {.c = c,
                           .events = {.run_length = LOG_SORT_RUN},
                           .loggers = job_lines_loggers(sample, LOG_TIME_NO_DATE)};
    if (convert_names_columns(c->options))
        return err_set(c->e, ERR_INVALID,
                       "%s: this is a worker's log, which has no columns to name; "
                       "for a table, add --format csv, json or logfmt",
                       input_name(c->lines.in));
    c->names = &task;
    c->key.n = 1;
    c->lines.allow_nul = true;
    int code = read_events(&r);
    if (code == 0)
        code = make_jobs(&r);
    log_sort_fini(&r.events);
    names_fini(&r.sidekiqs);
    return code;
}
