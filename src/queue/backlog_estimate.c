#include "queue/backlog_estimate.h"

#include "base/num.h"
#include "queue/queue_impl.h"

#include <math.h>
#include <stdlib.h>

/* A deep backlog takes longer to walk, and its figure changes more slowly. */
#define REST_PER_JOB (200 * MONO_US)
#define LONGEST_REST (10 * MONO_S)

/* ---- this daemon's jobs ---- */

static void begin(struct inventory *inv, const struct queue *q, mono_t now)
{
    inventory_init(inv, pipeline_predictor(q->pipeline), q->wait_recorder.waits,
                   q->wait_recorder.seed, now);
    inv->has_learned_from_leftovers = q->health_check.has_learned_from_leftovers;
}

static struct demand take_own(struct inventory *inv, const struct queue *q)
{
    q->ops->add_jobs(q, inv);
    return forecast_own_demand(inv);
}

/* Each replica knows the whole registry, so its jobs are no part of what is told. */
void backlog_estimate_tell_replicas(struct queue *q, mono_t now)
{
    bool is_due = now >= q->tells_demand_at && replica_queue_stats(q->replicas).peers > 0;
    struct inventory *inv = is_due ? malloc(sizeof *inv) : NULL;
    if (inv == NULL)
        return;
    begin(inv, q, now);
    struct demand own = take_own(inv, q);
    free(inv);
    replica_queue_tell_demand(q->replicas, own);
    q->tells_demand_at = now + mono_min((mono_t)own.waiting * REST_PER_JOB, LONGEST_REST);
}

/* ---- the whole queue ---- */

/* Every replica sees the same jobs in RabbitMQ, so they are no part of a replica's own demand. */
static void add_rabbitmq(struct backlog_estimate *s, const struct queue *q)
{
    struct inventory *inv = &s->inventory;
    demand_add(&s->total, inventory_add_unseen(inv, INVENTORY_INTAKE, (double)q->in_intake));
    demand_add(&s->total, inv->piles[INVENTORY_SPILLED].demand);
}

struct demand backlog_estimate_add_daemons(struct backlog_estimate *s, const struct queue *q)
{
    s->own = s->total = take_own(&s->inventory, q);
    struct demand of_peers = replica_queue_demand_of_peers(q->replicas);
    demand_add(&s->total, of_peers);
    return of_peers;
}

/* A worker that has lost its consumer may have died with its jobs, and stays listed for a while. */
static struct figure of_workers(const struct backlog_estimate *s, double n)
{
    if (s->is_unanswered && !s->sees_workers)
        return figure_unknown(FIGURE_NO_ANSWER);
    return s->forecast.has_leavers && n > 0 ? figure_at_most(n, FIGURE_LEAVING_WORKERS)
                                            : figure_right(n);
}

/* Jobs that seem to wait inside a worker may be running, and a worker that tells nothing may have any number of slots. */
static void allow_for_pools(struct backlog_estimate *s)
{
    struct figure *const figures[] = {&s->figures.slots, &s->figures.running, &s->figures.busy};
    bool may_run_more =
        s->unlisted_consumers > 0 || (s->registry.guesses_slots && s->forecast.n_prefetched > 0);
    bool may_have_more = s->registry.guesses_slots || s->registry.may_have_more;
    for (size_t i = 0; i < (may_run_more ? ARRAY_SIZE(figures) : may_have_more); i++)
        if (figures[i]->is == FIGURE_RIGHT)
            *figures[i] = figure_at_least(figures[i]->value, FIGURE_GUESSED_SLOTS);
}

static void tally_workers(struct backlog_estimate *s)
{
    double busy = fmin(s->total.running + s->n_busy_elsewhere, s->slots);
    s->figures = (struct backlog_estimate_figures){of_workers(s, s->total.running),
                                                   of_workers(s, s->slots), of_workers(s, busy)};
    if (s->registry.has_freed_slots && s->total.waiting >= 0.5 &&
        s->figures.running.is == FIGURE_RIGHT)
        s->figures.running = figure_at_least(s->total.running, FIGURE_INSIDE_WORKERS);
    if (s->registry.is_shared && busy < s->slots && s->registry.pooled == 0)
        s->figures.busy = s->figures.slots.is == FIGURE_RIGHT
                              ? figure_at_least(busy, FIGURE_SHARED_WORKERS)
                              : s->figures.slots;
}

/* Nothing tells what has become of the jobs meanwhile. */
static void drop_waiting(struct inventory *inv)
{
    struct figure unknown = figure_unknown(FIGURE_NO_ANSWER);
    inv->figures = (struct inventory_figures){unknown, unknown, unknown, unknown};
    for (size_t i = 0; i < INVENTORY_PLACES; i++)
        inv->piles[i].demand = (struct demand){0};
    inv->n_kinds = 0;
}

void backlog_estimate_take(struct backlog_estimate *out, const struct queue *q, mono_t now)
{
    struct figure backlog = queue_backlog_figure(q);
    *out = (struct backlog_estimate){.n_peers = replica_queue_stats(q->replicas).peers,
                                     .is_unanswered = backlog.reason == FIGURE_NO_ANSWER,
                                     .is_known = link_is_up(q->options.consume) && q->has_tried,
                                     .is_ordered = q->options.conf->mode != CONF_MODE_SHADOW,
                                     .staffed_at = q->health_check.staffed_at,
                                     .doubts = {.unwatched_until = q->health_check.unwatched_until,
                                                .is_uncounted = backlog.is != FIGURE_RIGHT}};
    begin(&out->inventory, q, now);
    q->ops->estimate_backlog(q, out);
    add_rabbitmq(out, q);
    out->is_known = (out->is_known || queue_has_no_intake(q)) && !out->is_unanswered;
    /* Without RabbitMQ no job runs in any order, and the queue is not ready. */
    out->misses_order = out->misses_order && link_is_up(q->options.consume);
    double here = out->sees_workers ? out->own.running : out->total.running;
    out->own_slots = fmax(out->slots, here);
    out->slots = out->own_slots + out->total.running - here;
    tally_workers(out);
    allow_for_pools(out);
    if (out->is_unanswered)
        drop_waiting(&out->inventory);
    else
        tally_waiting(&out->inventory, out->total, out->doubts);
}

struct figure backlog_estimate_wanted_slots(const struct backlog_estimate *s)
{
    return s->is_known ? figure_right(demand_wanted_slots(s->total))
                       : figure_unknown(s->is_unanswered ? FIGURE_NO_ANSWER : FIGURE_UNCOUNTED);
}

void backlog_estimate_forecast(struct backlog_estimate *s)
{
    if (s->is_unanswered)
        return;
    double seen_slots = s->own_slots / (s->sees_workers ? 1 : s->n_peers + 1);
    struct forecast_facts facts = s->forecast;
    facts.own_slots = s->has_no_consumer ? 0 : s->own_slots;
    facts.all_slots = s->has_no_consumer ? 0 : s->slots;
    facts.n_uncounted = s->doubts.n_prefetched;
    facts.pace =
        forecast_pace(&s->inventory, s->total, seen_slots, s->staffed_at, s->registry.is_shared);
    forecast_finish(&s->inventory, s->total, facts);
}
