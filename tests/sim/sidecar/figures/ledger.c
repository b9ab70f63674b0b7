/* What really happens, taken from the models and never from the daemon. It also chooses the moments at which the figures are read. */
#include "sim/sidecar/figures/figures.h"

#include <math.h>

#define SAMPLE_EVERY     (250 * MONO_MS)
#define ROUND_TRIP       (5 * MONO_MS)
#define FORWARDED_WITHIN (150 * MONO_MS) /* over the slowest links */
#define LAST_READ        (5 * MONO_S)    /* after the last job's end */

enum { GAIN_EVERY = 4 }; /* moments */

static double seconds(mono_t t)
{
    return mono_to_ms(t) / 1000;
}

/* ---- the jobs' careers ---- */

static mono_t entered_at(const struct world *w, unsigned job)
{
    return mono_max(w->tasks[job].due_at, w->site->book->careers[job].retried_at);
}

static void end_career(struct world *w, unsigned job, unsigned outcome)
{
    struct book *b = w->site->book;
    b->careers[job].outcome = outcome;
    b->careers[job].ended_at = w->now;
    w->calm_at = mono_max(w->calm_at, w->now);
    if (job >= b->first_job)
        actors_call_again(w);
    if (++b->n_ended == w->n_tasks)
        b->reads_at = w->now + LAST_READ;
}

/* A worker that finishes its last job may count as a slot or not. */
static void count_worker(const struct world *w, unsigned worker, struct truths *t)
{
    const struct member *m = &w->site->members[worker];
    bool stays = m->role != ROLE_NONE, is_there = stays || m->n_jobs > 0;
    bool is_busy = is_there && (w->site->book->other_job > 0 || ledger_is_running(w, worker));
    t->slots.least += stays;
    t->slots.most += is_there;
    t->busy.least += stays && is_busy;
    t->busy.most += is_busy;
}

/* The samples would miss the moment between two jobs, in which a worker may send its status. */
static void note_gap(struct world *w)
{
    struct book *b = w->site->book;
    if (b->other_job > 0 || b->n_samples == 0)
        return;
    double n_busy = 0, *least = &b->samples[(b->n_samples - 1) % RECENT_SAMPLES].busy.least;
    for (unsigned k = 0; k < MAX_WORKERS; k++)
        n_busy += ledger_is_running(w, k);
    *least = fmin(*least, n_busy);
}

/* They would also miss a short overlap of a leaving worker's last job with its successor's first. Call it as that last job ends. */
static void note_overlap(struct world *w, bool has_run_until_now)
{
    struct book *b = w->site->book;
    struct truths t = {.busy.most = has_run_until_now && b->other_job == 0};
    if (b->n_samples == 0)
        return;
    for (unsigned k = 0; k < MAX_WORKERS; k++)
        count_worker(w, k, &t);
    struct truths *latest = &b->samples[(b->n_samples - 1) % RECENT_SAMPLES];
    latest->slots.most = fmax(latest->slots.most, t.slots.most);
    latest->busy.most = fmax(latest->busy.most, t.busy.most);
}

void ledger_note_end(struct world *w, const struct worker *k, const struct task *t,
                     enum settlement how)
{
    unsigned job = (unsigned)(t - w->tasks);
    struct career *c = &w->site->book->careers[job];
    struct desk *desk = &w->site->book->desks[k - w->workers];
    desk->ended_at = w->now;
    note_gap(w);
    if (w->site->members[k - w->workers].role == ROLE_NONE)
        note_overlap(w, w->now == desk->begins_at + t->takes);
    if (c->outcome != CAREER_OPEN || c->n_attempts == MOST_ATTEMPTS)
        return;
    c->attempts[c->n_attempts++] = (struct attempt){entered_at(w, job), desk->begins_at, w->now};
    c->awaits_retry = how != SETTLES_ACK && w->site->book->retries;
    if (c->awaits_retry)
        c->retried_at = w->now + w->site->retries_after;
    else
        end_career(w, job, how == SETTLES_ACK ? CAREER_DONE : CAREER_FAILED);
}

void ledger_note_retry(struct world *w, const struct task *t)
{
    struct career *c = &w->site->book->careers[t - w->tasks];
    c->awaits_retry = false;
    c->retried_at = w->now;
}

static void note_expiries(struct world *w)
{
    for (unsigned i = 0; i < w->n_published; i++)
        if (w->site->book->careers[i].outcome == CAREER_OPEN && w->tasks[i].n_dropped > 0)
            end_career(w, i, CAREER_EXPIRED);
}

/* ---- the present ---- */

bool ledger_is_running(const struct world *w, unsigned worker)
{
    const struct member *m = &w->site->members[worker];
    mono_t begins_at = w->site->book->desks[worker].begins_at;
    return m->n_jobs > 0 && w->now >= begins_at &&
           w->now < begins_at + m->jobs[0]->entry.task->takes;
}

/* A job that is prefetched, a dead letter or a second copy may count as waiting or not. */
enum place { IS_QUEUED, IS_PREFETCHED, IS_DEAD_LETTER, IS_COPY, IS_ELSEWHERE };

static enum place place_in_rabbitmq(const struct world *w, unsigned job)
{
    const struct career *c = &w->site->book->careers[job];
    if (job >= w->n_published || c->outcome != CAREER_OPEN || entered_at(w, job) > w->now)
        return IS_ELSEWHERE;
    return c->awaits_retry || w->tasks[job].expired_at != 0 ? IS_DEAD_LETTER : IS_QUEUED;
}

static void find_places(const struct world *w, enum place places[STORY_JOBS])
{
    const struct book *b = w->site->book;
    for (unsigned i = 0; i < w->n_tasks; i++)
        places[i] = place_in_rabbitmq(w, i);
    for (unsigned k = 0; k < MAX_WORKERS; k++) {
        const struct member *m = &w->site->members[k];
        for (unsigned i = 0; i < m->n_jobs; i++)
            places[m->jobs[i]->entry.task - w->tasks] =
                i == 0 && w->now >= b->desks[k].begins_at ? IS_ELSEWHERE : IS_PREFETCHED;
    }
}

static void count_job(const struct world *w, unsigned job, enum place place, enum row row,
                      struct truths *t)
{
    t->waiting[row].most++;
    t->oldest[row].most = fmax(t->oldest[row].most, seconds(w->now - w->tasks[job].due_at));
    if (place != IS_QUEUED)
        return;
    t->waiting[row].least++;
    t->oldest[row].least = fmax(t->oldest[row].least, seconds(w->now - entered_at(w, job)));
}

/* A connection that is lost between a publish and its ack leaves the job twice, and the workers run both. The second copy may count as
 * waiting or not. */
static void count_copies(const struct world *w, const enum place places[STORY_JOBS],
                         struct truths *t)
{
    bool is_met[STORY_JOBS] = {0};
    for (const struct entry *e = w->work->ready; e < w->work->ready + w->work->n_ready; e++) {
        unsigned job = (unsigned)(e->task - w->tasks);
        if (is_met[job] || places[job] == IS_ELSEWHERE || places[job] == IS_PREFETCHED) {
            count_job(w, job, IS_COPY, ROW_ALL, t);
            count_job(w, job, IS_COPY, row_of(e->task), t);
        }
        is_met[job] = true;
    }
}

static struct truths take_sample(const struct world *w, const enum place places[STORY_JOBS])
{
    struct truths t = {0};
    for (unsigned i = 0; i < w->n_tasks; i++) {
        if (places[i] == IS_ELSEWHERE)
            continue;
        count_job(w, i, places[i], ROW_ALL, &t);
        count_job(w, i, places[i], row_of(&w->tasks[i]), &t);
    }
    count_copies(w, places, &t);
    for (unsigned k = 0; k < MAX_WORKERS; k++)
        count_worker(w, k, &t);
    return t;
}

static void widen(struct range *r, struct range by)
{
    *r = (struct range){fmin(r->least, by.least), fmax(r->most, by.most)};
}

static struct truths recent_truths(const struct book *b)
{
    struct truths all = b->samples[0];
    for (const struct truths *t = b->samples; t < b->samples + RECENT_SAMPLES; t++) {
        for (size_t row = 0; row < N_KIND_ROWS; row++) {
            widen(&all.waiting[row], t->waiting[row]);
            widen(&all.oldest[row], t->oldest[row]);
        }
        widen(&all.slots, t->slots);
        widen(&all.busy, t->busy);
    }
    return all;
}

/* ---- the moments ---- */

static bool is_within(mono_t at, mono_t from, mono_t span)
{
    return at >= from && at < from + span;
}

/* While an ack and the next delivery are on their ways, that job neither waits nor runs. */
static bool can_read(const struct world *w)
{
    const struct book *b = w->site->book;
    for (const struct desk *d = b->desks; d < b->desks + MAX_WORKERS; d++)
        if (is_within(w->now, d->ended_at, ROUND_TRIP))
            return false;
    for (const struct change *c = b->changes; c < b->changes + b->n_changes; c++)
        if (is_within(w->now, c->from, c->noticed_within) ||
            is_within(w->now, c->until, c->noticed_within))
            return false;
    return w->replicas->is_running && !w->replicas->is_stopping &&
           w->now >= b->started_at + LAST_READ && b->n_moments < MOST_MOMENTS;
}

/* A job is there until the daemon has acked it. */
static bool has_jobs_in_intake(const struct world *w)
{
    for (unsigned i = 0; i < w->rabbit.n_live; i++)
        if (w->rabbit.live[i]->session->channel != NULL && w->rabbit.live[i]->n_unacked > 0)
            return true;
    return w->rabbit.n_ready > 0;
}

static void read_figures(struct world *w, const enum place places[STORY_JOBS])
{
    struct book *b = w->site->book;
    struct queue *q = process_of(w, w->replicas)->queue;
    bool is_last = b->n_ended == w->n_tasks;
    struct moment *m = &b->moments[b->n_moments++];
    *m = (struct moment){.at = w->now,
                         .backlog = read_backlog(q, w->now),
                         .recently = recent_truths(b),
                         .has_unseen_jobs = has_jobs_in_intake(w),
                         .started_at = b->started_at,
                         .has_gain = is_last || b->n_moments % GAIN_EVERY == 0,
                         .compares_from = b->compares_from};
    for (unsigned i = 0; i < w->n_tasks; i++)
        m->waits[i] = places[i] != IS_ELSEWHERE;
    for (unsigned k = 0; k < MAX_WORKERS; k++)
        m->n_workers += w->site->members[k].role != ROLE_NONE;
    if (m->has_gain)
        m->gain = read_gain(w, q);
    b->reads_at = is_last ? MONO_NEVER : w->now + b->reads_every;
}

static void look(struct world *w, const struct action *e)
{
    struct book *b = w->site->book;
    enum place places[STORY_JOBS];
    world_at(w, w->now + SAMPLE_EVERY, *e);
    if (b->life != 0)
        note_expiries(w);
    if (is_plain(w) || w->plant == &figures_always_order)
        return;
    find_places(w, places);
    b->samples[b->n_samples++ % RECENT_SAMPLES] = take_sample(w, places);
    if (w->now >= b->reads_at && can_read(w))
        read_figures(w, places);
}

void ledger_plan(struct world *w)
{
    struct book *b = w->site->book;
    b->reads_every = world_ms(w, 7000, 13000);
    b->reads_at = b->from + b->reads_every;
    world_at(w, START, (struct action){.run = look});
}

/* ---- what then happened ---- */

/* The job's first attempt that ends after that time. For an expired job, it has no duration. */
static struct attempt next_attempt(const struct career *c, mono_t at)
{
    for (const struct attempt *a = c->attempts; a < c->attempts + c->n_attempts; a++)
        if (a->ended_at > at)
            return *a;
    return (struct attempt){.began_at = c->ended_at, .ended_at = c->ended_at};
}

/* The workers' time that the jobs which came after `from` took from those that began by `until`. */
static mono_t work_of_later_jobs(const struct world *w, mono_t from, mono_t until)
{
    const struct book *b = w->site->book;
    mono_t work = 0;
    for (unsigned i = 0; i < w->n_tasks; i++) {
        const struct career *c = &b->careers[i];
        for (const struct attempt *a = c->attempts; a < c->attempts + c->n_attempts; a++)
            if (a->entered_at > from && a->began_at < until)
                work += mono_min(w->tasks[i].takes + b->other_job, until - a->began_at);
    }
    return work;
}

static bool has_change_between(const struct book *b, mono_t from, mono_t until)
{
    for (const struct change *c = b->changes; c < b->changes + b->n_changes; c++)
        if (!c->is_burst && c->from > from && c->from < until)
            return true;
    return false;
}

static bool has_change_that_ends_between(const struct book *b, mono_t from, mono_t until)
{
    for (const struct change *c = b->changes; c < b->changes + b->n_changes; c++)
        if (!c->is_burst && c->until > from && c->until < until)
            return true;
    return false;
}

/* Of the row's jobs that waited at that moment and had come by that time. */
static struct attempt last_attempt(const struct world *w, const struct moment *m, enum row row,
                                   mono_t came_by)
{
    struct attempt last = {.began_at = m->at, .ended_at = m->at};
    for (unsigned i = 0; i < w->n_tasks; i++) {
        struct attempt a = next_attempt(&w->site->book->careers[i], m->at);
        if (m->waits[i] && w->tasks[i].due_at <= came_by && is_in_row(&w->tasks[i], row) &&
            a.ended_at > last.ended_at)
            last = a;
    }
    return last;
}

static double seconds_without_later_jobs(const struct world *w, const struct moment *m,
                                         struct attempt last)
{
    mono_t lost = work_of_later_jobs(w, m->at, last.began_at) /
                  (m->n_workers > 0 ? m->n_workers : w->n_workers);
    return seconds(mono_max(last.ended_at - m->at - lost, 0));
}

/* A job that is on its way to the daemon may count or not. Later jobs can make a waiting one expire, which would otherwise have run. The
 * truth then lies between the two times. The end of a change brings workers back, of which no forecast can know. Without them the jobs
 * would have taken longer. */
bool ledger_done_in(const struct world *w, const struct moment *m, enum row row, struct range *out)
{
    const struct book *b = w->site->book;
    struct attempt last = last_attempt(w, m, row, m->at);
    double all_s = seconds_without_later_jobs(w, m, last);
    out->least = fmin(
        all_s, seconds_without_later_jobs(w, m, last_attempt(w, m, row, m->at - FORWARDED_WITHIN)));
    out->most = b->life != 0 ? seconds(last.ended_at - m->at) : all_s;
    if (has_change_that_ends_between(b, m->at, last.ended_at))
        out->most = HUGE_VAL;
    return !has_change_between(b, m->at, last.ended_at);
}
