/* What `harbinger jobs`, `harbinger gain` and the metrics show. This stands for daemon/admin/jobs.c, stats_jobs.c and gain.c. */
#include "core/inventory/forecast.h"
#include "core/pipeline/key_name.h"
#include "queue/backlog_estimate.h"
#include "sim/sidecar/figures/figures.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

const char *const row_names[N_ROWS] = {"all jobs", "work", "export", "sync", "bill", "slow bills"};

static enum row row_named(struct hb_key raw)
{
    struct key key = {.n = raw.n};
    char name[KEY_PRINT_BYTES];
    memcpy(key.raw, raw.p, raw.n);
    key_name_print(&key, name);
    for (enum row row = ROW_SHORT; row < ROW_SLOW; row++)
        if (strcmp(key_name_shown(name), row_names[row]) == 0)
            return row;
    abort();
}

static struct claim exactly(double value)
{
    return (struct claim){CLAIM_EXACT, value};
}

/* ---- the backlog ---- */

/* A figure that does not apply, such as the age of no job, counts as 0. */
static struct claim claim_of(struct figure f, double value)
{
    static const enum claim_is marks[] = {[FIGURE_RIGHT] = CLAIM_EXACT,
                                          [FIGURE_AT_LEAST] = CLAIM_AT_LEAST,
                                          [FIGURE_AT_MOST] = CLAIM_AT_MOST,
                                          [FIGURE_UNKNOWN] = CLAIM_ABSENT};
    bool lacks_reason = f.is != FIGURE_RIGHT && f.reason == FIGURE_NO_REASON;
    return (struct claim){lacks_reason ? CLAIM_BLANK : marks[f.is], fmax(value, 0)};
}

static struct claim count_of(struct figure f)
{
    return claim_of(f, round(f.value));
}

static void read_row(const struct inventory_figures *f, enum row row, struct backlog_claims *c)
{
    c->waiting[row] = count_of(f->waiting);
    c->oldest[row] = claim_of(f->oldest_ms, f->oldest_ms.value / 1000);
    c->done_in[row] = claim_of(f->done_in_ms, f->done_in_ms.value / 1000);
}

/* A kind without a row has no waiting jobs, unless the table says that it lacks some. */
struct backlog_claims read_backlog(const struct queue *q, mono_t now)
{
    static struct backlog_estimate s;
    const struct inventory_kind *kinds[INVENTORY_KINDS];
    backlog_estimate_take(&s, q, now);
    backlog_estimate_forecast(&s);
    struct backlog_claims c = {.slots = count_of(s.figures.slots),
                               .busy = count_of(s.figures.busy)};
    bool lacks_kinds = s.inventory.figures.waiting.is != FIGURE_RIGHT;
    for (size_t i = 0; i < INVENTORY_PLACES; i++)
        lacks_kinds = lacks_kinds || s.inventory.piles[i].demand.waiting >= 0.5;
    for (enum row row = ROW_SHORT; row < ROW_SLOW && lacks_kinds; row++)
        c.waiting[row] = c.oldest[row] = c.done_in[row] = (struct claim){CLAIM_ABSENT};
    read_row(&s.inventory.figures, ROW_ALL, &c);
    for (size_t i = forecast_rank_kinds(&s.inventory, kinds); i-- > 0;)
        if (fmax(kinds[i]->waiting, kinds[i]->figures.waiting.value) >= 0.5)
            read_row(&kinds[i]->figures, row_named(kinds[i]->key), &c);
    return c;
}

/* ---- the gain ---- */

/* A range is two bounds. */
static void read_change(const struct gain *g, const struct gain_figures by[GAIN_ORDERS],
                        struct gain_luck luck, enum row row, struct gain_claims *c)
{
    bool is_range = gain_is_luck(luck);
    double change = 100 * (is_range ? luck.least : gain_change(by));
    bool is_bound = is_range || (g->is_upper_bound && change < 0);
    c->change[row] = (struct claim){is_bound ? CLAIM_AT_LEAST : CLAIM_EXACT, change};
    c->most[row] = (struct claim){is_range && !g->is_upper_bound ? CLAIM_AT_MOST : CLAIM_EXACT,
                                  100 * luck.most};
}

/* This stands for queue/gain/replays.c, which needs a thread. */
static void replay(struct replay_order *order)
{
    struct waits_record record = {0};
    struct gain_options options;
    replay_order_reset(order);
    if (order->describe(order->ctx, &record, &options) < 0 ||
        gain_compute(&record, &options, &order->gain) < 0)
        abort();
    order->has_ended = true;
    waits_record_fini(&record);
}

/* Without a table, the verdict gives the reason. Without a row of their own, the slow jobs have that of their kind. */
struct gain_claims read_gain(struct world *w, struct queue *q)
{
    replay(&q->wait_recorder.order);
    const struct gain *g = wait_recorder_gain(&q->wait_recorder);
    struct gain_claims c = {.is_forecast = wait_recorder_measured(&q->wait_recorder) == GAIN_FIFO};
    if (c.is_forecast)
        c.lessons = actors_take_snapshot(w);
    for (enum row row = 0; row < N_ROWS; row++)
        c.change[row].is = g != NULL && g->n_unlisted == 0 ? CLAIM_BLANK : CLAIM_ABSENT;
    c.expired = exactly((double)q->wait_recorder.order.gain.n_expired);
    if (q->wait_recorder.order.gain.may_have_more_expired)
        c.expired.is = CLAIM_AT_LEAST;
    if (g == NULL)
        return c;
    read_change(g, g->by, g->luck, ROW_ALL, &c);
    for (const struct gain_kind *k = g->kinds; k < g->kinds + g->n_kinds; k++) {
        enum row row = row_named((struct hb_key){k->key.raw, k->key.n});
        read_change(g, k->by, k->luck, row, &c);
        if (row == ROW_SPLIT && k->slow.n_jobs > 0)
            read_change(g, k->slow.by, k->slow.luck, ROW_SLOW, &c);
        else if (row == ROW_SPLIT)
            read_change(g, k->by, k->luck, ROW_SLOW, &c);
    }
    return c;
}
