#include "base/num.h"
#include "daemon/queue_internal.h"
#include "daemon/serve/listeners.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

static bool is_nearly_full(const struct queue *q)
{
    const struct intake_stats *s = intake_stats(q->intake);
    return s->prefetch > 0 &&
           (s->unacked >= s->prefetch - s->prefetch / 8 || intake_view(q->intake).is_full);
}

/* ---- backend: harbinger ---- */

/* An intake that has room takes each job at once, and an older answer would count its jobs twice. An expiring queue without
 * workers is not asked, so the management API's count stands in. */
static uint64_t ready_in_intake(const struct queue *q)
{
    const struct hold *h = &q->steering.hold;
    uint64_t ready = h->count.ready;
    if (facts_of(q)->missing || queue_depth_not_found(q->steering.depth))
        return 0;
    if (queue_holds(q))
        return is_nearly_full(q) || h->stalled_since != 0 ? ready : 0;
    if (facts_of(q)->expires && h->worked_at != h->stepped_at)
        (void)queue_check_ready_count(q->check, &ready);
    return ready;
}

static void update_backlog(struct queue *q)
{
    struct backlog *b = &q->backlog;
    b->n_unsized = b->in_intake = ready_in_intake(q);
    b->sized_work_ms = 0;
    spill_add_work(q->spill, b);
    scheduler_set_backlog_elsewhere(q->backend->source->scheduler, b->n_unsized, b->sized_work_ms);
}

/* Replicas that hear each other agree on who restores. */
static enum spill_mode spill_mode_of(const struct hold_facts *f, const struct hold_decision *d)
{
    if (d->state == HOLD_HOLDING)
        return SPILL_FEEDS;
    if (!d->restores)
        return SPILL_RESTS;
    return f->replicas.n > 0 ? SPILL_RESTORES : SPILL_RESTORES_UNREAD;
}

static void order_intakes(struct queue *q, const struct hold_facts *f,
                          const struct hold_decision *d)
{
    struct intake_order order = {
        .limit = d->limit,
        .depth = d->window,
        .is_exact = d->is_exact,
        .worker_slots = f->workers.slots,
        .lean = d->lean,
        .stays_lean = d->stays_lean,
        .is_out_of_reach = d->is_out_of_reach,
        .may_copy = d->may_copy,
        .has_all = d->has_all,
        .way_back = q->options.conf->intake.give_back,
    };
    queue_describe_to_intake(q);
    intake_steer(q->intake, &order);
    spill_steer(q->spill, spill_mode_of(f, d), &order);
    if (d->limit > 0 || !(f->is_stopping || f->is_removed || f->is_drained))
        return;
    if (!q->steering.has_drained_intake)
        intake_drain(q->intake);
    q->steering.has_drained_intake = true;
    if (q->sm.state == QUEUE_STOPPING && d->state == HOLD_PASSING) {
        spill_drain(q->spill);
        queue_tell_if_idle(q);
    }
}

/* The meter sees only the jobs that come through this proxy, and the other consumers take their part of the rest. */
static uint64_t ready_for_own_workers(const struct headcount *c, const struct hold_facts *f)
{
    uint32_t own = f->workers.counted + f->intake.counted;
    return own > 0 && own < c->consumers ? (uint64_t)c->ready * own / c->consumers : c->ready;
}

/* The slots of a worker that polls or uses gRPC are not known, and it shows itself only now and then. */
#define UNCOUNTED_FOR (60 * MONO_S)

/* `auto` lends its slots before a count that is too low costs throughput. A fixed number does not, so it waits until no
 * slot is unproven. */
static uint32_t slots_for_reserve(const struct job_source *source, int wanted)
{
    struct proxy_slots slots = job_source_slots(source);
    if (slots.is_partial || (slots.unproven > 0 && wanted != CONF_RESERVE_AUTO))
        return 0;
    return slots.known + slots.unproven;
}

/* Slots are kept only if this daemon serves all of the queue's workers and can count them. */
static void update_reserve(struct queue *q, const struct steering_input *in, mono_t now)
{
    struct steering *s = &q->steering;
    const struct job_source *source = q->backend->source;
    int wanted = q->options.conf->sept.reserve;
    bool counts = wanted != 0 && !in->options.is_shadow && !s->hold.decision.is_shared &&
                  (s->hold.pulled_at == 0 || now - s->hold.pulled_at >= UNCOUNTED_FOR);
    scheduler_set_reserve(source->scheduler,
                          wanted == CONF_RESERVE_AUTO ? SCHEDULER_RESERVE_AUTO : wanted,
                          counts ? slots_for_reserve(source, wanted) : 0);
}

static void set_timer(struct steering *s, mono_t now)
{
    if (s->hold.decision.next == MONO_NEVER)
        return;
    timer_in(s->timer, s->hold.decision.next - now);
}

static void step(struct queue *q)
{
    struct steering *s = &q->steering;
    struct steering_input in;
    struct hold_decision before = s->hold.decision;
    mono_t now = clock_now();
    evtimer_del(s->timer);
    steering_gather(q, &in);
    const struct hold_decision *d = hold_step(&s->hold, &in.options, &in.facts, now);
    set_timer(s, now);
    size_t n_given_back = 0;
    if (q->intake != NULL) {
        /* Nobody notices if the queue is replaced while the intake sleeps. */
        if ((d->state == HOLD_JOINING && before.state != HOLD_JOINING) ||
            (d->obstacle == HOLD_RULE && s->hold.workers_since == now)) {
            survey_look(&q->survey);
            queue_depth_hurry(s->depth);
        }
        queue_review_reports(q, now);
        if (d->asks)
            (void)queue_depth_ask(s->depth, now); /* core/hold notices that no answer comes */
        if (in.facts.answer.is_new && d->passes)
            meter_counted(&q->meter, ready_for_own_workers(&s->hold.count, &in.facts), now);
        if (d->renews_before != 0)
            intake_renew_waiting(q->intake, d->renews_before);
        if (d->drops_channels)
            intake_drop_channels(q->intake);
        order_intakes(q, &in.facts, d);
        if (d->give_back > 0)
            n_given_back =
                q->backend->ops->give_back(q->backend, d->give_back, d->state == HOLD_HOLDING);
        if (d->lets_go && d->give_back > 0 && n_given_back == 0)
            intake_let_go(q->intake);
        update_backlog(q);
    }
    update_reserve(q, &in, now);
    fairness_follow_hold(q);
    if (d->pauses != before.pauses)
        scheduler_pause(q->backend->source->scheduler, d->pauses);
    if (d->passes != before.passes)
        job_source_review(q->backend->source);
    if (d->is_shared && !before.is_shared && q->intake != NULL)
        intake_suspend_awaited(q->intake);
    replica_queue_tell(q->replicas, &d->load, &d->stance);
    steering_report(q, &before, n_given_back, now);
}

/* ---- backend: rabbitmq ---- */

/* Nobody notices if the queue is replaced while the sidecar is not subscribed. Its workers then subscribe again. */
static void look_when_workers_come(struct queue *q, const struct work_stats *work)
{
    struct steering *s = &q->steering;
    bool looks =
        s->held_back && (!work->holds_back || (work->intake_workers > 0 && !s->had_intake_workers));
    s->held_back = work->holds_back;
    s->had_intake_workers = work->intake_workers > 0;
    if (looks)
        survey_look(&q->survey);
}

/* Jobs wait in the intake only while it does not take them all. */
static void size_for_forwarding(struct queue *q)
{
    struct queue_depth_value depth;
    if (q->sm.state != QUEUE_RUNNING)
        return;
    queue_describe_to_intake(q);
    q->backend->ops->size_intake(q->backend, q->intake);
    struct intake_view view = intake_view(q->intake);
    struct intake_order lanes = {
        .limit = view.limit, .lean = COPIER_WINDOW, .is_frozen = view.is_frozen};
    struct backend_stats backend;
    queue_backend_stats(q, &backend);
    look_when_workers_come(q, &backend.work);
    /* Jobs that the proxy has left in spill queues go wherever the workers are. */
    bool is_bypassed = backend.work.holds_back && view.limit == 0;
    spill_steer(q->spill, is_bypassed ? SPILL_RESTORES_UNREAD : SPILL_FEEDS, &lanes);
    bool leaves_jobs = !q->survey.in_doubt && (view.channels_up == 0 || is_nearly_full(q));
    if (!leaves_jobs || !queue_depth_value(q->steering.depth, &depth))
        q->backlog.in_intake = 0;
    else if (q->steering.has_new_answer) /* the jobs of an older one may have been forwarded */
        q->backlog.in_intake = depth.waiting;
    if (leaves_jobs && !q->steering.has_new_answer)
        (void)queue_depth_ask(q->steering.depth, clock_now());
    q->steering.has_new_answer = false;
}

/* ---- events ---- */

static uint64_t jobs_seen(const struct queue *q)
{
    return (q->intake != NULL ? intake_stats(q->intake)->received : 0) +
           q->steering.workers.n_passed_deliveries;
}

uint64_t steering_arrivals(const struct queue *q)
{
    return maximum(jobs_seen(q), q->steering.n_arrived);
}

void steering_review(struct queue *q)
{
    bool has_count = q->steering.has_new_answer;
    struct queue_depth_value depth;
    evtimer_del(q->steering.postponed);
    if (queue_can_hold(q))
        step(q);
    else
        size_for_forwarding(q);
    /* Beside an older count, the jobs that have left RabbitMQ since then would pass for arrivals. */
    if (has_count && queue_depth_value(q->steering.depth, &depth))
        q->steering.n_arrived = jobs_seen(q) + depth.waiting;
    else if (!queue_holds(q) && q->backlog.in_intake == 0)
        q->steering.n_arrived = 0;
}

void steering_review_soon(void *ctx)
{
    const struct queue *q = ctx;
    timer_soon(q->steering.timer);
}

/* A step now and then is enough while the workers are served, whether from a backlog or one job at a time. But while jobs
 * wait, an ack must get its proof even if no further job ends soon. */
void steering_used(void *ctx)
{
    const struct queue *q = ctx;
    const struct hold_decision *d = &q->steering.hold.decision;
    bool is_settled = d->state == HOLD_HOLDING ? link_is_up(q->options.consume)
                                               : d->state == HOLD_PASSING && d->limit > 1;
    mono_t due_in = q->steering.hold.stepped_at + HOLD_STEP_WHILE_SERVING - clock_now();
    if (!is_settled || due_in <= 0)
        steering_review_soon(ctx);
    else if (d->load.waiting > 0 && !evtimer_pending(q->steering.postponed, NULL))
        timer_in(q->steering.postponed, due_in);
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    steering_review(ctx);
}

/* Without workers it stays unnoticed that a single queue is gone, or intake.create would bring it back. */
static void on_answer(void *ctx)
{
    struct queue *q = ctx;
    struct steering *s = &q->steering;
    s->has_new_answer = true;
    if (queue_depth_not_found(s->depth) &&
        (s->hold.workers_since != 0 || q->options.conf->is_listed))
        survey_look(&q->survey);
    steering_review(q);
}

int steering_init(struct queue *q)
{
    struct steering *s = &q->steering;
    hold_init(&s->hold, clock_now());
    s->timer = timer_new(link_base(q->options.consume), on_timer, q);
    s->postponed = timer_new(link_base(q->options.consume), on_timer, q);
    if (s->timer == NULL || s->postponed == NULL ||
        queue_depth_new(q->options.consume, name_of(q), &s->depth) < 0)
        return ERR_NOMEM;
    queue_depth_notify(s->depth, on_answer, q);
    return 0;
}

void steering_fini(struct queue *q)
{
    queue_depth_free(q->steering.depth);
    timer_free(q->steering.timer);
    timer_free(q->steering.postponed);
}
