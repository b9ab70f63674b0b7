/* Bugs that the simulation must find. They corrupt what goes into hold_step or what comes out, so the product needs no switch. */
#include "sim/world.h"

static void forget_to_restore(struct hold_decision *d)
{
    d->restores = false;
}

static void overlook_waiting_jobs(struct hold_facts *f)
{
    f->intake.waiting = 0;
}

static void overlook_foreign_consumers(struct hold_facts *f)
{
    uint32_t own = f->intake.counted + f->workers.counted;
    f->answer.consumers = f->answer.consumers < own ? f->answer.consumers : own;
}

static void never_copy(struct hold_decision *d)
{
    d->copies = false;
}

static void never_share(struct hold_decision *d)
{
    d->is_shared = false;
}

static void cancel_before_workers_subscribe(struct hold_decision *d)
{
    d->limit = d->passes && d->state != HOLD_JOINING ? 0 : d->limit;
}

static void overlook_passed_workers(struct hold_facts *f)
{
    f->workers.counted = 0;
}

static void overlook_exclusive_consumers(struct hold_facts *f)
{
    f->workers.has_exclusive = false;
}

static void keep_jobs_asleep(struct hold_decision *d)
{
    d->give_back = d->obstacle == HOLD_IDLE ? 0 : d->give_back;
}

static void always_insist(struct hold_decision *d)
{
    d->stance.insists = d->stance.insists || d->obstacle == HOLD_REPLICA;
}

static void return_whatever_waits(struct hold_decision *d)
{
    d->give_back = d->is_exact ? UINT32_MAX : d->give_back;
}

static void never_pause(struct hold_decision *d)
{
    d->pauses = false;
}

static void keep_stale_jobs(struct hold_decision *d)
{
    d->renews = d->drops_channels = false;
}

static void ignore_returns(struct hold_decision *d)
{
    d->heeds_returns = false;
}

static void overlook_returns(struct hold_facts *f)
{
    f->intake.has_only_returns = false;
}

const struct plant plants[] = {
    {"ack-before-confirm", INVARIANT_KEPT, .acks_before_confirm = true},
    {"overlook-waiting-jobs", INVARIANT_EMPTY, .in_facts = overlook_waiting_jobs},
    {"forget-to-restore", INVARIANT_EMPTY, .in_decision = forget_to_restore},
    {"overlook-foreign-consumers", INVARIANT_SERVED, .in_facts = overlook_foreign_consumers},
    {"never-copy", INVARIANT_UNMARKED, .in_decision = never_copy},
    {"never-share", INVARIANT_ONCE, .in_decision = never_share},
    {"cancel-before-workers-subscribe", INVARIANT_LIFETIME,
     .in_decision = cancel_before_workers_subscribe},
    {"overlook-passed-workers", INVARIANT_RECOGNISED, .in_facts = overlook_passed_workers},
    {"return-whatever-waits", INVARIANT_CALM, .in_decision = return_whatever_waits},
    {"overlook-exclusive-consumers", INVARIANT_CONNECTED, .in_facts = overlook_exclusive_consumers},
    {"keep-jobs-asleep", INVARIANT_UNSTRANDED, .in_decision = keep_jobs_asleep},
    {"always-insist", INVARIANT_RECOVERS, .in_decision = always_insist},
    {"never-pause", INVARIANT_ONCE, .in_decision = never_pause},
    {"keep-stale-jobs", INVARIANT_ONCE, .in_decision = keep_stale_jobs},
    {"hold-returns-at-once", INVARIANT_SPARED, .in_facts = overlook_returns,
     .in_decision = ignore_returns},
};
const size_t n_plants = ARRAY_SIZE(plants);
