#include "queue/health_check.h"

#include "core/pipeline/key_name.h"
#include "core/predict/mean_job.h"
#include "queue/queue_impl.h"
#include "queue/backlog_estimate.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Estimating the backlog walks the jobs, so each queue does it only this often, at a random phase of its own. */
#define EVERY (5 * MONO_S)

/* After so many other jobs, the durations of an earlier backlog weigh less than a quarter in an estimate. */
enum { LEFTOVERS_FADE_AFTER = 300 };

static const enum problem_id ids[HEALTH_PROBLEMS] = {
    [HEALTH_NODE_DOWN] = PROBLEM_NODE_DOWN, [HEALTH_NO_WORKERS] = PROBLEM_NO_WORKERS,
    [HEALTH_FAILING] = PROBLEM_FAILING,     [HEALTH_GROWING] = PROBLEM_GROWING,
    [HEALTH_UNORDERED] = PROBLEM_UNORDERED, [HEALTH_HUNG] = PROBLEM_HUNG,
};

void health_check_add_problems(const struct health_check *c, struct problems *out)
{
    const char *whats[HEALTH_PROBLEMS] = {
        [HEALTH_FAILING] = c->failing, [HEALTH_UNORDERED] = c->unordered};
    for (size_t i = 0; i < HEALTH_PROBLEMS; i++) {
        struct problem p = *problem_usual(ids[i]);
        p.what = whats[i] != NULL && whats[i][0] != '\0' ? whats[i] : p.what;
        if (c->health.has[i])
            problems_add(out, &p);
    }
}

const char *health_check_most_urgent(const struct health_check *c)
{
    for (size_t i = 0; i < HEALTH_PROBLEMS; i++)
        if (c->health.has[i])
            return problem_kind(ids[i])->name;
    return NULL;
}

enum problem_id health_check_problem_id(enum health_problem problem)
{
    return ids[problem];
}

/* More workers would not help the jobs that wait for their kind's limit. */
static double lacking_workers(const struct backlog_estimate *s, const struct queue *q)
{
    double n = s->total.waiting - s->n_limited;
    for (size_t i = 0; i < s->inventory.n_kinds; i++) {
        const struct inventory_kind *k = &s->inventory.kinds[i];
        if (k->limit != INVENTORY_NO_LIMIT && (k->limit == 0 || s->slots > 0))
            n -= k->waiting;
    }
    if (q->options.conf->max_running.n > 0) /* the other replicas do not tell their jobs' kinds */
        n -= s->inventory.piles[INVENTORY_REPLICAS].demand.waiting;
    return s->is_known ? n : 0;
}

/* A worker can go on sending its status or heartbeats after it has lost its consumer, so RabbitMQ's count decides. */
static double serving_slots(const struct backlog_estimate *s)
{
    return s->has_no_consumer ? 0 : s->slots;
}

static bool misses_order(const struct backlog_estimate *s, const struct queue *q)
{
    return s->misses_order && q->options.conf->mode != CONF_MODE_SHADOW &&
           s->slots + s->total.waiting > 0;
}

/* The cause may be gone by the time that the operator looks. */
static void name_cause_of_disorder(struct queue *q)
{
    struct problems list;
    queue_list_problems(q, &list);
    for (const struct problem *p = list.v; p < list.v + list.n; p++) {
        if (p->id != PROBLEM_PASSED_ON && p->id != PROBLEM_NOT_FORWARDING &&
            p->id != PROBLEM_LIMITED)
            continue;
        snprintf(q->health_check.unordered, sizeof q->health_check.unordered,
                 "%s (the latest cause: %.400s)", problem_usual(PROBLEM_UNORDERED)->what, p->what);
        return;
    }
}

void health_check_judge(struct queue *q, const struct backlog_estimate *s, mono_t now)
{
    struct health_check *c = &q->health_check;
    struct health_facts facts = {
        .waiting = lacking_workers(s, q),
        /* The slots lack workers that pull over gRPC, and idle ones elsewhere. */
        .workers = serving_slots(s) + (now - s->worker_seen_at < EVERY),
        .n_ended = waits_totals(q->wait_recorder.waits)->n_ended,
        .overdue_for_ms = s->inventory.overdue_for_ms,
        .kinds = waits_kinds(q->wait_recorder.waits),
        .is_unordered = misses_order(s, q),
        .is_node_down = s->is_work_away || facts_of(q)->away,
    };
    const struct kind *failing = health_judge(&c->health, &facts, now);
    if (c->health.has[HEALTH_NO_WORKERS]) /* that is why no report has come */
        q->advice.no_reports = NULL;
    if (failing == NULL)
        return;
    struct key key = {.n = failing->n_key};
    char name[KEY_PRINT_BYTES];
    memcpy(key.raw, failing->key, key.n);
    key_name_print(&key, name);
    snprintf(c->failing, sizeof c->failing,
             "the kind %s keeps failing, at least once for every five jobs in the last minutes",
             key_name_shown(name));
}

void health_check_init(struct health_check *c, const struct hb_predictor *predictor)
{
    *c = (struct health_check){.oldest_ms = figure_right(-1),
                               .unwatched_until = MONO_NEVER,
                               .began_untaught = predictor_mean_job_ms(predictor, HUGE_VAL) < 0};
}

static void watch(struct queue *q, mono_t now)
{
    struct health_check *c = &q->health_check;
    struct queue_sight sight = q->ops->sight(q);
    bool sees = sight.is_counted && sight.sees_arrivals && !queue_is_unanswered(q);
    c->has_missed_jobs |=
        c->unwatched_until == MONO_NEVER && sight.n_workers + c->n_workers > 0 &&
        (queue_backlog(q) + waits_last(q->wait_recorder.waits) > 0 || !c->began_untaught);
    /* A worker can end before it has sent its last reports. */
    c->has_missed_jobs |=
        sight.n_workers < c->n_workers && waits_n_open_since(q->wait_recorder.waits, 0) > 0;
    c->unwatched_until = sees ? mono_min(c->unwatched_until, now) : MONO_NEVER;
    if (sight.n_workers != c->n_workers)
        c->staffed_at = now;
    if (!sees || c->staffed_at == now)
        c->n_ended_then = waits_totals(q->wait_recorder.waits)->n_ended;
    c->n_workers = sight.n_workers;
    c->has_learned_from_leftovers |= c->began_untaught && sight.has_inherited;
    c->has_learned_from_leftovers &=
        !sight.is_counted || queue_backlog(q) > 0 ||
        waits_totals(q->wait_recorder.waits)->n_ended < LEFTOVERS_FADE_AFTER;
}

/* A backlog that has begun since the latest backlog estimate is no older than that. */
struct figure health_check_oldest_ms(const struct health_check *c, struct figure backlog,
                                     mono_t now)
{
    if (backlog.value <= 0)
        return backlog.is == FIGURE_RIGHT ? figure_right(-1) : backlog;
    if (c->taken_at == 0)
        return figure_at_least(0, FIGURE_UNWATCHED);
    if (c->oldest_ms.value < 0)
        return c->oldest_ms.is == FIGURE_RIGHT
                   ? figure_at_most(mono_to_ms(now - c->taken_at), FIGURE_UNWATCHED)
                   : c->oldest_ms;
    struct figure age = c->oldest_ms;
    age.value += mono_to_ms(now - c->taken_at);
    return age;
}

void health_check_tick(struct queue *q, mono_t now)
{
    watch(q, now);
    struct backlog_estimate *s = now >= q->health_check.due_at ? malloc(sizeof *s) : NULL;
    if (s == NULL)
        return;
    q->health_check.due_at =
        now + EVERY - (mono_t)(((uint64_t)now + q->wait_recorder.seed.k0) % EVERY);
    backlog_estimate_take(s, q, now);
    if (misses_order(s, q))
        name_cause_of_disorder(q);
    health_check_judge(q, s, now);
    q->health_check.oldest_ms = s->inventory.figures.oldest_ms;
    q->health_check.taken_at = now;
    q->health_check.is_rid_of_inherited |= s->is_known && !s->has_inherited;
    free(s);
}
