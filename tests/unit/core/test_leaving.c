#include "core/forward/forward.h"

#include "lib/testmain.h"

#define HOUR (3600 * MONO_S)

/* One replica, whose intake does at once what it decides. */
struct replica {
    struct forward state;
    struct forward_facts facts;
    struct forward_decision d;
    uint32_t intake_workers;
    mono_t now;
};

static void pass(struct replica *r, unsigned seconds)
{
    struct forward_facts *f = &r->facts;
    while (seconds-- > 0) {
        r->now += MONO_S;
        f->intake.consumers = r->intake_workers + f->intake.own_consumers;
        r->d = forward_step(&r->state, f, r->now);
        f->backlog.has_met_old_job = false;
        f->intake.own_consumers = f->intake.is_subscribed = r->d.limit > 0;
    }
}

static void set_workers(struct replica *r, uint32_t n)
{
    r->intake_workers = r->facts.work.consumers = n;
}

/* It has not counted yet. */
static struct replica replica_with(struct forward_backlog backlog, uint32_t n_in_intake)
{
    struct replica r = {.facts = {.intake = {.link_is_up = true,
                                             .is_classic = true,
                                             .outlives_consumers = true,
                                             .ready = n_in_intake},
                                  .work = {.is_known = true, .limit = UINT64_MAX},
                                  .publishing = {.link_is_up = true, .is_proven = true},
                                  .backlog = backlog,
                                  .has_new_count = true}};
    forward_init(&r.state, 1);
    set_workers(&r, 2);
    return r;
}

static bool forwards(const struct replica *r)
{
    return r->d.obstacle == FORWARD_NO_OBSTACLE && r->d.limit > 0 && r->d.publishes;
}

static bool leaves_for(const struct replica *r, enum forward_obstacle obstacle)
{
    return r->d.obstacle == obstacle && r->d.limit == 0 && !forward_is_unordered(obstacle) &&
           !forward_is_fault(obstacle);
}

START_TEST(no_backlog_is_left_while_a_worker_would_starve)
{
    struct replica r = replica_with((struct forward_backlog){.has_ttl = true, .ttl = HOUR}, 10);
    r.intake_workers = 1;
    pass(&r, 2); /* the further consumer may be another replica's mover */
    ck_assert(forwards(&r) && r.d.safe_life == 0);
}
END_TEST

START_TEST(a_backlog_of_unknown_age_is_left_under_a_ttl)
{
    struct replica r = replica_with((struct forward_backlog){.has_ttl = true, .ttl = HOUR}, 10);
    pass(&r, 5);
    ck_assert(leaves_for(&r, FORWARD_OLD_BACKLOG));
    r.facts.intake.ready = 0;
    pass(&r, 1);
    ck_assert(forwards(&r));
}
END_TEST

START_TEST(it_is_forwarded_if_it_would_overtake_jobs_with_deadlines)
{
    struct replica r = replica_with(
        (struct forward_backlog){.has_ttl = true, .ttl = HOUR, .has_deadlines = true}, 10);
    r.facts.work.ready = 10;
    pass(&r, 2); /* it first listens for other replicas */
    ck_assert(forwards(&r));
}
END_TEST

static struct replica after_absence(unsigned seconds, double longest_ms)
{
    struct replica r = replica_with(
        (struct forward_backlog){.has_ttl = true, .ttl = HOUR, .longest_ms = longest_ms}, 0);
    set_workers(&r, 0);
    pass(&r, 1);
    r.facts.intake.ready = 100;
    pass(&r, seconds);
    set_workers(&r, 2);
    pass(&r, 5);
    return r;
}

START_TEST(a_backlog_of_known_age_is_forwarded_if_its_life_is_ample)
{
    struct replica brief = after_absence(10, 0), quick = after_absence(300, 1000);
    struct replica slow = after_absence(300, 20000), unknown = after_absence(300, 0);
    ck_assert(forwards(&brief) && forwards(&quick));
    ck_assert(leaves_for(&slow, FORWARD_OLD_BACKLOG) && leaves_for(&unknown, FORWARD_OLD_BACKLOG));
}
END_TEST

START_TEST(an_old_job_with_an_expiration_is_requeued)
{
    struct replica r = replica_with((struct forward_backlog){0}, 10);
    pass(&r, 1);
    ck_assert(forwards(&r) && r.d.safe_life == MONO_NEVER);
    r.facts.backlog.has_met_old_job = true;
    r.facts.intake.ready = 0; /* the sidecar has them all */
    pass(&r, 1);
    ck_assert(leaves_for(&r, FORWARD_OLD_BACKLOG) && r.d.requeues);
    pass(&r, 1);
    ck_assert(forwards(&r) && r.d.safe_life == 0);
}
END_TEST

START_TEST(no_job_is_taken_from_a_backlog_in_which_another_replica_has_met_an_old_one)
{
    struct replica r = replica_with((struct forward_backlog){0}, 10);
    r.facts.replicas = (struct forward_replicas){.n = 1, .any_has_met_old_job = true};
    pass(&r, 1);
    ck_assert(leaves_for(&r, FORWARD_OLD_BACKLOG));
    r.facts.intake.ready = 0;
    pass(&r, 1);
    ck_assert(forwards(&r));
}
END_TEST

/* The count no longer shows the consumer that the other replica still announces. */
START_TEST(a_new_replica_is_not_misled_by_one_that_has_just_met_an_old_job)
{
    struct replica r = replica_with((struct forward_backlog){0}, 10);
    r.facts.replicas =
        (struct forward_replicas){.n = 1, .consumers = 1, .any_has_met_old_job = true};
    pass(&r, 1);
    ck_assert(leaves_for(&r, FORWARD_OLD_BACKLOG));
}
END_TEST

/* Another replica has cancelled its consumer, and has not yet requeued the old backlog. */
START_TEST(a_first_count_of_0_does_not_vouch_for_redelivered_jobs)
{
    struct replica r = replica_with((struct forward_backlog){0}, 0);
    pass(&r, 1);
    ck_assert(forwards(&r) && r.d.safe_life == 0 && r.d.safe_life_if_redelivered == MONO_NEVER);
    struct replica later = r;
    pass(&later, 1);
    ck_assert(forwards(&later) && later.d.safe_life_if_redelivered == 0);
    r.facts.backlog.has_met_old_job = true;
    pass(&r, 1);
    ck_assert(leaves_for(&r, FORWARD_OLD_BACKLOG) && r.d.requeues);
}
END_TEST

/* RabbitMQ has answered before the subscription, which the daemon already deducts. */
START_TEST(a_count_that_crosses_the_subscription_does_not_let_old_jobs_pass)
{
    struct replica r = replica_with((struct forward_backlog){0}, 10);
    pass(&r, 1);
    r.intake_workers = 1;
    pass(&r, 1);
    ck_assert(forwards(&r) && r.d.safe_life == MONO_NEVER);
    pass(&r, 1);
    ck_assert(forwards(&r) && r.d.safe_life == 0);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        no_backlog_is_left_while_a_worker_would_starve,
        a_backlog_of_unknown_age_is_left_under_a_ttl,
        it_is_forwarded_if_it_would_overtake_jobs_with_deadlines,
        a_backlog_of_known_age_is_forwarded_if_its_life_is_ample,
        an_old_job_with_an_expiration_is_requeued,
        no_job_is_taken_from_a_backlog_in_which_another_replica_has_met_an_old_one,
        a_new_replica_is_not_misled_by_one_that_has_just_met_an_old_job,
        a_first_count_of_0_does_not_vouch_for_redelivered_jobs,
        a_count_that_crosses_the_subscription_does_not_let_old_jobs_pass,
        NULL};
    return suite_of("leaving", tests);
}
