#include "core/stale_consumers/stale_consumers.h"

#include "base/num.h"

/* The known figure is off for a moment whenever a consumer comes or goes. */
#define DIFFERS_FOR (1 * MONO_S)

/* Shorter, so that every replica has lowered its claim before any of them gives up. */
#define FORGOTTEN_AFTER (DIFFERS_FOR / 2)

/* Enough for an election, and for workers and replicas to reconnect. A longer gap could hide any change of the fleet. */
#define UNCONFIRMED_FOR (30 * MONO_S)

/* Workers may give up on a node before the daemon does. */
#define WORKERS_MISSED_FOR (5 * MONO_S)

void stale_consumers_note(struct stale_consumers *c, const struct stale_consumers_facts *f,
                          mono_t now)
{
    c->facts = *f;
    c->survivors = (uint32_t)minimum(c->survivors, f->own);
    c->cancelled_survivors = (uint32_t)minimum(c->cancelled_survivors, f->cancelled);
    if (!f->link_is_up && !c->is_interrupted) {
        c->is_interrupted = true;
        c->expires_at = now + UNCONFIRMED_FOR;
    }
    if (now >= c->expires_at)
        c->n = c->n_cancelled = 0;
}

static void add_lost(struct stale_consumers *c, mono_t now)
{
    if (c->facts.n_failovers != c->n_failovers && now < c->expires_at) {
        uint64_t lost = without(c->at_stake, c->survivors);
        uint64_t cancelled = without(c->cancelled_at_stake, c->cancelled_survivors);
        c->n = clamped(c->n + lost);
        c->n_cancelled = clamped(c->n_cancelled + minimum(cancelled, lost));
        c->are_plausible = false;
    }
    c->is_interrupted = c->are_confirmed = false;
    c->at_stake = 0;
    c->differs_since = 0;
}

static void confirm(struct stale_consumers *c, mono_t now)
{
    c->are_confirmed = true;
    c->expires_at = now + UNCONFIRMED_FOR;
    c->differs_since = 0;
    c->n_failovers = c->facts.n_failovers;
    c->at_stake = c->survivors = c->facts.own;
    c->cancelled_at_stake = c->cancelled_survivors = c->facts.cancelled;
    if (c->facts.workers >= c->workers || now - c->workers_at >= WORKERS_MISSED_FOR) {
        c->workers = c->facts.workers;
        c->workers_at = now;
    }
}

static void contradict(struct stale_consumers *c, mono_t now)
{
    if (c->differs_since == 0)
        c->differs_since = now;
    if (now - c->differs_since >= DIFFERS_FOR)
        c->n = c->n_cancelled = c->at_stake = 0;
}

static void drop_forgotten(struct stale_consumers *c, uint32_t consumers, uint32_t known,
                           mono_t now)
{
    bool has_lasted = c->differs_since != 0 && now - c->differs_since >= FORGOTTEN_AFTER;
    if (!has_lasted && consumers >= c->n)
        return;
    uint64_t shortfall = without((uint64_t)known + c->n, consumers);
    uint32_t forgotten = (uint32_t)minimum(shortfall, c->n_cancelled);
    c->n -= forgotten;
    c->n_cancelled -= forgotten;
}

/* Workers that have failed over to RabbitMQ could pass for all stale consumers, for the cancelled ones, or later for the rest. */
static bool are_workers_back(const struct stale_consumers *c)
{
    uint32_t smaller_part = (uint32_t)minimum(c->n_cancelled, c->n - c->n_cancelled);
    return without(c->workers, c->facts.workers) < (smaller_part > 0 ? smaller_part : c->n);
}

uint32_t stale_consumers_deduct(struct stale_consumers *c, uint32_t consumers, uint32_t known,
                                mono_t now)
{
    if (c->is_interrupted && c->facts.link_is_up)
        add_lost(c, now);
    drop_forgotten(c, consumers, known, now);
    if (consumers < c->n)
        c->n = c->n_cancelled = 0;
    c->are_plausible = c->are_plausible || are_workers_back(c);
    uint32_t live = consumers - c->n;
    if (live > known)
        c->at_stake = 0;
    /* At first, the count may include the stale consumers of replicas that have yet to claim them. */
    if (live < known || (live > known && c->are_confirmed))
        contradict(c, now);
    else if (live == known && stale_consumers_claimed(c) == c->n)
        confirm(c, now);
    else
        c->differs_since = 0;
    if (live >= known)
        return consumers - stale_consumers_claimed(c);
    bool may_be_forgotten = c->are_plausible && c->n_cancelled > 0;
    return may_be_forgotten ? (uint32_t)minimum(consumers, known) : consumers;
}
