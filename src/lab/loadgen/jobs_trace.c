#include "lab/loadgen/jobs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SERVICE "trace" /* one process sends them all */

/* ---- which jobs, and when ---- */

static size_t first_after_history(const struct trace_set *set, double history)
{
    size_t i = 0;
    double first = set->n > 0 ? (double)set->jobs[0].arrival_us : 0;
    double span = set->n > 0 ? (double)set->jobs[set->n - 1].arrival_us - first : 0;
    while (i < set->n && (double)set->jobs[i].arrival_us < first + history * span)
        i++;
    return i;
}

/* As many as fill the workers for so long, or as arrive in that time. */
int live_stretch_find(const struct trace_set *set, const struct live_trace_options *o,
                      struct live_stretch *out, struct err *e)
{
    double limit_us = o->seconds * 1e6 * o->speed, work_us = 0;
    size_t from = first_after_history(set, o->history), to = from;
    const struct trace_job *jobs = set->jobs;
    while (to < set->n &&
           (o->load > 0 ? work_us < limit_us * o->load * o->workers
                        : (double)(jobs[to].arrival_us - jobs[from].arrival_us) < limit_us))
        work_us += (double)jobs[to++].duration_us;
    double span_us = to > from ? (double)(jobs[to - 1].arrival_us - jobs[from].arrival_us) : 0;
    if (span_us == 0 || work_us == 0)
        return err_set(e, ERR_INVALID, "the jobs after the history %s",
                       span_us > 0 ? "take no time" : "are too few, or arrive all at once");
    *out = (struct live_stretch){set, from, to, o->speed, o->speed};
    if (o->load > 0)
        out->pace *= o->load * o->workers * span_us / work_us;
    return 0;
}

mono_t live_stretch_time(const struct live_stretch *s, const struct trace_job *job)
{
    int64_t us = job->arrival_us - s->set->jobs[s->from].arrival_us;
    return (mono_t)((double)us * (double)MONO_US / s->pace);
}

/* ---- as what a run sends ---- */

/* Texts of the trace do not end in a NUL. */
static bool copy_keys(const struct names *keys, struct live_jobs *out)
{
    out->texts = calloc(keys->n, TRACE_NAME_BYTES + 1);
    for (uint32_t i = 0; out->texts != NULL && i < keys->n; i++)
        memcpy(out->texts + (size_t)i * (TRACE_NAME_BYTES + 1), keys->texts[i].p, keys->texts[i].n);
    return out->texts != NULL;
}

static void take_job(const struct live_stretch *s, const struct trace_job *job,
                     const struct live_jobs *all, struct live_job *out)
{
    double ms = (double)job->duration_us / 1000 / s->speed;
    mono_t at = live_stretch_time(s, job);
    unsigned part = (unsigned)(mono_to_ms(at) / 1000 / all->seconds * all->n_parts);
    *out = (struct live_job){
        .arrival_us = at / MONO_US,
        .service = SERVICE,
        .type = all->texts + (size_t)job->key * (TRACE_NAME_BYTES + 1),
        .size = job->size == TRACE_NO_SIZE ? LIVE_NO_SIZE : job->size,
        .level = -1,
        .part = part < all->n_parts ? part : all->n_parts - 1, /* the last one arrives at the end */
        .sleep_ms = ms,
        .planned_ms = ms,
    };
}

int live_jobs_of_stretch(const struct live_stretch *s, unsigned parts, struct live_jobs *out,
                         struct err *e)
{
    *out = (struct live_jobs){
        .n = s->to - s->from,
        .seconds = mono_to_ms(live_stretch_time(s, &s->set->jobs[s->to - 1])) / 1000,
        .services = {SERVICE},
        .n_services = 1,
        .n_parts = parts,
        .v = calloc(s->to - s->from, sizeof out->v[0]),
        .parts = calloc(parts, sizeof out->parts[0]),
    };
    if (out->v == NULL || out->parts == NULL || !copy_keys(&s->set->keys, out)) {
        live_jobs_free(out);
        return err_set(e, ERR_NOMEM, "no memory for %zu jobs", s->to - s->from);
    }
    for (unsigned p = 0; p < parts; p++) {
        snprintf(out->parts[p].name, sizeof out->parts[p].name, "%u", p + 1);
        out->parts[p].share = 1.0 / parts;
    }
    for (size_t i = 0; i < out->n; i++)
        take_job(s, &s->set->jobs[s->from + i], out, &out->v[i]);
    return 0;
}
