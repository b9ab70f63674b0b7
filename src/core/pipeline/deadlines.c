#include "core/pipeline/deadlines.h"

#include <math.h>
#include <string.h>

#define HEARD_WITHIN (1500 * MONO_MS)

/* An announcement lasts for so many of its lives, so that the next burst of such jobs is no news. */
enum { ANNOUNCED_LIVES = 64 };

/* New jobs are taken to slow a backlog down by at most this factor, so one of a minute is not exposed under a TTL of an hour. */
enum { MOST_SLOWDOWN = 12 };

/* The jobs that are saved may delay a backlog by one part in so many, besides a part of one job. */
enum { SAVED_PARTS = 100 };

/* The same for the jobs that a crash repeats. The least time is many round trips, so forwarding stays far ahead of the workers. */
enum { REPEATED_PARTS = 100 };
#define LEAST_REPEATED (500 * MONO_MS)

/* ---- stretches ---- */

static struct deadlines_stretch empty_stretch(uint64_t newest, mono_t now)
{
    return (struct deadlines_stretch){.began_at = now, .newest = newest, .least_rank = UINT8_MAX};
}

/* A deadline that has passed no longer makes a stretch tight. */
static void widen(struct deadlines_span *s, struct deadlines_span more, mono_t now)
{
    if (now >= more.gone_at)
        return;
    s->tight_at = now < s->gone_at ? mono_min(s->tight_at, more.tight_at) : more.tight_at;
    s->gone_at = mono_max(s->gone_at, more.gone_at);
}

static void join(struct deadlines_stretch *s, const struct deadlines_stretch *later, mono_t now)
{
    if (s->probe == 0) {
        s->probe = later->probe;
        s->probe_rank = later->probe_rank;
    }
    s->newest = later->newest;
    s->least_rank = (uint8_t)minimum(s->least_rank, later->least_rank);
    s->n_jobs = clamped((uint64_t)s->n_jobs + later->n_jobs);
    s->n_unknown = clamped((uint64_t)s->n_unknown + later->n_unknown);
    s->work_ms += later->work_ms;
    s->longest_ms = fmax(s->longest_ms, later->longest_ms);
    s->peers_ms = fmax(s->peers_ms, later->peers_ms);
    widen(&s->any, later->any, now);
    widen(&s->behind, later->behind, now);
}

static struct deadlines_stretch sum_of(const struct deadlines *d, mono_t now)
{
    struct deadlines_stretch all = empty_stretch(0, now);
    for (unsigned i = 0; i < d->n; i++)
        join(&all, &d->stretches[i], now);
    return all;
}

static void remove_at(struct deadlines *d, unsigned i)
{
    memmove(&d->stretches[i], &d->stretches[i + 1], (--d->n - i) * sizeof d->stretches[0]);
}

static uint64_t jobs_in_pair(const struct deadlines *d, unsigned first)
{
    return (uint64_t)d->stretches[first].n_jobs + d->stretches[first + 1].n_jobs;
}

/* Joining the two smallest neighbours keeps the stretches about equally long. */
static void push(struct deadlines *d, struct deadlines_stretch s, mono_t now)
{
    if (d->n == DEADLINES_STRETCHES) {
        unsigned least = 0;
        for (unsigned i = 1; i + 1 < d->n; i++)
            least = jobs_in_pair(d, i) < jobs_in_pair(d, least) ? i : least;
        join(&d->stretches[least], &d->stretches[least + 1], now);
        remove_at(d, least + 1);
    }
    d->stretches[d->n++] = s;
}

static void retire_oldest(struct deadlines *d, mono_t now)
{
    mono_t takes = (mono_t)(d->stretches[0].longest_ms * (double)MONO_MS);
    d->busy_until = mono_max(d->busy_until, mono_add(now, takes));
    remove_at(d, 0);
}

void deadlines_init(struct deadlines *d)
{
    *d = (struct deadlines){
        .facts.queue_ttl = MONO_NEVER, .stretches = {empty_stretch(0, 0)}, .n = 1};
}

/* ---- other replicas ---- */

/* What is noted in a stretch outlasts the replica that has forwarded the jobs. */
static void note_peers(struct deadlines *d, mono_t now)
{
    const struct deadlines_facts *f = &d->facts;
    struct deadlines_stretch *s = &d->stretches[d->n - 1];
    if (f->n_peers == 0)
        return;
    mono_t told = f->peers.shortest_ms > 0 ? f->peers.shortest_ms * MONO_MS : MONO_NEVER;
    mono_t life = mono_min(told, f->queue_ttl);
    if (s->began_at == 0 && f->peers.age_ms != UINT32_MAX && f->peers.age_ms > 0)
        s->began_at = mono_max(now - f->peers.age_ms * MONO_MS, 1);
    s->peers_ms = fmax(s->peers_ms, f->peers.work_ms);
    if (life == MONO_NEVER)
        return;
    struct deadlines_span theirs = {s->began_at == 0 ? 0 : s->began_at + life / DEADLINES_PARTS,
                                    MONO_NEVER};
    widen(&s->any, theirs, now);
    widen(&s->behind, theirs, now);
}

void deadlines_follow(struct deadlines *d, const struct deadlines_facts *facts, mono_t now)
{
    d->facts = *facts;
    d->announced = now < d->announced_until ? d->announced : 0;
    note_peers(d, now);
}

/* All replicas know the queue's TTL. A job has lost a moment of that on its way here. */
static bool has_own_deadline(const struct deadlines *d, struct deadlines_job job)
{
    mono_t ttl = d->facts.queue_ttl;
    return job.lives_for < (ttl == MONO_NEVER ? ttl : ttl - ttl / DEADLINES_PARTS);
}

static bool is_news(const struct deadlines *d, struct deadlines_job job)
{
    return has_own_deadline(d, job) && (d->announced == 0 || job.lives_for < d->announced);
}

static bool is_unheard(const struct deadlines *d, struct deadlines_job job, mono_t now)
{
    return d->facts.n_peers > 0 && has_own_deadline(d, job) &&
           (is_news(d, job) || now < d->announced_at + HEARD_WITHIN);
}

/* A little less is announced, so that expirations which differ slightly, as Celery's do, are no news. */
static void announce_life(struct deadlines *d, struct deadlines_job job, mono_t now)
{
    if (is_news(d, job)) {
        d->announced = mono_max(job.lives_for - job.lives_for / DEADLINES_PARTS, MONO_MS);
        d->announced = mono_min(d->announced, UINT32_MAX * MONO_MS);
        d->announced_at = now;
        d->announced_until = now + HEARD_WITHIN;
    }
    if (has_own_deadline(d, job) && job.lives_for / 2 <= d->announced)
        d->announced_until = mono_add(now + HEARD_WITHIN, ANNOUNCED_LIVES * d->announced);
}

struct deadlines_news deadlines_announce(const struct deadlines *d, mono_t now)
{
    mono_t since = d->stretches[0].began_at;
    return (struct deadlines_news){
        .shortest_ms = (uint32_t)(d->announced / MONO_MS),
        .work_ms = (uint32_t)fmin(sum_of(d, now).work_ms, UINT32_MAX),
        .age_ms = since == 0 ? UINT32_MAX : clamped((uint64_t)((now - since) / MONO_MS) + 1)};
}

/* ---- tightness ---- */

/* Until some worker is free. */
static double turn_ms(const struct deadlines *d, const struct deadlines_stretch *all, mono_t now)
{
    if ((uint64_t)all->n_unknown * (d->facts.n_peers + 1) >= d->facts.slots)
        return HUGE_VAL;
    return fmax(all->longest_ms, mono_to_ms(d->busy_until - now));
}

/* Replicas get jobs in turn, so the others have about as much as this one, even before they have said so. */
static double work_of_all_ms(const struct deadlines *d, const struct deadlines_stretch *all)
{
    return all->work_ms + fmax(all->peers_ms, all->work_ms * d->facts.n_peers);
}

static double drain_ms(const struct deadlines *d, const struct deadlines_stretch *all, mono_t now)
{
    double slots = d->facts.slots - (double)all->n_unknown * (d->facts.n_peers + 1);
    return turn_ms(d, all, now) + work_of_all_ms(d, all) / fmax(slots, 1);
}

static bool may_expire(const struct deadlines *d, const struct deadlines_stretch *all, mono_t now)
{
    return now < all->behind.gone_at &&
           drain_ms(d, all, now) > mono_to_ms(all->behind.tight_at - now);
}

static bool may_outlast_patience(const struct deadlines *d, const struct deadlines_stretch *all,
                                 mono_t now)
{
    mono_t since = d->stretches[0].began_at, tight_at = since + d->facts.patience / DEADLINES_PARTS;
    return d->facts.patience > 0 &&
           (since == 0 || drain_ms(d, all, now) > mono_to_ms(tight_at - now));
}

static bool is_tight(const struct deadlines *d, const struct deadlines_stretch *all, mono_t now)
{
    return may_expire(d, all, now) || may_outlast_patience(d, all, now);
}

bool deadlines_are_unseen(const struct deadlines *d)
{
    return d->facts.has_inherited && !d->knows_all;
}

bool deadlines_are_pending(const struct deadlines *d, mono_t now)
{
    return deadlines_are_unseen(d) || now < sum_of(d, now).any.gone_at;
}

bool deadlines_may_drop_jobs(const struct deadlines *d, mono_t now)
{
    return d->has_met_deadline || deadlines_are_pending(d, now);
}

bool deadlines_are_told(const struct deadlines *d, mono_t now)
{
    return d->announced > 0 || d->facts.queue_ttl != MONO_NEVER ||
           now >= sum_of(d, now).behind.gone_at;
}

bool deadlines_are_tight(const struct deadlines *d, mono_t now)
{
    struct deadlines_stretch all = sum_of(d, now);
    return is_tight(d, &all, now);
}

bool deadlines_are_surely_tight(const struct deadlines *d, double most_work_ms, mono_t now)
{
    struct deadlines_stretch all = sum_of(d, now);
    double waiting_part = fmin(most_work_ms / work_of_all_ms(d, &all), 1);
    all.work_ms *= waiting_part;
    all.peers_ms *= waiting_part;
    all.n_unknown = 0;
    return (all.behind.tight_at != 0 && may_expire(d, &all, now)) ||
           (d->stretches[0].began_at != 0 && may_outlast_patience(d, &all, now));
}

bool deadlines_are_exposed(const struct deadlines *d, uint64_t n_waiting, double longest_ms,
                           mono_t now)
{
    struct deadlines_stretch all = sum_of(d, now);
    double slots = fmax(d->facts.slots, 1), work_ms = work_of_all_ms(d, &all);
    double added_ms = fmin((double)n_waiting * longest_ms, MOST_SLOWDOWN * work_ms);
    double wait_ms = all.longest_ms + (work_ms + added_ms) / slots;
    return n_waiting > 0 && work_ms > 0 && now < all.any.gone_at &&
           wait_ms > mono_to_ms(all.any.tight_at - now);
}

static struct deadlines_stretch stretch_of(uint64_t number, struct deadlines_job job, mono_t now)
{
    struct deadlines_stretch s = empty_stretch(number, now);
    s.least_rank = s.probe_rank = job.rank;
    s.n_jobs = 1;
    s.n_unknown = job.expected_ms < 0;
    s.work_ms = s.longest_ms = fmax(job.expected_ms, 0);
    return s;
}

static bool is_tight_at_once(const struct deadlines *d, const struct deadlines_stretch *before,
                             struct deadlines_job job, mono_t now)
{
    return drain_ms(d, before, now) > mono_to_ms(job.lives_for / DEADLINES_PARTS);
}

static bool may_save(const struct deadlines *d, const struct deadlines_stretch *before,
                     struct deadlines_job job)
{
    double work_ms = (d->saved_ms + fmax(job.expected_ms, 0)) * (d->facts.n_peers + 1);
    return work_ms <= before->longest_ms * d->facts.slots / DEADLINES_PARTS +
                          work_of_all_ms(d, before) / SAVED_PARTS;
}

enum deadlines_place deadlines_choose(const struct deadlines *d, struct deadlines_job job,
                                      mono_t now)
{
    struct deadlines_stretch before = sum_of(d, now), after = before, own = stretch_of(0, job, now);
    join(&after, &own, now);
    if (deadlines_are_unseen(d) || is_tight(d, &after, now))
        return DEADLINES_LAST;
    if (job.lives_for == MONO_NEVER)
        return DEADLINES_ANY;
    bool is_tight_job = is_tight_at_once(d, &before, job, now);
    if (is_tight_job && !may_save(d, &before, job))
        return DEADLINES_LAST;
    /* Other replicas would let jobs overtake it, so the smaller margin at the head is the lesser risk. */
    if (is_unheard(d, job, now) && turn_ms(d, &before, now) < mono_to_ms(job.lives_for / 2))
        return DEADLINES_FIRST;
    if (turn_ms(d, &before, now) > mono_to_ms(job.lives_for / DEADLINES_PARTS))
        return DEADLINES_LAST;
    return is_tight_job ? DEADLINES_FIRST : DEADLINES_ANY;
}

bool deadlines_await_confirms(const struct deadlines *d, mono_t lives_for, double unconfirmed_ms)
{
    mono_t may_repeat = mono_max(lives_for / REPEATED_PARTS, LEAST_REPEATED);
    return lives_for != MONO_NEVER && d->facts.n_peers == 0 &&
           unconfirmed_ms > mono_to_ms(may_repeat) * fmax(d->facts.slots, 1);
}

/* ---- events ---- */

void deadlines_published(struct deadlines *d, uint64_t number, struct deadlines_job job,
                         enum deadlines_place place, bool was_hurried, mono_t now)
{
    struct deadlines_stretch s = stretch_of(number, job, now);
    d->has_met_deadline = d->has_met_deadline || job.lives_for != MONO_NEVER;
    s.probe = place == DEADLINES_LAST ? number : 0;
    if (job.lives_for != MONO_NEVER)
        s.any = (struct deadlines_span){mono_add(now, job.lives_for / DEADLINES_PARTS),
                                        mono_add(now, job.lives_for)};
    if (place != DEADLINES_LAST && job.lives_for != MONO_NEVER) {
        struct deadlines_stretch before = sum_of(d, now);
        d->saved_ms += is_tight_at_once(d, &before, job, now) ? s.work_ms : 0;
    }
    if (place != DEADLINES_FIRST)
        s.behind = s.any;
    if (place != DEADLINES_FIRST || (was_hurried && is_unheard(d, job, now)))
        announce_life(d, job, now);
    push(d, s, now);
    note_peers(d, now);
}

/* A job of a higher rank overtakes those of a lower one, so its report says nothing about them. */
void deadlines_reported(struct deadlines *d, uint64_t number, mono_t now)
{
    unsigned n_before = 0;
    while (n_before < d->n && d->stretches[n_before].probe != number)
        n_before++;
    if (number == 0 || n_before == d->n)
        return;
    d->knows_all = true;
    uint8_t rank = d->stretches[n_before].probe_rank;
    for (; n_before > 0 && d->stretches[0].least_rank >= rank; n_before--)
        retire_oldest(d, now);
}

void deadlines_drained(struct deadlines *d, uint64_t n_left, mono_t now)
{
    uint64_t newest = d->stretches[d->n - 1].newest;
    while (d->n > 0 && d->stretches[0].newest <= without(newest, n_left))
        retire_oldest(d, now);
    if (d->n == 0)
        push(d, empty_stretch(newest, now), now);
    d->saved_ms = 0;
    d->knows_all = true;
    note_peers(d, now);
}

void deadlines_lose_sight(struct deadlines *d)
{
    d->knows_all = false;
}
