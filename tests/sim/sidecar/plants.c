/*
 * Bugs that the simulation must find. The linker puts a wrapper around forward_step, where they corrupt the facts or the decision, so
 * the product needs no switch. Others corrupt the arguments of a new work queue, or the rule for deadlines.
 */
#include "sim/sidecar/site.h"

struct forward_decision __real_forward_step(struct forward *state,
                                            const struct forward_facts *facts, mono_t now);
struct forward_decision __wrap_forward_step(struct forward *state,
                                            const struct forward_facts *facts, mono_t now);

struct forward_decision __wrap_forward_step(struct forward *state,
                                            const struct forward_facts *facts, mono_t now)
{
    const struct plant *plant = the_world->plant;
    struct forward_facts f = *facts;
    if (plant->in_forward_facts != NULL)
        plant->in_forward_facts(&f);
    struct forward_decision d = __real_forward_step(state, &f, now);
    if (plant->in_forward_decision != NULL)
        plant->in_forward_decision(&f, &d);
    if (f.has_new_count)
        TRACE(the_world, "a count: intake=%u own=%u announced=%u work=%u ready=%u obstacle=%s",
              f.intake.consumers, f.intake.own_consumers, f.replicas.consumers, f.work.consumers,
              f.work.ready, forward_obstacle_name(d.obstacle));
    if (f.has_new_count && f.backlog.n_jobs > 0)
        TRACE(the_world, "a forecast for %.0f jobs: %.0f ms, and %.0f ms if they are sorted",
              f.backlog.n_jobs, f.backlog.now_ms, f.backlog.sorted_ms);
    the_world->reached[d.restores] |= 1u << d.obstacle;
    return d;
}

typeof(short_marker_step) __real_short_marker_step, __wrap_short_marker_step;

struct short_decision __wrap_short_marker_step(struct short_marker *m,
                                               const struct short_facts *facts,
                                               const struct forward_facts *forwarding,
                                               const struct forward_decision *decision, mono_t now)
{
    struct short_facts f = *facts;
    if (the_world->plant->in_short_facts != NULL)
        the_world->plant->in_short_facts(&f);
    struct short_decision d = __real_short_marker_step(m, &f, forwarding, decision, now);
    if (f.has_new_count)
        TRACE(the_world, "a count of the short queue: consumers=%u ready=%u sends=%d blocker=%s",
              f.consumers, f.ready, d.sends, short_blocker_words(d.blocker).name);
    return d;
}

enum deadlines_place __real_deadlines_choose(const struct deadlines *d, struct deadlines_job job,
                                             mono_t now);
enum deadlines_place __wrap_deadlines_choose(const struct deadlines *d, struct deadlines_job job,
                                             mono_t now);

enum deadlines_place __wrap_deadlines_choose(const struct deadlines *d, struct deadlines_job job,
                                             mono_t now)
{
    return the_world->plant->ignores_deadlines ? DEADLINES_ANY
                                               : __real_deadlines_choose(d, job, now);
}

/* Release 0.4.0 forwards for good once the work queue has had a worker. */
static void trust_the_first_worker(struct forward_facts *f)
{
    if (the_world->site->audit.had_workers)
        f->work.consumers = UINT16_MAX;
}

static void overlook_replicas(struct forward_facts *f)
{
    f->replicas = (struct forward_replicas){0};
}

static void never_wait(struct forward_facts *f)
{
    f->work.is_uncountable = true;
}

static void stop_at_one_count(const struct forward_facts *f, struct forward_decision *d)
{
    d->limit = d->intake_workers > f->work.consumers ? 0 : d->limit;
}

static void never_restore(const struct forward_facts *f, struct forward_decision *d)
{
    d->restores = false;
}

static void stop_without_restoring(const struct forward_facts *f, struct forward_decision *d)
{
    d->restores = d->restores && !f->is_stopping;
}

static void forward_restored_jobs(const struct forward_facts *f, struct forward_decision *d)
{
    if (f->is_restoring)
        *d = (struct forward_decision){
            .limit = UINT32_MAX, .min_prefetch = 1, .publishes = true, .restores = d->restores};
}

static void overlook_drops(struct forward_facts *f)
{
    f->work.drops_jobs = false;
}

/* Release 0.6.0 makes no pass. */
static void never_sort(struct forward_facts *f)
{
    f->backlog.n_jobs = 0;
}

static void always_sort(struct forward_facts *f)
{
    f->backlog.sorted_ms = 0;
}

static void never_pause_for_others(const struct forward_facts *f, struct forward_decision *d)
{
    if (d->pass.pauses && d->pass.phase == FORWARD_NO_PASS)
        d->limit = d->min_prefetch = UINT32_MAX;
}

/* Release 0.5.0 has no way back. */
static void omit_the_way_back(const struct queue_facts *intake, struct shape *shape)
{
    if (!intake->has_dead_letters)
        (void)shape_remove(shape, SHAPE_DEAD_LETTER_EXCHANGE);
}

/* It also turns the exchange and the TTL of a policy into arguments. */
static void freeze_the_exchange(const struct queue_facts *intake, struct shape *shape)
{
    if (intake->has_dead_letters && shape_remove(shape, SHAPE_DEAD_LETTER_EXCHANGE))
        shape_add(shape, SHAPE_DEAD_LETTER_EXCHANGE, intake->dead_letter_exchange, 0);
}

static void freeze_the_ttl(const struct queue_facts *intake, struct shape *shape)
{
    (void)shape_remove(shape, "x-message-ttl");
    if (intake->message_ttl_ms.is_set)
        shape_add(shape, "x-message-ttl", NULL, intake->message_ttl_ms.value);
}

static void never_leave(struct forward_facts *f)
{
    f->backlog.has_ttl = false;
    f->intake.drops_head = false;
}

static void never_hand_over(struct forward_facts *f)
{
    f->backlog.is_exposed = false;
}

static void overlook_left_jobs(struct short_facts *f)
{
    f->ready = 0;
}

static void overlook_other_rules(struct short_facts *f)
{
    f->rules_differ = false;
}

const struct plant plants[] = {
    {"0.5.0-without-a-way-back", INVARIANT_KEPT, 18, .in_work_shape = omit_the_way_back,
     .in_forward_facts = overlook_drops},
    {"0.5.0-with-a-frozen-exchange", INVARIANT_INTACT, 167, .in_work_shape = freeze_the_exchange,
     .in_forward_facts = overlook_drops},
    {"0.5.0-with-a-frozen-ttl", INVARIANT_LIFETIME, 189, .in_work_shape = freeze_the_ttl,
     .in_forward_facts = overlook_drops},
    {"0.5.0-with-an-older-work-queue", INVARIANT_KEPT, 17, .in_forward_facts = overlook_drops,
     .judges_only_jobs = true},
    {"0.4.0-in-a-rollback", INVARIANT_RECOVERS, 12, .in_forward_facts = trust_the_first_worker,
     .judges_only_jobs = true},
    {"0.4.0-in-a-canary", INVARIANT_PROMPT, 1, .in_forward_facts = trust_the_first_worker,
     .judges_only_jobs = true},
    {"overlook-replicas", INVARIANT_ORDERED, 1, .in_forward_facts = overlook_replicas},
    {"never-wait", INVARIANT_ASIDE, 3, .in_forward_facts = never_wait},
    {"stop-at-one-count", INVARIANT_ORDERED, 2, .in_forward_decision = stop_at_one_count},
    {"never-restore", INVARIANT_EMPTY, 12, .in_forward_decision = never_restore},
    {"stop-without-restoring", INVARIANT_RECOVERS, 6, .in_forward_decision = stop_without_restoring,
     .judges_only_jobs = true},
    {"forward-restored-jobs", INVARIANT_CALM, 12, .in_forward_decision = forward_restored_jobs,
     .judges_only_jobs = true},
    {"0.6.0-in-a-backlog", INVARIANT_FASTER, 2050000007, .in_forward_facts = never_sort},
    {"always-sort", INVARIANT_RARE, 2050000000, .in_forward_facts = always_sort},
    {"never-pause-for-others", INVARIANT_FASTER, 2050000000,
     .in_forward_decision = never_pause_for_others},
    {"0.7.0-with-deadlines", INVARIANT_TIMELY, 2070000000, .ignores_deadlines = true},
    {"0.7.0-with-brief-lives", INVARIANT_FRESH, 2070000043, .ignores_deadlines = true},
    {"0.7.0-after-an-outage", INVARIANT_FRESH, 2070003234, .in_forward_facts = never_leave},
    {"0.7.0-under-drop-head", INVARIANT_NEWEST, 2070000000, .in_forward_facts = never_leave},
    {"0.7.0-at-a-stop", INVARIANT_TIMELY, 2070003544, .in_forward_facts = never_hand_over},
    {"leave-short-jobs", INVARIANT_EMPTY, 2110000035, .in_short_facts = overlook_left_jobs},
    {"overlook-the-short-queues-policy", INVARIANT_SILENT, 2110000011,
     .in_short_facts = overlook_other_rules},
    {"ack-without-confirm", INVARIANT_KEPT, 7, .ignores_refusals = true},
};
const size_t n_plants = ARRAY_SIZE(plants);
