/*
 * Bugs that the simulation must find. They corrupt what goes into hold_step and the intake, or what comes out, so the product
 * needs no switch.
 */
#include "sim/rabbit.h"

/* ---- the way back ---- */

static void copy_all(struct intake_order *o)
{
    o->way_back = WAY_BACK_COPY;
}

static void take_all_for_often_returned(struct intake_queue *q)
{
    q->has_limit = true;
    q->limit = 1;
}

static void discard(enum delivery_reason *why)
{
    *why = END_REJECTED;
}

static void ack_unfinished(enum delivery_reason *why)
{
    *why = END_DONE;
}

static void hold_returned_jobs(struct intake_order *o)
{
    o->min_prefetch = UINT16_MAX;
}

/* The jobs go back and come again until the delivery limit drops them. Each variant proves that some seeds have such a limit. */
static void renew_without_end(struct hold_decision *d, bool is_visible)
{
    const struct rabbit *q = &the_world->rabbit;
    if (q->delivery_limit == SAFE_LIMIT && shows_limits(q) == is_visible && !drops_jobs(q))
        d->renews_before = the_world->now;
}

static void use_up_a_visible_limit(const struct hold_facts *f, struct hold_decision *d)
{
    renew_without_end(d, true);
}

static void use_up_a_hidden_limit(const struct hold_facts *f, struct hold_decision *d)
{
    renew_without_end(d, false);
}

static void give_back_before_the_cancel(const struct hold_facts *f, struct hold_decision *d)
{
    if (d->state == HOLD_LEAVING && d->limit == 0)
        d->give_back = f->intake.waiting;
}

static void keep_jobs_asleep(const struct hold_facts *f, struct hold_decision *d)
{
    d->give_back = d->obstacle == HOLD_IDLE ? 0 : d->give_back;
}

static void forget_to_restore(const struct hold_facts *f, struct hold_decision *d)
{
    d->restores = false;
}

static void overlook_waiting_jobs(struct hold_facts *f)
{
    f->intake.waiting = 0;
}

/* ---- contact with the queue ---- */

static void overlook_counts(unsigned *delivery_count)
{
    *delivery_count = 0;
}

static void keep_stale_jobs(const struct hold_facts *f, struct hold_decision *d)
{
    d->renews_before = 0;
    d->drops_channels = false;
}

static void close_on_silence(const struct hold_facts *f, struct hold_decision *d)
{
    d->drops_channels = d->is_out_of_reach;
}

static void start_without_barrier(const struct hold_facts *f, struct hold_decision *d)
{
    d->pauses = d->pauses && (d->is_out_of_reach || f->answer.is_new || !f->answer.is_due);
}

static void never_share(const struct hold_facts *f, struct hold_decision *d)
{
    d->is_shared = false;
}

/* ---- other consumers ---- */

static void subscribe_without_a_count(const struct hold_facts *f, struct hold_decision *d)
{
    d->limit = d->state == HOLD_JOINING ? 1 : d->limit;
}

static void overlook_foreign_consumers(struct hold_facts *f)
{
    uint32_t own = f->intake.counted + f->workers.counted;
    f->answer.consumers = f->answer.consumers < own ? f->answer.consumers : own;
}

static void overlook_passed_workers(struct hold_facts *f)
{
    f->workers.counted = 0;
}

static void overlook_exclusive_consumers(struct hold_facts *f)
{
    f->workers.has_exclusive = false;
}

static void cancel_before_workers_subscribe(const struct hold_facts *f, struct hold_decision *d)
{
    d->limit = d->passes_through && d->state != HOLD_JOINING ? 0 : d->limit;
}

static void always_insist(const struct hold_facts *f, struct hold_decision *d)
{
    d->peer_state.insists = d->peer_state.insists || d->obstacle == HOLD_REPLICA;
}

static void take_each_setback_for_costly(struct hold_facts *f)
{
    f->queue.spilled = f->answer.consumers > f->intake.counted + f->workers.counted;
}

static void overlook_that_workers_leave(struct hold_facts *f)
{
    f->workers.pollers = MAX_WORKERS;
}

static void give_up_without_workers(struct hold_facts *f)
{
    f->bypassed = f->bypassed || (f->workers.local + f->workers.passed + f->workers.pollers == 0 &&
                                  !f->workers.has_bound);
    overlook_that_workers_leave(f);
}

const struct plant plants[] = {
    {"copies-change-the-route", INVARIANT_INTACT, 1, .in_order = copy_all},
    {"copies-push-new-jobs-out", INVARIANT_NEWEST, 147, .in_order = copy_all},
    {"copies-are-dead-lettered", INVARIANT_ONCE, 1605, .in_order = copy_all},
    {"copies-join-the-tail", INVARIANT_PROMPT, 8, .in_order = copy_all},
    {"late-copies-join-the-tail", INVARIANT_PROMPT, 370, .in_queue = take_all_for_often_returned},
    {"ack-without-confirm", INVARIANT_KEPT, 89, .in_order = copy_all, .ignores_refusals = true},
    {"discard-waiting-jobs", INVARIANT_KEPT, 1000000000004, .in_ending = discard},
    {"ack-waiting-jobs", INVARIANT_KEPT, 1000000000004, .in_ending = ack_unfinished},
    {"hold-returned-jobs", INVARIANT_RUN, 2000000005075, .in_order = hold_returned_jobs},
    {"use-up-a-visible-limit", INVARIANT_RUN, 101, .in_decision = use_up_a_visible_limit,
     .in_count = overlook_counts},
    {"use-up-a-hidden-limit", INVARIANT_RUN, 83, .in_decision = use_up_a_hidden_limit,
     .in_count = overlook_counts},
    {"give-back-before-the-cancel", INVARIANT_CALM, 1, .in_decision = give_back_before_the_cancel},
    {"keep-jobs-asleep", INVARIANT_EMPTY, 29, .in_decision = keep_jobs_asleep},
    {"forget-to-restore", INVARIANT_PROMPT, 1141, .in_decision = forget_to_restore},
    {"overlook-waiting-jobs", INVARIANT_EMPTY, 8, .in_facts = overlook_waiting_jobs},
    {"overlook-counts", INVARIANT_ONCE, 1033, .in_count = overlook_counts},
    {"keep-stale-jobs", INVARIANT_ONCE, 4677, .in_decision = keep_stale_jobs},
    {"close-on-silence", INVARIANT_ONCE, 27544, .in_decision = close_on_silence},
    {"start-without-barrier", INVARIANT_ONCE, 195, .in_decision = start_without_barrier},
    {"never-share", INVARIANT_ONCE, 290, .in_decision = never_share},
    {"subscribe-without-a-count", INVARIANT_RECOGNISED, 564,
     .in_decision = subscribe_without_a_count},
    {"overlook-foreign-consumers", INVARIANT_EMPTY, 161, .in_facts = overlook_foreign_consumers},
    {"overlook-passed-workers", INVARIANT_RECOGNISED, 1, .in_facts = overlook_passed_workers},
    {"overlook-exclusive-consumers", INVARIANT_CONNECTED, 2940,
     .in_facts = overlook_exclusive_consumers},
    {"cancel-before-workers-subscribe", INVARIANT_LIFETIME, 242,
     .in_decision = cancel_before_workers_subscribe},
    {"always-insist", INVARIANT_RECOVERS, 12, .in_decision = always_insist},
    {"always-back-off", INVARIANT_ORDERED, 63, .in_facts = take_each_setback_for_costly},
    {"wait-for-workers-that-have-left", INVARIANT_PROMPT, 1360,
     .in_facts = overlook_that_workers_leave},
    {"hand-windows-over-at-each-reconnect", INVARIANT_UNMARKED, 848,
     .in_facts = give_up_without_workers},
};
const size_t n_plants = ARRAY_SIZE(plants);
