#include "core/replica/share.h"
#include "base/num.h"

#include <math.h>

#define MEMORY_S     10.0 /* the time constant of a measurement */
#define LONGEST_STEP (2 * MONO_S)
#define PRIOR_JOBS   3.0 /* a replica counts as average until it has finished more jobs than this */

/* An excess that the workers clear sooner is not worth a round trip. The other replicas' figures are also
 * too old to prove it. */
#define WORTH_MOVING_S 1.0

#define CAP_TAKES_EFFECT (200 * MONO_MS)
#define OTHERS_ANSWER \
    (700 * MONO_MS)                /* until their figures include the jobs that were given back */
#define CAP_OUTLASTS (10 * MONO_S) /* the backlog */

/* The measurement fades only while workers are busy, so an idle replica remembers its speed. */
void share_measure(struct share *s, uint64_t n_finished, uint64_t in_flight, mono_t now)
{
    mono_t step = now - s->measured_at;
    double done = (double)(n_finished - s->n_finished), step_s = (double)step / (double)MONO_S;
    s->n_finished = n_finished;
    s->measured_at = now;
    if (step > LONGEST_STEP || (done == 0 && in_flight == 0))
        return;
    double kept = exp(-step_s / MEMORY_S);
    s->done = s->done * kept + done;
    s->busy_s = s->busy_s * kept + (double)in_flight * step_s;
}

/* Sums over the replicas that take part, including this one. */
struct totals {
    double slots, held, done, busy_s, capacity;
    double room;      /* of the other replicas that are not capped */
    bool has_leader;  /* there is such a replica */
    bool one_is_idle; /* it has room and free slots, and no waiting job */
};

/* Capacities are relative: a slot of average speed counts as 1. */
static double capacity_of(const struct replica_load *l, const struct totals *t)
{
    if (t->done < PRIOR_JOBS || t->busy_s <= 0)
        return l->slots;
    double expected = t->done * (l->busy_s / t->busy_s);
    return l->slots * (l->done + PRIOR_JOBS) / (expected + PRIOR_JOBS);
}

static void add(struct totals *t, const struct replica_load *l)
{
    t->slots += l->slots;
    t->held += l->held;
    t->done += l->done;
    t->busy_s += l->busy_s;
}

static struct totals totals_of(const struct share_view *v)
{
    struct totals t = {0};
    add(&t, &v->own);
    for (size_t i = 0; i < v->n_others; i++) {
        const struct replica_load *l = &v->others[i];
        if (l->slots == 0)
            continue;
        add(&t, l);
        if (l->capped)
            continue;
        t.has_leader = true;
        t.room += l->room;
        t.one_is_idle = t.one_is_idle || (l->room > 0 && l->waiting == 0 && l->held < l->slots);
    }
    t.capacity = capacity_of(&v->own, &t);
    for (size_t i = 0; i < v->n_others; i++)
        t.capacity += capacity_of(&v->others[i], &t);
    return t;
}

static uint32_t fair_share(const struct share_view *v, const struct totals *t)
{
    if (v->own.slots == 0)
        return 0;
    double backlog = fmax(t->held - t->slots, 0);
    double fair = v->own.slots + round(backlog * capacity_of(&v->own, t) / t->capacity);
    return (uint32_t)fmin(fair, UINT32_MAX);
}

/* Returns the waiting jobs above the share, or 0 if they are too few to act on. */
static uint32_t excess_of(const struct replica_load *own, uint32_t fair, const struct totals *t)
{
    uint32_t excess = without(own->held, fair);
    if (excess > own->waiting)
        excess = own->waiting;
    double per_s = own->busy_s > 0 ? own->slots * own->done / own->busy_s : 0;
    bool matters = excess > fair / 2 || t->one_is_idle;
    return matters && excess > per_s * WORTH_MOVING_S ? excess : 0;
}

/* Each change of the cap replaces a subscription at RabbitMQ, so small ones are skipped. */
static bool is_close(uint32_t cap, uint32_t fair)
{
    return fair >= cap - cap / 4 && fair <= (uint64_t)cap + cap / 4;
}

/* Whether a cap keeps jobs out that this replica should have, or has nothing left to regulate. */
static bool cap_is_useless(const struct share *s, const struct share_view *v, uint32_t fair,
                           mono_t now)
{
    bool is_short = v->own.held < s->cap && v->own.held < fair - fair / 3 && s->backlog_at == now;
    return is_short || now - s->backlog_at >= CAP_OUTLASTS;
}

uint32_t share_decide(struct share *s, const struct share_view *v, mono_t now)
{
    struct totals t = totals_of(v);
    uint32_t fair = fair_share(v, &t), excess = excess_of(&v->own, fair, &t);
    if (t.held > t.slots || excess > 0)
        s->backlog_at = now;
    if (fair == 0 || fair >= v->limit || !t.has_leader ||
        (excess == 0 && (s->cap == 0 || cap_is_useless(s, v, fair, now)))) {
        s->cap = 0;
        return 0;
    }
    if (s->cap == 0 || !is_close(s->cap, fair) || s->cap < v->own.slots) {
        if (s->cap == 0 || fair < s->cap)
            s->give_back_at = mono_max(s->give_back_at, now + CAP_TAKES_EFFECT);
        s->cap = fair;
    }
    if (now < s->give_back_at || v->own.held <= s->cap)
        return 0;
    uint32_t n = (uint32_t)fmin(fmin(excess, v->own.held - s->cap), t.room);
    if (n > 0)
        s->give_back_at = now + OTHERS_ANSWER;
    return n;
}
