/*
 * Decides for each delivery whether it goes to the backend or to a lane.
 *
 * A window that is full of long jobs hides the short ones behind them in RabbitMQ. Moving jobs to the lanes frees
 * the window, so the intake reads on and reaches every job. Each lane's oldest jobs come back to the scheduler
 * (core/spill/lanes.h), which thus chooses among the heads of all sizes while its memory stays bounded.
 *
 * Spilling is only an optimisation, so every doubt keeps the job: a missing lane, a refused copy or a stuck writer
 * all end in INTAKE_SUBMIT. A job waits (INTAKE_WAIT) only for something that ends soon, which is a confirm from a
 * writer that is not stuck, or the first count of the lanes. So a fault of the spill queues costs order, but does
 * not stop the workers.
 */
#include "proxy/spill/spill_internal.h"

#include "core/broker/owner.h"
#include "core/predict/value_key.h"
#include "base/num.h"

/* How long redelivered jobs wait for the oldest spilled jobs to show. */
#define CATCH_UP_FOR (2 * MONO_S)
/* A copy stores its arrival in whole milliseconds. */
#define ROUNDING (2 * MONO_MS)

/* A job that stays in the intake's scheduler needs a place: in the window, or in the quota of a lane. The intake has a
 * tally for each. A job without a place takes the room of the jobs in transit, and spilling stops when none is left. So
 * spill_clear_overflow asks again about every job that has no place, whatever kept it from leaving. Only a job with a delivery
 * count always stays, and starts first. */
enum { IN_WINDOW = SPILL_LANES };
static_assert((int)IN_WINDOW < (int)INTAKE_TALLIES, "the intake has room for each tally");

static const struct store_lane *stored(const struct lane *lane)
{
    return &lane->spill->store.lanes[lane->index];
}

uint64_t lane_length(const struct lane *lane)
{
    int64_t all = stored(lane)->ready;
    if (lane->reader != NULL)
        all += (int64_t)(intake_stats(lane->reader)->unacked - intake_stats(lane->reader)->in_hand);
    if (lane->writer != NULL)
        all += (int64_t)copier_pending(lane->writer);
    return all > 0 ? (uint64_t)all : 0;
}

bool lane_has_backlog(const struct lane *lane)
{
    int64_t ready = stored(lane)->ready;
    if (lane->reader == NULL)
        return ready > 0;
    return lane_length(lane) > lane->spill->o.conf->spill.window ||
           (ready > 0 && intake_is_full(lane->reader));
}

/* What the intake takes beyond its window: the jobs on their way to a lane, and the lanes' quotas. */
static uint32_t transit(const struct spill *s)
{
    return s->o.conf->spill.unconfirmed + spill_quotas(conf_intake_window(s->o.conf));
}

/* RabbitMQ counts only the intake's ready messages. Harbinger keeps at most as many again, spilled or held. See
 * `a_length_limit_counts_only_ready_jobs_and_drops_a_requeued_one_first` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
static bool is_at_length_limit(const struct spill *s)
{
    const struct queue_facts *f = s->o.facts;
    if (!f->max_length.is_set && !f->max_length_bytes.is_set)
        return false;
    double kept = (double)(s->o.backlog->spilled + s->n_unconfirmed + spill_unacked(s) +
                           conf_intake_window(s->o.conf) + transit(s));
    return (f->max_length.is_set && kept >= (double)f->max_length.value) ||
           (f->max_length_bytes.is_set &&
            kept * s->mean_bytes >= (double)f->max_length_bytes.value);
}

const char *spill_forbidden(const struct spill *s)
{
    if (s->o.conf->mode != CONF_MODE_PREDICTIVE)
        return "jobs are spilled only in predictive mode";
    if (s->o.facts->auto_delete)
        return "the intake is auto-delete, and its spilled jobs would outlive it";
    if (s->o.facts->single_active)
        return "the intake has a single active consumer, so its jobs keep their order";
    if (is_at_length_limit(s))
        return "the spilled jobs have reached the intake's length limit";
    return NULL;
}

static bool is_open(const struct spill *s)
{
    return s->o.conf->spill.enabled && s->mode == SPILL_FEEDS && !s->draining &&
           s->purged_at == 0 && spill_forbidden(s) == NULL;
}

/* A job with a priority of its own must not queue behind jobs of another priority. */
static bool can_leave(const struct spill *s, const struct delivery *d, const struct job *job)
{
    struct queue_priorities p = queue_priorities_of(s->o.facts, link_server_version(s->o.consume));
    return !d->uncopyable && queue_priority_rank(p, job->has_priority ? job->priority : -1) ==
                                 queue_priority_rank(p, -1);
}

static bool is_stuck(const struct lane *lane)
{
    return lane->writer != NULL && copier_stuck(lane->writer) > 0;
}

static bool accepts(const struct lane *lane)
{
    return stored(lane)->exists &&
           (lane->writer == NULL || (copier_accepts(lane->writer) && !is_stuck(lane)));
}

/* A small window has no room for the quotas of all lanes, and they must not take that of the jobs in transit. */
static bool are_quotas_used(const struct spill *s)
{
    uint32_t n = 0;
    for (unsigned k = 0; k < SPILL_LANES; k++)
        n += minimum(intake_tally(s->intake, k), SPILL_QUOTA);
    return n >= spill_quotas(conf_intake_window(s->o.conf));
}

/* Describes the window and the lanes for spill_choose. Returns whether any job could leave. */
static bool fill_view(const struct spill *s, struct spill_view *view)
{
    bool by_bytes = intake_is_crowded_by_bytes(s->intake);
    bool any = view->is_crowded = by_bytes || intake_is_crowded(s->intake);
    bool has_no_quota = by_bytes || (view->is_crowded && are_quotas_used(s));
    for (unsigned k = SPILL_LANES; k < SPILL_FIRST_PAUSED; k++)
        any = any || lane_has_backlog(&s->lanes[k]);
    for (unsigned k = 0; k < SPILL_LANES; k++) {
        view->lanes[k] =
            (struct spill_lane){.has_backlog = lane_has_backlog(&s->lanes[k]),
                                .newest_at = s->lanes[k].newest_at,
                                .n_kept = has_no_quota ? SPILL_QUOTA : intake_tally(s->intake, k)};
        any = any || view->lanes[k].has_backlog;
    }
    return any;
}

static struct spill_job judge(const struct spill *s, const struct delivery *d,
                              const struct job *job, unsigned from, mono_t now,
                              struct decision *decision)
{
    pipeline_decide(s->o.pipeline, job, now, decision);
    /* A new value's parent is its kind, whose estimate is good enough to choose a lane. */
    bool has_value = value_key_hash((struct hb_key){decision->key.raw, decision->key.n}) != 0;
    bool is_known = decision->prediction.has_estimate &&
                    (has_value || decision->prediction.reason != HB_FAMILY);
    return (struct spill_job){.estimate_ms = is_known ? decision->estimate_ms : -1,
                              .arrived_at = d->queued_at != 0 ? d->queued_at : d->received_at,
                              .from = from,
                              .is_redelivered = d->redelivered};
}

static void note_estimate(struct lane *lane, double estimate_ms)
{
    if (estimate_ms >= 0)
        lane->mean_ms += (estimate_ms - lane->mean_ms) / (lane->mean_ms > 0 ? 256 : 1);
}

static enum intake_turn send_to(struct lane *lane, struct delivery *d, const struct spill_job *job)
{
    struct spill *s = lane->spill;
    if (!accepts(lane) || !spill_open_lane(lane))
        return INTAKE_SUBMIT;
    if (s->n_unconfirmed >= s->o.conf->spill.unconfirmed) {
        bool any_stuck = false;
        for (unsigned k = 0; k < SPILL_QUEUES; k++)
            any_stuck = any_stuck || is_stuck(&s->lanes[k]);
        s->must_pump = true;
        return any_stuck ? INTAKE_SUBMIT : INTAKE_WAIT;
    }
    struct copier_item item = delivery_item(d);
    /* A quorum queue keeps even a transient job through a restart, and an existing spill queue may be classic. */
    item.persist = s->store.facts->type != TOPOLOGY_CLASSIC;
    if (copier_put(lane->writer, &item) < 0)
        return INTAKE_SUBMIT;
    s->n_unconfirmed++;
    lane->newest_at = mono_max(job->arrived_at, lane->newest_at);
    note_estimate(lane, job->estimate_ms);
    delivery_move(d, PLACE_SPILLING);
    return INTAKE_DIVERTED;
}

/* ---- paused kinds ---- */

/* Returns the lane that the job can enter because its kind is paused, or NULL. Whatever keeps other jobs from being spilled
 * is there to let them start in time, so it does not apply. */
static struct lane *pause_lane_of(struct spill *s, const struct delivery *d, const struct job *job,
                                  mono_t now)
{
    if (s->swept == 0 || d->uncopyable || d->awaits_redelivery)
        return NULL;
    struct key key = pipeline_key(s->o.pipeline, job, now);
    struct text kind = scheduler_kind_of((struct hb_key){key.raw, key.n});
    for (unsigned k = SPILL_FIRST_PAUSED; k < SPILL_QUEUES; k++) {
        const char *paused = s->o.pauses->kinds[k - SPILL_FIRST_PAUSED];
        if (s->swept & spill_pause_bit(k) && paused != NULL && text_is(kind, paused))
            return &s->lanes[k];
    }
    return NULL;
}

/* If the job has to stay, the later ones of its kind stay behind it until the next sweep. */
static enum intake_turn put_aside(struct lane *lane, struct delivery *d)
{
    struct spill *s = lane->spill;
    enum intake_turn turn = s->draining || s->purged_at != 0
                                ? INTAKE_SUBMIT
                                : send_to(lane, d, &(struct spill_job){.estimate_ms = -1});
    if (turn == INTAKE_SUBMIT)
        s->swept &= ~spill_pause_bit(lane->index);
    return turn;
}

static bool is_paused(void *ctx, struct delivery *d, const struct job *job, mono_t now)
{
    return pause_lane_of(ctx, d, job, now) != NULL;
}

/* Looking at all jobs is costly, so it is done only for a lane that has just opened, or whose kind has jobs at its gate. */
static void sweep(struct spill *s)
{
    unsigned before = s->swept;
    bool has_gated = false;
    s->swept = 0;
    for (unsigned k = SPILL_FIRST_PAUSED; k < SPILL_QUEUES && !s->draining && s->purged_at == 0;
         k++) {
        const char *kind = s->o.pauses->kinds[k - SPILL_FIRST_PAUSED];
        struct kind_usage usage = {0};
        if (kind == NULL || !accepts(&s->lanes[k]))
            continue;
        s->swept |= spill_pause_bit(k);
        (void)broker_limit_of(scheduler_broker(s->o.scheduler), text_of(kind), &usage);
        has_gated = has_gated || usage.n_gated > 0;
    }
    if (!has_gated && (s->swept & ~before) == 0)
        return;
    for (unsigned k = 0; k < SPILL_QUEUES; k++) /* their jobs are the older ones */
        if (s->lanes[k].reader != NULL)
            intake_divert_again(s->lanes[k].reader, is_paused, s);
    intake_divert_again(s->intake, is_paused, s);
}

/* ---- other jobs ---- */

/* Returns the arrival of the oldest spilled job, 0 if there is none, or MONO_NEVER if that is about to show. */
static mono_t oldest_spilled(const struct spill *s, mono_t now)
{
    bool is_patient = now - s->mode_since < CATCH_UP_FOR;
    mono_t oldest = 0;
    if (!s->store.has_counted && s->o.conf->spill.enabled && is_patient)
        return MONO_NEVER;
    for (unsigned k = 0; s->o.backlog->spilled > 0 && k < SPILL_FIRST_PAUSED; k++) {
        const struct lane *lane = &s->lanes[k];
        if (lane->oldest_at == 0 && stored(lane)->ready > 0 && is_patient)
            return MONO_NEVER;
        if (lane->oldest_at != 0 && (oldest == 0 || lane->oldest_at < oldest))
            oldest = lane->oldest_at;
    }
    return oldest;
}

static enum intake_turn keep(struct delivery *d, unsigned place)
{
    delivery_tally(d, place);
    return INTAKE_SUBMIT;
}

static bool is_crowded(const struct spill *s)
{
    return intake_is_crowded(s->intake) || intake_is_crowded_by_bytes(s->intake);
}

/* For a job that cannot be spilled at the moment. It gets a place only if the window has one. */
static enum intake_turn postpone(const struct spill *s, struct delivery *d)
{
    return is_crowded(s) ? INTAKE_SUBMIT : keep(d, IN_WINDOW);
}

enum intake_turn spill_divert(struct spill *s, struct delivery *d, const struct job *job,
                              mono_t now)
{
    struct spill_view view;
    if (s == NULL)
        return INTAKE_SUBMIT;
    struct lane *paused = pause_lane_of(s, d, job, now);
    if (paused != NULL)
        return put_aside(paused, d);
    if (delivery_was_returned(d))
        return INTAKE_SUBMIT;
    if (s->store.is_absent || s->mode != SPILL_FEEDS)
        return postpone(s, d);
    /* A redelivered job was in a window before, probably ahead of the spilled ones. It has no record of its arrival,
     * so it takes that of the oldest spilled job. */
    if (d->redelivered && d->queued_at == 0) {
        mono_t oldest = oldest_spilled(s, now);
        s->must_pump = s->must_pump || oldest == MONO_NEVER;
        if (oldest == MONO_NEVER)
            return INTAKE_WAIT;
        d->queued_at = oldest;
    }
    s->mean_bytes += ((double)job->body_bytes - s->mean_bytes) / (s->mean_bytes > 0 ? 256 : 1);
    bool is_filling = intake_is_filling(s->intake);
    if (!(fill_view(s, &view) || is_filling) || !can_leave(s, d, job))
        return keep(d, IN_WINDOW);
    if (!is_open(s) || d->awaits_redelivery)
        return postpone(s, d);
    if (view.is_crowded)
        intake_allow_transit(s->intake, transit(s));
    if (d->redelivered && !view.is_crowded) /* it keeps its place ahead of the spilled jobs */
        return keep(d, IN_WINDOW);
    struct decision decision;
    struct spill_job judged = judge(s, d, job, SPILL_NOWHERE, now, &decision);
    struct crowd_job crowd = crowding_judge(s, job, &decision, SPILL_NOWHERE);
    unsigned to = crowding_choose(s, &crowd);
    if (to == SPILL_NOWHERE)
        return keep(d, IN_WINDOW);
    /* A flood leaves the last quarter of the window to the other tenants. */
    view.is_crowded = view.is_crowded || (is_filling && crowd.tenant != 0);
    if (to == SPILL_BY_SIZE && (to = spill_choose(&view, &judged)) == SPILL_NOWHERE)
        return keep(d, is_filling ? spill_lane_of(judged.estimate_ms) : IN_WINDOW);
    bool is_new = d->queued_at == 0;
    crowding_claim(s, to, &crowd);
    enum intake_turn turn = send_to(&s->lanes[to], d, &judged);
    if (turn == INTAKE_DIVERTED && is_new)
        pipeline_note_arrival(s->o.pipeline, &decision);
    return turn == INTAKE_SUBMIT ? postpone(s, d) : turn;
}

static bool lacks_place(void *ctx, struct delivery *d, const struct job *job, mono_t now)
{
    return d->tally == 0 && !d->awaits_redelivery && !delivery_was_returned(d);
}

/* Whether more jobs are kept than have a place. */
static bool has_overflowed(const struct spill *s)
{
    const struct intake_stats *stats = intake_stats(s->intake);
    size_t accounted = stats->in_hand + stats->spilling + stats->waiting;
    for (unsigned place = 0; place <= IN_WINDOW; place++)
        accounted += intake_tally(s->intake, place);
    return stats->unacked > accounted;
}

void spill_clear_overflow(struct spill *s)
{
    sweep(s);
    if (!is_open(s) || !is_crowded(s))
        return;
    intake_allow_transit(s->intake, transit(s));
    bool any_accepts = false;
    for (unsigned k = 0; k < SPILL_FIRST_PAUSED; k++)
        any_accepts = any_accepts || accepts(&s->lanes[k]);
    if (any_accepts && has_overflowed(s))
        intake_divert_again(s->intake, lacks_place, NULL);
}

/* Returns the lane that a job from this lane moves to, or SPILL_NOWHERE. */
static unsigned next_lane(struct lane *lane, const struct delivery *d, const struct job *job,
                          mono_t now, struct spill_job *judged)
{
    struct spill *s = lane->spill;
    struct spill_view view;
    if (!is_open(s) || !lane_has_backlog(lane) || d->awaits_redelivery || !can_leave(s, d, job))
        return SPILL_NOWHERE;
    (void)fill_view(s, &view);
    struct decision decision;
    *judged = judge(s, d, job, lane->index, now, &decision);
    struct crowd_job crowd = crowding_judge(s, job, &decision, lane->index);
    unsigned to = crowding_choose(s, &crowd);
    if (to == SPILL_BY_SIZE)
        to = spill_choose(&view, judged);
    crowding_claim(s, to != SPILL_NOWHERE ? to : lane->index, &crowd);
    if (to == SPILL_NOWHERE)
        note_estimate(lane, judged->estimate_ms);
    return to != SPILL_NOWHERE && accepts(&s->lanes[to]) ? to : SPILL_NOWHERE;
}

bool lane_would_move(void *ctx, struct delivery *d, const struct job *job, mono_t now)
{
    struct spill_job judged;
    return !delivery_was_returned(d) && next_lane(ctx, d, job, now, &judged) != SPILL_NOWHERE;
}

enum intake_turn lane_divert(void *ctx, struct delivery *d, const struct job *job, mono_t now)
{
    struct lane *lane = ctx;
    struct spill *s = lane->spill;
    struct spill_job judged;
    spill_count(s);
    if (s->purged_at != 0 && d->received_at <= s->purged_at + ROUNDING) {
        delivery_end(d, END_PURGED);
        return INTAKE_DIVERTED;
    }
    struct lane *paused = pause_lane_of(s, d, job, now);
    if (paused != NULL)
        return put_aside(paused, d);
    if (spill_restores(s)) {
        delivery_end(d, END_RESTORED);
        return INTAKE_DIVERTED;
    }
    /* Stored arrival times are rounded, so they would shuffle the jobs of a burst. */
    if (lane->index >= SPILL_FIRST_PAUSED && d->queued_at != 0)
        d->queued_at = lane->newest_at = mono_max(d->queued_at, lane->newest_at + 1);
    if (lane->oldest_at == 0) {
        lane->oldest_at = d->received_at;
        spill_pump_soon(s);
    }
    unsigned to = next_lane(lane, d, job, now, &judged);
    return to != SPILL_NOWHERE ? send_to(&s->lanes[to], d, &judged) : INTAKE_SUBMIT;
}
