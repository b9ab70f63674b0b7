#include "base/time_pair.h"
#include "core/gain/gain.h"
#include "core/pipeline/key_name.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define LEAST_CHANGE  0.05 /* a smaller change of the mean latency is within the replay's error */
#define LEAST_WAIT_MS 5.0
#define LEAST_SPREAD  0.2
#define LEAST_TAIL    0.25 /* a p99 rests on few jobs */
#define LEAST_IDLE    0.02

enum { NAME_BYTES = 80 };

static double change_of(const struct gain_figures *by)
{
    return by[GAIN_FIFO].mean_ms > 0 ? by[GAIN_HARBINGER].mean_ms / by[GAIN_FIFO].mean_ms - 1 : 0;
}

static bool hardly_waits(const struct gain_figures *f)
{
    return f->mean_wait_ms < fmax(LEAST_WAIT_MS, LEAST_CHANGE * f->mean_ms);
}

enum gain_finding gain_judge(const struct gain *g)
{
    double change = change_of(g->by);
    if (hardly_waits(&g->by[GAIN_FIFO]) && hardly_waits(&g->by[GAIN_HARBINGER]))
        return GAIN_NO_WAITS;
    if (g->is_fifo)
        return GAIN_NO_PRIORITIES;
    if (fabs(change) >= LEAST_CHANGE)
        return change < 0 ? GAIN_BETTER : GAIN_WORSE;
    return g->kind_spread < LEAST_SPREAD && g->n_split == 0 ? GAIN_ALIKE : GAIN_SMALL;
}

/* The kind whose mean latency grows by the largest share, or NULL if none grows noticeably. */
static const struct gain_kind *who_pays(const struct gain *g)
{
    const struct gain_kind *worst = NULL;
    for (size_t i = 0; i < g->n_kinds; i++)
        if (change_of(g->kinds[i].by) >= (worst != NULL ? change_of(worst->by) : LEAST_CHANGE))
            worst = &g->kinds[i];
    return worst;
}

/* A long name is cut between two characters. */
static void print_name(const struct recorded_key *recorded, char out[KEY_PRINT_BYTES])
{
    struct key key = {.n = recorded->n};
    memcpy(key.raw, recorded->raw, key.n);
    if (key_name_print(&key, out) <= NAME_BYTES)
        return;
    size_t n = NAME_BYTES - 3;
    while (n > 0 && ((unsigned char)out[n] & 0xc0) == 0x80)
        n--;
    memcpy(out + n, "...", sizeof "...");
}

static void tell_better(const struct gain *g, char out[GAIN_VERDICT_BYTES])
{
    char name[KEY_PRINT_BYTES];
    struct time_pair mean = time_pair_of(g->by[GAIN_FIFO].mean_ms, g->by[GAIN_HARBINGER].mean_ms);
    bool is_forecast = g->measured == GAIN_FIFO;
    const struct gain_kind *payer = who_pays(g);
    size_t n = (size_t)snprintf(
        out, GAIN_VERDICT_BYTES, "Ordering %s the mean latency by %.0f %%, from %s to %s, ",
        is_forecast ? "would cut" : "has cut", -100 * change_of(g->by), mean.from, mean.to);
    if (payer == NULL) {
        snprintf(out + n, GAIN_VERDICT_BYTES - n, "and no kind %s noticeably later.",
                 is_forecast ? "would finish" : "has finished");
        return;
    }
    print_name(&payer->key, name);
    snprintf(out + n, GAIN_VERDICT_BYTES - n, "and %.*s %s the most, with %.0f %% more latency.",
             NAME_BYTES, key_name_shown(name), is_forecast ? "would pay" : "has paid",
             100 * change_of(payer->by));
}

static void add_bad_luck(const struct gain *g, char out[GAIN_VERDICT_BYTES])
{
    const struct gain_kind *payer = who_pays(g);
    size_t n = strlen(out);
    if (g->unlucky_rise >= (payer != NULL ? change_of(payer->by) : 0) + LEAST_CHANGE)
        snprintf(out + n, GAIN_VERDICT_BYTES - n,
                 " RabbitMQ can pick among these queues at random, so with bad luck a kind would "
                 "pay %.0f %%.",
                 100 * g->unlucky_rise);
}

static void tell_worse(const struct gain *g, char out[GAIN_VERDICT_BYTES])
{
    double rise = 100 * change_of(g->by);
    if (g->idle_share >= LEAST_IDLE)
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Harbinger has raised the mean latency by %.0f %%: workers sat idle for %.0f %% "
                 "of their "
                 "time while jobs waited. Unless you have asked for that, consider mode: shadow.",
                 rise, 100 * g->idle_share);
    else if (g->measured == GAIN_FIFO)
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Ordering would raise the mean latency by %.0f %%, so leave it off.", rise);
    else
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Ordering has raised the mean latency by %.0f %%, so consider mode: shadow.",
                 rise);
}

/* A mean that falls or hardly moves can hide long jobs that wait far longer. */
static void add_tail(const struct gain *g, char out[GAIN_VERDICT_BYTES])
{
    double fifo_ms = g->by[GAIN_FIFO].p99_ms, ordered_ms = g->by[GAIN_HARBINGER].p99_ms;
    struct time_pair p99 = time_pair_of(fifo_ms, ordered_ms);
    size_t n = strlen(out);
    if (ordered_ms - fifo_ms >= fmax(LEAST_TAIL * fifo_ms, LEAST_WAIT_MS))
        snprintf(out + n, GAIN_VERDICT_BYTES - n, " The p99 latency %s from %s to %s.",
                 g->measured == GAIN_FIFO ? "would rise" : "has risen", p99.from, p99.to);
}

void gain_verdict(const struct gain *g, char out[GAIN_VERDICT_BYTES])
{
    double wait_ms = g->by[g->measured].mean_wait_ms;
    bool is_forecast = g->measured == GAIN_FIFO;
    switch (g->finding) {
    case GAIN_TOO_FEW:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "It is too early to tell: the comparison needs %d finished jobs, and has %zu.",
                 GAIN_LEAST_JOBS, g->n_jobs);
        break;
    case GAIN_NO_DURATIONS:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Most jobs end without a known duration, so there is nothing to replay: let the "
                 "workers send reports, or start Celery with -E.");
        break;
    case GAIN_BYPASSED:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Some workers consume this queue at RabbitMQ, so Harbinger does not see all jobs "
                 "and cannot compare the orders: %s.",
                 g->republishes ? "let every worker consume the work queue"
                                : "connect every worker to the proxy");
        break;
    case GAIN_NO_WAITS:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Nothing waits here: jobs start after %s on average, so their order does not "
                 "matter.",
                 time_pair_of(wait_ms, wait_ms).from);
        break;
    case GAIN_NO_PRIORITIES:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Ordering gains nothing, because a quorum work queue has no priorities before "
                 "RabbitMQ 4.0: use the proxy, or a classic work queue, which is not replicated.");
        break;
    case GAIN_ALIKE:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "These kinds do not differ in duration, and no field is known to tell short jobs "
                 "from long ones (see key.fields), so ordering gains nothing. If some jobs do take "
                 "longer, let the producers name each job's kind in the property 'type' or the "
                 "header 'job_type'.");
        break;
    case GAIN_SMALL:
        snprintf(out, GAIN_VERDICT_BYTES,
                 "Ordering %s the mean latency by less than %.0f %%, because short jobs gain "
                 "little, or no more than long ones lose.",
                 is_forecast ? "would change" : "has changed", 100 * LEAST_CHANGE);
        break;
    case GAIN_WORSE: tell_worse(g, out); break;
    case GAIN_BETTER:
        tell_better(g, out);
        add_bad_luck(g, out);
        break;
    }
    if (gain_has_figures(g))
        add_tail(g, out);
    size_t n = strlen(out);
    if (g->seems_rate_limited)
        snprintf(out + n, GAIN_VERDICT_BYTES - n,
                 " Do not rely on this comparison: many jobs have started with pauses between "
                 "them, as under a rate limit, and the replay knows no such limit.");
    else if (g->republishes && g->finding == GAIN_BETTER)
        snprintf(out + n, GAIN_VERDICT_BYTES - n,
                 " Both orders include the cost of republishing and of reports, so the gain "
                 "against a plain queue is "
                 "smaller, most of all if RabbitMQ shares its CPU with the workers.");
    n = strlen(out);
    if (g->has_two_priorities)
        snprintf(out + n, GAIN_VERDICT_BYTES - n,
                 " A quorum work queue has only two priorities before RabbitMQ 4.3, so the proxy "
                 "or a classic work queue, which is not replicated, can gain more.");
}
