#include "core/policy/reserve.h"

#include <math.h>

/* A class is short if its middle is below 1 / SHORT_RATIO of the typical job. */
#define SHORT_RATIO 20
#define HALF_CLASS  1.2247 /* the square root of the ratio between two classes */

/* By Erlang C, half a spare slot keeps 99 % of the waits below ten short jobs, for any number of slots. */
#define SPARE_SLOTS 0.5
enum { SLOTS_PER_KEPT = 4 };

/* The limits beyond which the reserve is lent. */
#define MOST_LONG_LOAD 0.9 /* of the slots that long jobs may use */
#define MOST_BACKLOG   8   /* typical jobs */
#define QUIET_GAPS     10  /* mean gaps between short jobs */

/* Arrivals fade by a fifth every 2,048 jobs, as those that decide the cap do. */
#define FADE       0.8
#define FADE_EVERY 2048.0

/* Sizing costs a pass over the classes, so it follows each arrival only in a class that is still rare. */
enum { SIZE_EVERY = 32, LEAST_ARRIVALS = 64 };

const char *reserve_state_name(enum reserve_state state)
{
#define RESERVE_STATE_NAME(name, word) [name] = (word),
    static const char *const names[] = {RESERVE_STATE_MAP(RESERVE_STATE_NAME)};
#undef RESERVE_STATE_NAME
    return names[state];
}

void reserve_set(struct reserve *r, int wanted, const struct hb_workload *workload)
{
    if (r->wanted == 0 || wanted == 0)
        *r = (struct reserve){0};
    r->wanted = wanted;
    r->workload = workload;
}

/* ---- the arrivals ---- */

static double span_ms(const struct reserve *r, mono_t now)
{
    return r->span_ms + mono_to_ms(now - r->sized_at);
}

static void fade(struct reserve *r, mono_t now)
{
    double factor = pow(FADE, (double)(r->n_arrived - r->sized_after) / FADE_EVERY);
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        r->n[i] *= factor;
        r->estimates_ms[i] *= factor;
    }
    r->n_guessed *= factor;
    r->span_ms = factor * span_ms(r, now);
    r->sized_at = now;
    r->sized_after = r->n_arrived;
}

/* A job without an estimate is long, and costs as much as the mean job. */
static void size_up(struct reserve *r)
{
    double work_ms[HB_SIZE_CLASSES] = {0}, all_ms = 0, weighted = 0, n = 0;
    for (unsigned i = 0; i < HB_SIZE_CLASSES; i++) {
        if (r->n[i] <= 0)
            continue;
        double estimate_ms = r->estimates_ms[i] / r->n[i];
        work_ms[i] = r->n[i] * hb_workload_cost_ms(r->workload, estimate_ms);
        weighted += work_ms[i] * estimate_ms;
        all_ms += work_ms[i];
        n += r->n[i];
    }
    r->typical_ms = all_ms > 0 ? weighted / all_ms : 0;
    r->short_classes = hb_size_class(r->typical_ms / SHORT_RATIO * HALF_CLASS);
    r->n_short = r->short_work_ms = 0;
    for (unsigned i = 0; i < r->short_classes; i++) {
        r->n_short += r->n[i];
        r->short_work_ms += work_ms[i];
    }
    r->n_long = n - r->n_short + r->n_guessed;
    r->long_work_ms = all_ms - r->short_work_ms + (n > 0 ? r->n_guessed * all_ms / n : 0);
}

void reserve_arrived(struct reserve *r, double estimate_ms, mono_t now)
{
    unsigned class = hb_size_class(estimate_ms);
    bool is_known = estimate_ms >= 0;
    if (r->n_arrived++ == 0)
        r->sized_at = r->short_at = now;
    if (is_known) {
        r->n[class]++;
        r->estimates_ms[class] += estimate_ms;
    } else {
        r->n_guessed++;
    }
    if (r->n_arrived - r->sized_after >= SIZE_EVERY || (is_known && r->n[class] < SIZE_EVERY)) {
        fade(r, now);
        size_up(r);
    }
    if (is_known && class < r->short_classes)
        r->short_at = now;
}

mono_t reserve_short_limit(const struct reserve *r)
{
    return (mono_t)(hb_size_class_from(r->short_classes) * (double)MONO_MS);
}

/* ---- the decision ---- */

/* The budget alone would lend too late: a slot that idles in an overload adds to a backlog that never shrinks. */
static enum reserve_state keep_or_lend(const struct reserve *r, uint32_t slots, uint32_t kept,
                                       const struct policy_budget *budget, mono_t now)
{
    double span = span_ms(r, now);
    if (mono_to_ms(now - r->short_at) > fmax(r->typical_ms, QUIET_GAPS * r->span_ms / r->n_short))
        return RESERVE_QUIET;
    if (r->long_work_ms > MOST_LONG_LOAD * (slots - kept) * span)
        return RESERVE_LOAD;
    if (budget->waiting_work_ms > MOST_BACKLOG * r->typical_ms * slots)
        return RESERVE_BACKLOG;
    return budget->delay_ms > budget->own_limit_ms ? RESERVE_BUDGET : RESERVE_KEPT;
}

static struct reserve_decision decide_size(const struct reserve *r, uint32_t slots,
                                           const struct policy_budget *budget, mono_t now)
{
    uint32_t most = slots / SLOTS_PER_KEPT;
    if (most == 0)
        return (struct reserve_decision){RESERVE_FEW_SLOTS, 0};
    if (r->n_arrived < LEAST_ARRIVALS || hb_workload_dial(r->workload) <= 0)
        return (struct reserve_decision){RESERVE_LEARNING, 0};
    if (r->n_short <= 0 || r->n_short < r->n_long)
        return (struct reserve_decision){RESERVE_FEW_SHORT, 0};
    double short_load = r->short_work_ms / fmax(span_ms(r, now), 1);
    uint32_t kept = (uint32_t)fmin(ceil(short_load + SPARE_SLOTS), most);
    enum reserve_state state = keep_or_lend(r, slots, kept, budget, now);
    return (struct reserve_decision){state, state == RESERVE_KEPT ? kept : 0};
}

struct reserve_decision reserve_decide(const struct reserve *r, uint32_t slots,
                                       const struct policy_budget *budget, mono_t now)
{
    if (r->wanted == 0)
        return (struct reserve_decision){RESERVE_OFF, 0};
    if (slots <= 1)
        return (struct reserve_decision){slots == 0 ? RESERVE_UNKNOWN_SLOTS : RESERVE_FEW_SLOTS, 0};
    if (r->wanted == RESERVE_AUTO)
        return decide_size(r, slots, budget, now);
    uint32_t wanted = (uint32_t)r->wanted;
    return (struct reserve_decision){RESERVE_KEPT, wanted < slots ? wanted : slots - 1};
}

mono_t reserve_next_review(const struct reserve *r, mono_t now)
{
    return r->wanted == RESERVE_AUTO ? mono_add(now, mono_max(reserve_short_limit(r), MONO_MS))
                                     : MONO_NEVER;
}
