#include "core/window/sharing.h"

#include "base/num.h"
#include "core/window/sizes.h"

#include <assert.h>
#include <math.h>

/* A round has this many acks for each running job, and at least LEAST_ROUND. */
enum { ROUND_FACTOR = 4, LEAST_ROUND = 12 };

/* A backlog inside the worker is deep at this multiple of the highest position. */
enum { DEEP_BACKLOG = 3 };

/* Each wrong verdict of shared handlers multiplies the rounds that the next one needs. */
enum { ROUNDS_GROWTH = 4, MOST_ROUNDS = 256 };

/* A common window limits a member only after this many of its acks have been compared with the others'. */
enum { COMPARED_ACKS = 4 };

/* A common window begins at what the positions prove. If the jobs are of equal length, that may idle most handlers for the
 * time of TEST_JOBS jobs. So it waits until this time is short, or one part in TEST_SHARE of the worker's time, unless
 * the worker cannot have more than FEW_HANDLERS times the proved handlers. */
enum { TEST_JOBS = 6, TEST_SHARE = 30, FEW_HANDLERS = 4 };
#define SHORT_TEST (1500 * MONO_MS)

/* The mean length of a consumer's jobs remembers so many of them. */
enum { LENGTH_MEMORY = 8 };

/* A handler idles for a round trip after each job unless another one waits. Only jobs of so many round trips can afford that. */
enum { BUSY_TRIPS = 10 };

/* A queue waits for a rival without room for at most the time of so many of its own jobs. */
enum { MOST_HELD_JOBS = 3 };

/* A queue cedes the time of so many of its jobs on each slot before it claims turns, so that bursts of short jobs go first. */
enum { GRACE_JOBS = 4 };

/* It claims them with up to this multiple of the ceded time as its backlog, because a queue that needs nearly all of the worker
 * takes long to catch up. */
#define CLAIM_MARGIN 1.5

/* It gets at most so many turns for one job of a rival, because the charge for that job outlasts the claim. */
enum { MOST_TURNS = 10 };

/* Celery can reorder two early acks by chance. */
enum { KEPT_BACK_PASSES = 2 };

static struct sharing *member_at(struct list *node)
{
    return LIST_ENTRY(node, struct sharing, sibling);
}

static uint32_t n_unacked(const struct sharing *s)
{
    return s->window.worker.n_unacked;
}

/* ---- the tree ---- */

void sharing_init(struct sharing *s, uint32_t start, mono_t round_trip)
{
    *s = (struct sharing){.rounds_needed = 1, .fastest = MONO_NEVER};
    window_init(&s->window, start, round_trip);
    list_init(&s->sibling);
    list_init(&s->members);
}

/* Idle time pays off the lead that a member's last job has left. */
static void count_time(struct sharing *group, mono_t now)
{
    if (n_unacked(group) > 0 && now > group->worked_at)
        group->worked += now - group->worked_at;
    else if (group->worked_at != 0 && now > group->worked_at)
        group->used += now - group->worked_at;
    group->worked_at = mono_max(group->worked_at, now);
}

/* The consumer's own window has the job already. */
static void deliver_to_groups(struct sharing *s, struct sharing_job *job, mono_t now)
{
    for (unsigned level = 1; s->parent != NULL; s = s->parent, level++) {
        assert(level < SHARING_LEVELS);
        struct flight *flight = &job->flights[level];
        flight->kind = job->flights[0].kind;
        flight->estimate = job->flights[0].estimate;
        count_time(s->parent, now);
        window_delivered(&s->parent->window, flight, now);
        job->is_behind[level] = flight->ahead > job->flights[level - 1].ahead;
    }
}

void sharing_join(struct sharing *s, struct sharing *group)
{
    struct list *jobs = &s->window.worker.jobs;
    assert(s->parent == NULL && list_empty(&s->members));
    s->parent = group;
    list_push_back(&group->members, &s->sibling);
    if (s->window.acks_early)
        sharing_assume_early_acks(s);
    for (struct list *node = jobs->next; node != jobs; node = node->next) {
        struct sharing_job *job = LIST_ENTRY(node, struct sharing_job, flights[0].link);
        deliver_to_groups(s, job, job->flights[0].sent_at);
    }
}

void sharing_leave(struct sharing *s)
{
    assert(n_unacked(s) == 0 && list_empty(&s->members));
    list_remove(&s->sibling);
    s->parent = NULL;
}

void sharing_assume_early_acks(struct sharing *s)
{
    for (; s != NULL; s = s->parent)
        window_assume_early_acks(&s->window);
}

const struct sharing *sharing_pool(const struct sharing *s)
{
    const struct sharing *pool = s;
    for (; s != NULL; s = s->parent)
        if (s->verdict == SHARING_SHARED)
            pool = s;
    return pool;
}

const struct flight *sharing_flight_in_pool(const struct sharing *s, const struct sharing_job *job)
{
    const struct flight *flight = job->flights;
    for (const struct sharing *pool = sharing_pool(s); s != pool; s = s->parent)
        flight++;
    return flight;
}

bool sharing_acks_early(const struct sharing *s)
{
    return s->window.acks_early && sharing_pool(s)->window.acks_early;
}

/* ---- room ---- */

static bool limits(const struct sharing *group)
{
    return group->verdict == SHARING_SHARED && group->wish == WISH_NARROW &&
           !window_hides_durations(&group->window);
}

/* The members' own windows keep to their prefetch. */
static struct window_bounds bounds_of(const struct sharing *group)
{
    bool is_narrow = group->verdict == SHARING_SHARED && group->wish == WISH_NARROW;
    return (struct window_bounds){.least = is_narrow ? 0 : MOST_WINDOW};
}

/* A member without a job may have a handler of its own after all, so it gets one job. Only the few jobs of a baseline
 * make it wait. */
static bool is_held_back(const struct sharing *member)
{
    const struct sharing *group = member->parent;
    if (!limits(group) || member->n_compared < COMPARED_ACKS)
        return false;
    if (n_unacked(member) == 0 && group->window.phase != WINDOW_BASELINE)
        return false;
    return !window_has_room(&group->window, bounds_of(group));
}

/* A member sees only a part of the pool's jobs, so the members' own windows may add up to less than the pool. Where
 * the queues differ, separate handlers would have shown by now, so the pool is believed instead. */
bool sharing_has_own_room(const struct sharing *s, struct window_bounds bounds)
{
    const struct sharing *pool = sharing_pool(s);
    if (limits(pool) && sharing_queues_differ(pool) && n_unacked(pool) < pool->window.worker.slots)
        bounds.least = MOST_WINDOW;
    return window_has_room(&s->window, bounds);
}

bool sharing_has_room(const struct sharing *s)
{
    for (; s->parent != NULL; s = s->parent)
        if (is_held_back(s))
            return false;
    return true;
}

void sharing_tick(struct sharing *s, mono_t now)
{
    for (; s->parent != NULL; s = s->parent)
        if (is_held_back(s))
            window_tick(&s->parent->window, bounds_of(s->parent), now);
}

uint32_t sharing_window_size(const struct sharing *s, struct window_bounds bounds)
{
    uint32_t size = window_size(&s->window, bounds);
    for (const struct sharing *group = s->parent; group != NULL; group = group->parent)
        if (limits(group))
            size = minimum(size, window_size(&group->window, bounds_of(group)));
    return size;
}

bool sharing_is_crowded(const struct sharing *s)
{
    const struct sharing *pool = sharing_pool(s);
    return pool != s && pool->wish != WISH_ANY && !limits(pool);
}

/* ---- shares of worker time ---- */

/* The group in which a consumer's time is compared. Without a verdict that is its channel, which may have one prefetch for all
 * its consumers. */
static const struct sharing *arena_of(const struct sharing *s)
{
    const struct sharing *pool = sharing_pool(s);
    return pool != s ? pool : s->parent;
}

/* An idle queue saves no time up for later. */
static mono_t next_start(const struct sharing *s, const struct sharing *arena)
{
    return mono_max(s->used, arena->used);
}

/* How many jobs of `b` RabbitMQ would deliver for each one of `a`, if both queues had a backlog. Each consumer then has its whole
 * prefetch, and gets a new job whenever one has passed through the worker. Counted in acks, that takes one for each job in the
 * worker's buffer, and those that the other handlers send while the job runs. */
static double plain_ratio(const struct sharing *a, const struct sharing *b, uint32_t slots)
{
    if (a->prefetch == 0 || b->prefetch == 0)
        return 1;
    double buffered = fmax((double)a->prefetch + b->prefetch - slots, 0) + 1;
    double acks_per_ns = 2.0 * (slots - 1) / (double)(a->longest + b->longest);
    return (double)b->prefetch / a->prefetch * (buffered + acks_per_ns * (double)a->longest) /
           (buffered + acks_per_ns * (double)b->longest);
}

/* What the mean job of `s` must cost, so that each consumer under `node` gets the turns that it claims. */
static mono_t least_charge(const struct sharing *s, const struct sharing *node, uint32_t slots)
{
    double turns = node->claims_turns ? fmin(1 / plain_ratio(node, s, slots), MOST_TURNS) : 0;
    mono_t least = (mono_t)(turns * (double)node->longest);
    for (struct list *link = node->members.next; link != &node->members; link = link->next)
        least = mono_max(least, least_charge(s, member_at(link), slots));
    return least;
}

bool sharing_claims_turns(struct sharing_backlog backlog, uint32_t slots)
{
    if (backlog.n_jobs == 0 || backlog.mean_job <= 0)
        return false;
    double ceded_jobs = (double)backlog.ceded / (double)backlog.mean_job;
    return ceded_jobs / slots >= GRACE_JOBS && ceded_jobs * CLAIM_MARGIN >= backlog.n_jobs;
}

void sharing_note_backlog(struct sharing *s, uint32_t n_waiting, const struct sharing *served,
                          const struct sharing_job *job)
{
    if (n_waiting == 0)
        s->ceded = 0;
    else if (s != served && arena_of(s) == arena_of(served))
        s->ceded = mono_add(s->ceded, job->charge);
    s->claims_turns =
        sharing_claims_turns((struct sharing_backlog){n_waiting, s->longest, s->ceded},
                             sharing_pool(s)->window.worker.slots);
}

/* `used` is a virtual clock. A job starts at the later of its consumer's clock and its group's, and moves the
 * consumer's clock on by its expected length. The consumer with the earliest clock goes next (sharing_yields), so
 * the clocks of busy consumers differ by about one job at most, which is to say that they get equal worker time. A
 * job of unknown length must not be cheap, or a backlog of them would starve the other queues.
 *
 * While a queue claims turns, shorter jobs move their clocks as far as its own jobs do. */
static void charge(struct sharing *s, struct sharing_job *job)
{
    const struct sharing *arena = arena_of(s);
    mono_t cost = job->expected;
    mono_t start = next_start(s, arena);
    job->charge = mono_max(cost > 0 ? cost : arena->longest, s->window.worker.round_trip);
    s->used = start + job->charge;
    if (cost > 0 && sharing_queues_differ(arena))
        s->used += mono_max(least_charge(s, arena, arena->window.worker.slots) - s->longest, 0);
    if (cost > 0)
        s->longest = s->shortest +=
            (job->charge - s->shortest) / (s->shortest > 0 ? LENGTH_MEMORY : 1);
    for (struct sharing *group = s->parent; group != NULL; group = group->parent)
        group->used = mono_max(group->used, start);
}

/* Replaces the charge by the time that the job has taken, so that a wrong estimate starves no queue. */
static void correct_charge(struct sharing *s, const struct sharing_job *job, mono_t now)
{
    const struct flight *flight = sharing_flight_in_pool(s, job);
    if (job->charge > 0 && !sharing_acks_early(s))
        s->used += (flight->started_at >= 0 ? now - flight->started_at
                                            : mono_min(job->charge, now - flight->sent_at)) -
                   job->charge;
}

/* Whether the worker has no idle handler, although the rival can take no further job. Jobs that wait for their early ack show
 * that, unless the member's latest jobs have passed them. Then the worker may keep them back for a rate limit. */
static bool is_busy_with(const struct sharing *pool, const struct sharing *rival,
                         const struct sharing *member)
{
    const struct concurrency *c = &pool->window.worker;
    if (sharing_acks_early(rival))
        return n_unacked(rival) > 0 && member->n_passes < KEPT_BACK_PASSES;
    /* A probe must be able to reach a member with handlers of its own. */
    const struct sharing *filler = pool->window.phase == WINDOW_PROBING ? rival : pool;
    return n_unacked(filler) >= c->slots + (rival->shortest < BUSY_TRIPS * c->round_trip);
}

/* To wait for a rival that takes its job at once costs nothing. To wait for one without room keeps a long job out of the
 * worker's buffer. That wait has a limit, because the rival's jobs may hang. */
bool sharing_yields(const struct sharing *s, const struct sharing *rival, bool has_room, mono_t now)
{
    const struct sharing *arena = arena_of(s);
    if (arena == NULL || arena != arena_of(rival) || arena->wish == WISH_WIDE ||
        !sharing_queues_differ(arena))
        return false;
    if (next_start(s, arena) <= next_start(rival, arena))
        return false;
    const struct sharing *member = s;
    while (member->parent != arena)
        member = member->parent;
    return has_room || (limits(arena) && member->n_compared >= COMPARED_ACKS &&
                        is_busy_with(arena, rival, member) &&
                        now - s->window.stall.progress_at < MOST_HELD_JOBS * s->longest);
}

/* ---- verdicts ---- */

/* Returns the number of jobs that the members believe to be running, and brings what the group knows of them up to date. */
static uint32_t ask_members(struct sharing *group)
{
    uint32_t running = 0;
    group->wish = WISH_ANY;
    group->queues = 0;
    group->shortest = group->longest = 0;
    for (struct list *node = group->members.next; node != &group->members; node = node->next) {
        struct sharing *m = member_at(node);
        uint32_t below = list_empty(&m->members) ? 0 : ask_members(m);
        bool is_pool = list_empty(&m->members) || m->verdict == SHARING_SHARED;
        running += is_pool ? m->window.worker.n_running : below;
        if (m->wish > group->wish && (m->wish != WISH_WIDE || n_unacked(m) > 0))
            group->wish = m->wish;
        group->queues += m->queues;
        group->longest = mono_max(group->longest, m->longest);
        if (m->shortest > 0 && (group->shortest == 0 || m->shortest < group->shortest))
            group->shortest = m->shortest;
    }
    if (group->wish == WISH_ANY && sharing_queues_differ(group))
        group->wish = WISH_NARROW;
    return running;
}

static bool can_afford_test(const struct sharing *group)
{
    const struct concurrency *c = &group->window.worker;
    mono_t cost = TEST_JOBS * group->fastest;
    /* By Little's law, this many equal jobs run at once. */
    double handlers = (double)group->fastest * (double)c->n_settled / (double)(group->worked + 1);
    return group->jobs_vary || group->wish != WISH_NARROW || cost < SHORT_TEST ||
           cost < group->worked / TEST_SHARE || handlers < FEW_HANDLERS * concurrency_proved(c);
}

static void judge_separate(struct sharing *group)
{
    if (group->verdict == SHARING_SHARED)
        group->rounds_needed = minimum(ROUNDS_GROWTH * (uint64_t)group->rounds_needed, MOST_ROUNDS);
    group->verdict = SHARING_SEPARATE;
    group->n_rounds = 0;
}

static void judge_shared(struct sharing *group, mono_t now)
{
    group->n_rounds += group->n_rounds < MOST_ROUNDS;
    if (group->verdict == SHARING_SHARED) {
        if (group->n_rounds >= ROUNDS_GROWTH * group->rounds_needed)
            group->rounds_needed = 1;
    } else if (group->n_rounds >= group->rounds_needed && can_afford_test(group)) {
        group->verdict = SHARING_SHARED;
        window_start_over(&group->window, concurrency_proved(&group->window.worker), now);
    }
}

/* Under a common window, its belief counts, because that rests on timing as well as on positions. The members then see
 * too few of their own jobs to find all handlers, so a pass counts only if no job seems to wait in the group, or if the
 * positions are far above their beliefs. */
static void judge(struct sharing *group, mono_t now)
{
    const struct sharing_round *r = &group->round;
    const struct concurrency *c = &group->window.worker;
    double running = (double)r->running / r->n;
    double unacked = (double)r->unacked / r->n;
    bool is_shared = group->verdict == SHARING_SHARED;
    uint32_t handlers = is_shared ? c->slots : concurrency_proved(c);
    /* A narrow member on its own handlers would overtake the backlog of a wide one. */
    bool all_wait = !is_shared && group->wish == WISH_NARROW && unacked > DEEP_BACKLOG * handlers;
    if (all_wait || (!r->passed && handlers + 0.5 < running))
        judge_shared(group, now);
    else if (r->passed &&
             handlers >= (is_shared ? fmax(running, fmin(unacked, 2 * running)) : running))
        judge_separate(group);
    else if (!is_shared)
        group->n_rounds = 0;
    group->is_contested = r->passed;
}

/* Adds an ack to the round of the member's group. No window has seen the ack yet. */
static void compare(struct sharing *member, const struct sharing_job *job, unsigned level)
{
    struct sharing *group = member->parent;
    struct sharing_round *r = &group->round;
    uint32_t running = ask_members(group);
    if (n_unacked(group) == n_unacked(member))
        return;
    uint32_t position = concurrency_position(&group->window.worker, &job->flights[level]);
    bool passes = position > concurrency_position(&member->window.worker, &job->flights[level - 1]);
    member->n_passes = passes ? member->n_passes + 1 : 0;
    if (r->n++ == 0)
        r->length = maximum(times(running, ROUND_FACTOR), LEAST_ROUND);
    r->running += running;
    r->unacked += n_unacked(group);
    r->passed = r->passed || (position > running && job->flights[0].running);
    member->n_compared += member->n_compared < COMPARED_ACKS;
}

static void note_job_time(struct sharing *group, const struct sharing *consumer, mono_t took)
{
    group->fastest = mono_min(group->fastest, took);
    group->jobs_vary = group->jobs_vary || concurrency_jobs_vary(&consumer->window.worker);
}

/* ---- events ---- */

void sharing_delivered(struct sharing *s, struct sharing_job *job, mono_t now)
{
    window_delivered(&s->window, &job->flights[0], now);
    deliver_to_groups(s, job, now);
    job->charge = 0;
    if (s->parent != NULL)
        charge(s, job);
}

/* Chooses between the duration by the group's window and the one by the member's. */
static mono_t choose(const struct sharing *group, const struct sharing_job *job, unsigned level,
                     mono_t by_group, mono_t by_member)
{
    const struct concurrency *c = &group->window.worker;
    if (group->verdict == SHARING_SHARED)
        return (c->confirmed && !group->is_contested) || by_group == by_member ? by_group
                                                                               : DURATION_UNKNOWN;
    if (!job->is_behind[level])
        return by_member;
    uint32_t ahead = minimum(job->flights[level].ahead, CONCURRENCY_POSITION_SCAN);
    /* On separate handlers, the positions come close to the number of unacked jobs. */
    if (group->verdict == SHARING_SEPARATE)
        return ahead < c->slots + c->slots / 4 ? by_member : DURATION_UNKNOWN;
    return ahead < c->slots && by_group == by_member ? by_member : DURATION_UNKNOWN;
}

mono_t sharing_acked(struct sharing *s, struct sharing_job *job, struct window_bounds bounds,
                     mono_t now)
{
    unsigned level = 1;
    s->prefetch = bounds.prefetch > 0 ? bounds.prefetch : WINDOW_WIDE;
    correct_charge(s, job, now);
    for (struct sharing *member = s; member->parent != NULL; member = member->parent)
        compare(member, job, level++);
    mono_t ran = window_acked(&s->window, &job->flights[0], bounds, now);
    level = 1;
    for (struct sharing *group = s->parent; group != NULL; group = group->parent, level++) {
        count_time(group, now);
        note_job_time(group, s, now - job->flights[level].sent_at);
        mono_t by_group = window_acked(&group->window, &job->flights[level], bounds_of(group), now);
        ran = choose(group, job, level, by_group, ran);
        if (group->round.n > 0 && group->round.n >= group->round.length) {
            judge(group, now);
            group->round = (struct sharing_round){0};
        }
    }
    return ran;
}

mono_t sharing_removed(struct sharing *s, struct sharing_job *job, mono_t now)
{
    correct_charge(s, job, now);
    mono_t ran = window_removed(&s->window, &job->flights[0], now);
    unsigned level = 1;
    for (struct sharing *group = s->parent; group != NULL; group = group->parent, level++) {
        count_time(group, now);
        mono_t by_group = window_removed(&group->window, &job->flights[level], now);
        ran = choose(group, job, level, by_group, ran);
    }
    return ran;
}

void sharing_acked_batch(struct sharing *s, uint32_t n)
{
    for (; s != NULL; s = s->parent)
        window_acked_batch(&s->window, n);
}
