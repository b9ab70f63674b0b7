/* What `harbinger jobs`, `harbinger gain` and the metrics show. This stands for daemon/admin/jobs.c, stats_jobs.c and gain.c. */
#include "core/inventory/forecast.h"
#include "core/pipeline/key_name.h"
#include "queue/stock.h"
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

static struct claim age_of(mono_t since, mono_t now)
{
    return since == MONO_NEVER ? (struct claim){CLAIM_BLANK}
                               : exactly(mono_to_ms(now - since) / 1000);
}

static struct claim done_in(const struct stock *s, double ms)
{
    bool has_reason = s->slots <= 0 || !s->inventory.knows_durations;
    return ms >= 0 ? exactly(ms / 1000) : (struct claim){has_reason ? CLAIM_ABSENT : CLAIM_BLANK};
}

struct backlog_claims read_backlog(const struct queue *q, mono_t now)
{
    static struct stock stock;
    struct stock *s = &stock;
    const struct inventory_kind *kinds[INVENTORY_KINDS];
    stock_take(s, q, now);
    double ms = stock_forecast(s), elsewhere = 0;
    size_t n = forecast_rank_kinds(&s->inventory, kinds);
    struct backlog_claims c = {.slots = exactly(round(s->slots)),
                               .busy = exactly(round(s->total.running))};
    for (size_t i = 0; i < INVENTORY_PLACES; i++)
        elsewhere += round(s->inventory.piles[i].demand.waiting);
    c.waiting[ROW_ALL] = exactly(round(s->total.waiting));
    c.oldest[ROW_ALL] =
        s->total.waiting < 0.5 ? exactly(0) : age_of(inventory_oldest_at(&s->inventory), now);
    c.done_in[ROW_ALL] = done_in(s, ms);
    for (enum row row = ROW_SHORT; row < ROW_SLOW && elsewhere > 0; row++)
        c.waiting[row] = c.oldest[row] = c.done_in[row] = (struct claim){CLAIM_ABSENT};
    for (size_t i = 0; i < n; i++) {
        const struct inventory_kind *k = kinds[i];
        enum row row = row_named(k->key);
        if (k->waiting <= 0)
            continue;
        c.waiting[row] =
            (struct claim){elsewhere > 0 ? CLAIM_AT_LEAST : CLAIM_EXACT, round(k->waiting)};
        c.oldest[row] = age_of(k->oldest_at, now);
        c.done_in[row] = done_in(s, k->done_in_ms);
    }
    return c;
}

/* ---- the gain ---- */

static struct claim change_of(const struct gain_figures by[GAIN_ORDERS])
{
    return exactly(100 * (by[GAIN_HARBINGER].mean_ms / by[GAIN_FIFO].mean_ms - 1));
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
struct gain_claims read_gain(struct queue *q)
{
    replay(&q->meter.order);
    const struct gain *g = meter_gain(&q->meter);
    struct gain_claims c = {.is_forecast = meter_measured(&q->meter) == GAIN_FIFO};
    for (enum row row = 0; row < N_ROWS; row++)
        c.change[row].is = g != NULL ? CLAIM_BLANK : CLAIM_ABSENT;
    c.expired = g != NULL ? exactly((double)g->n_lost) : (struct claim){CLAIM_ABSENT};
    if (g == NULL)
        return c;
    c.change[ROW_ALL] = change_of(g->by);
    for (const struct gain_kind *k = g->kinds; k < g->kinds + g->n_kinds; k++) {
        enum row row = row_named((struct hb_key){k->key.raw, k->key.n});
        c.change[row] = change_of(k->by);
        if (row == ROW_SPLIT)
            c.change[ROW_SLOW] = change_of(k->slow.n_jobs > 0 ? k->slow.by : k->by);
    }
    return c;
}
