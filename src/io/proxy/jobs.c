/* Lists the jobs that a queue's workers have, and tells those that run from those that wait inside a worker. */
#include "io/proxy/chan.h"
#include "io/proxy/passed.h"

/* The belief in a pool's size is too low while it grows, and a retest halves it. An autoscaler must not follow that. */
static bool fits_a_larger_pool(const struct concurrency *pool, const struct flight *job)
{
    return pool->slots > 1 && !pool->confirmed && job->ahead / 2 < pool->slots;
}

/* Without inference, the operator's window is the concurrency, so every job runs. */
static void place(const struct chan *ch, const struct tag *tag, struct proxy_job *job)
{
    const struct pacing *p = pacing_of(ch, tag);
    bool acks_early =
        p != NULL ? pacing_acks_early(p) : ch->session->acks_early && !tag->not_celery;
    if (tag->due_at > ch->session->context->now) {
        job->state = PROXY_JOB_SCHEDULED;
    } else if (acks_early) {
        job->state = PROXY_JOB_WAITS;
    } else if (p == NULL || tag->job == NULL) {
        job->state = PROXY_JOB_RUNS;
        job->since = mono_max(tag->at, tag->due_at);
        job->is_exact = tag->kind == TAG_OURS && !tag->behind && tag->due_at == 0;
    } else {
        const struct flight *flight = sharing_flight_in_pool(&p->sharing, tag->job);
        job->state =
            flight->running || fits_a_larger_pool(&sharing_pool(&p->sharing)->window.worker, flight)
                ? PROXY_JOB_RUNS
                : PROXY_JOB_MAY_RUN;
        job->since = mono_max(tag->at, flight->started_at);
        job->is_exact = flight->started_at != DURATION_UNKNOWN && !tag->behind &&
                        !window_hides_durations(&sharing_pool(&p->sharing)->window);
    }
}

/* A Celery task that has sent task-started is listed by runtimes.c instead. */
static bool is_listed(const struct chan *ch, const struct tag *tag, const struct proxy_queue *q)
{
    return tag->queue == q && !tag->timed_out &&
           (tag->kind == TAG_OURS || passed_lesson(tag).p != NULL) &&
           !runtimes_is_running(&ch->session->context->runtimes, tag->task);
}

void session_jobs(const struct session *s, const char *peer, const struct proxy_queue *q,
                  proxy_job_fn *each, void *ctx)
{
    for (unsigned i = 0; s->in_flight + s->n_watched > 0 && i < s->n_channels; i++) {
        struct chan *ch = s->channels[i];
        for (const struct tag *tag = ch != NULL ? tags_from(&ch->tags, 0) : NULL; tag != NULL;
             tag = tags_from(&ch->tags, tag->client + 1)) {
            if (!is_listed(ch, tag, q))
                continue;
            struct proxy_job job = {.worker = s->name[0] != '\0' ? s->name : peer,
                                    .id = tag->kind == TAG_OURS ? tag->id : 0,
                                    .lesson = passed_lesson(tag),
                                    .since = tag->at};
            place(ch, tag, &job);
            each(ctx, &job);
        }
    }
}
