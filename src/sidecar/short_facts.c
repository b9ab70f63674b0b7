/* Gathers the facts about the short queue: for its marker, for the choice of each job's queue, and for the operator. */
#include "base/num.h"
#include "config/known_rules.h"
#include "core/pipeline/short_jobs.h"
#include "io/amqp/deaths.h"
#include "io/amqp/redelivered.h"
#include "io/os/timer.h"
#include "queue/intake/dead_jobs.h"
#include "restore/restore.h"
#include "sidecar/sidecar_internal.h"

#include <math.h>

struct queue_depth_value short_queue_depth(const struct sidecar *s)
{
    const struct short_queue *q = s->short_queue;
    struct queue_depth_value depth = {0};
    if (q != NULL && headroom_depth(q->headroom, &depth) && q->run != NULL)
        depth.consumers -= depth.consumers > 0;
    return depth;
}

/* ---- for the marker ---- */

/* Without the management API, the operator's word that no policy applies covers this queue too. */
void short_queue_compare_rules(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    const struct work_view *v = &s->rules.view;
    struct queue_facts facts = q->facts;
    if (!queue_check_short_facts(s->queue.check, &facts))
        facts.policies_known = policies_are_waived(s->conf) && v->work->node_digest == 0;
    q->knows_rules = facts.arguments_known && facts.policies_known && v->work->policies_known &&
                     queue_rules_are_current(v->intake);
    q->difference =
        q->knows_rules ? short_queue_difference(v->work, &facts) : (struct short_difference){0};
}

/* A replica that has forwarded few long jobs learns late that its jobs have started, so the operator is told only what the count confirms. */
static double most_waiting_ms(const struct sidecar *s)
{
    struct queue_depth_value depth;
    if (!sidecar_depth(s, &depth) || s->deadlines.longest_ms == 0)
        return HUGE_VAL;
    return (double)(depth.waiting + sidecar_n_unseen(s)) * s->deadlines.longest_ms;
}

static void gather_deadlines(const struct sidecar *s, struct short_facts *f, mono_t now)
{
    const struct short_queue *q = s->short_queue;
    const struct deadlines *rule = &s->deadlines.rule;
    bool are_pending = deadlines_are_pending(rule, now), are_unseen = deadlines_are_unseen(rule);
    f->is_tight =
        are_pending && !are_unseen && deadlines_are_surely_tight(rule, most_waiting_ms(s), now);
    f->has_unknown_jobs = are_unseen || (are_pending && deadlines_are_tight(rule, now));
    f->has_met_short_life = q->has_met_short_life;
    if (q->jobs != NULL && !short_jobs_lives_long_enough(q->jobs, rule->facts.queue_ttl))
        f->is_tight = true;
}

struct short_facts short_queue_gather_facts(const struct sidecar *s, mono_t now)
{
    const struct short_queue *q = s->short_queue;
    const struct conf *conf = s->conf;
    struct queue_depth_value depth = short_queue_depth(s), unused;
    struct short_limit limit = q->jobs != NULL ? q->jobs->facts.limit : (struct short_limit){0};
    struct short_facts f = {
        .workers = {q->roles.only_short.consumers, q->roles.is_short.consumers,
                    q->roles.only_short.n_slow, q->roles.others.workers > 0},
        .is_shadow = conf->mode == CONF_MODE_SHADOW,
        .predicts = conf->mode == CONF_MODE_PREDICTIVE && conf->policy == CONF_POLICY_SEPT,
        .may_declare = conf->amqp.topology == CONF_TOPOLOGY_DECLARE,
        .names_fit = q->names.queue[0] != '\0',
        .is_limited =
            queue_is_bounded(s->rules.view.intake) || queue_is_bounded(s->rules.view.work),
        .is_learning = pipeline_is_learning(s->queue.pipeline) || limit.below_ms == 0,
        .longest_short_ms = fmin(limit.below_ms, limit.typical_ms),
        .longest_ms = s->deadlines.longest_ms,
        .is_declared = q->is_declared,
        .is_refused = q->refusal[0] != '\0' || s->route.fanout[0] == '\0',
        .knows_rules = q->knows_rules,
        .rules_differ = q->difference.what != NULL,
        .is_counted = headroom_depth(q->headroom, &unused),
        .has_new_count = q->has_new_count,
        .ready = depth.waiting,
        .consumers = depth.consumers,
        .served_at = q->jobs != NULL ? q->jobs->moved_at : 0,
        .marker_is_open = q->marker.is_open,
        .is_moving = q->run != NULL,
        .move_has_failed = q->move_has_failed,
    };
    gather_deadlines(s, &f, now);
    return f;
}

/* ---- for the choice of a job's queue ---- */

/* A worker that has not told of itself counts as one slot. */
void short_queue_follow_workers(struct sidecar *s)
{
    struct short_queue *q = s->short_queue;
    struct queue_depth_value work = {0}, depth = short_queue_depth(s);
    if (q->jobs == NULL)
        return;
    (void)headroom_depth(s->headroom, &work);
    struct short_jobs_facts *f = &q->jobs->facts;
    f->short_slots = clamped(maximum(maximum(q->roles.only_short.slots, depth.consumers), 1));
    f->other_slots = clamped(maximum(q->roles.others.slots, work.consumers));
    f->other_slow = q->roles.others.n_slow;
    f->short_ready = depth.waiting;
    f->work_ready = work.waiting;
    f->limit = short_limit_of_predictor(pipeline_predictor(s->queue.pipeline), f->short_slots,
                                        f->other_slots);
}

/* Such a job may have killed its worker, or have been put back because it must wait for another. */
static bool was_delivered(const struct sidecar *s, const struct delivery *d)
{
    struct props props = message_props(&d->message);
    return d->redelivered || is_marked_in_intake(&props) || deaths_show_forwarding(&props) ||
           job_has_come_back(&d->message, s->conf->intake.queue);
}

void short_queue_offer(struct sidecar *s, const struct delivery *d)
{
    struct short_queue *q = s->short_queue;
    if (q->jobs != NULL)
        q->jobs->facts.is_usable = q->decision.sends && publisher_is_up(q->publisher) &&
                                   publisher_has_room(q->publisher, message_bytes(&d->message)) &&
                                   !was_delivered(s, d);
}

/* Such a job need not be among the tight ones, because it may go first. It could still have needed the slot. */
void short_queue_note_life(struct sidecar *s, const struct decision *decision)
{
    struct short_queue *q = s->short_queue;
    if (q->jobs == NULL || short_jobs_lives_long_enough(q->jobs, decision->life.lives_for))
        return;
    q->has_met_short_life = true;
    if (q->marker.is_open)
        timer_soon(s->wake);
}

/* ---- for the operator ---- */

struct short_stats short_queue_stats(const struct sidecar *s)
{
    const struct short_queue *q = s->short_queue;
    if (q == NULL)
        return (struct short_stats){.queue = "", .blocker = ""};
    return (struct short_stats){.present = q->roles.only_short.workers > 0 || q->state.ready > 0 ||
                                           q->is_declared || q->n_moved > 0,
                                .queue = q->names.queue,
                                .is_open = q->marker.is_open,
                                .blocker = short_blocker_words(q->decision.blocker).name,
                                .workers = q->roles.only_short.workers,
                                .depth = short_queue_depth(s),
                                .confirmed = q->n_confirmed,
                                .moved = q->n_moved +
                                         (q->run != NULL ? restore_outcome(q->run).n_moved : 0)};
}

bool short_queue_problem(const struct sidecar *s, struct problem *out)
{
    const struct short_queue *q = s->short_queue;
    if (q == NULL || !q->decision.is_problem)
        return false;
    struct short_words words = short_blocker_words(q->decision.blocker);
    *out = problem_saying(PROBLEM_SHORT_WORKER, words.what);
    out->topic = "a short worker runs all jobs";
    out->fix = words.fix;
    if (q->decision.blocker == SHORT_REFUSED && q->refusal[0] != '\0')
        out->what = q->refusal;
    if (q->decision.blocker == SHORT_DIFFERS && q->difference.what != NULL) {
        out->what = q->difference.what;
        out->fix = q->difference.fix;
    }
    return true;
}
