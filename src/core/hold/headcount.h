/*
 * Finds consumers of a queue that do not come through Harbinger. RabbitMQ tells only how many consumers a queue has, so
 * the *known* ones are subtracted: the intake's subscriptions, the passed workers, and the same figure of each replica.
 *
 * RabbitMQ's answer and the replicas' figures are of different ages. An excess therefore counts only if every answer of a
 * whole second exceeds the highest figure of that second.
 *
 * The daemon polls the count once a second, so it misses a tool that consumes for less than 2 s or uses basic.get. An idle
 * queue is polled every 15 s if it has no workers or is one of many, and a stall can be noticed that much later. No consumer counts
 * as foreign during an alarm. A poll counts as a use of a classic queue, so one that is known to expire is not polled while it has
 * no workers, and its backlog then comes from the management API.
 *
 * The consumers that this daemon has lost with a node are known too, its own and its workers' (core/stale_consumers), and the other
 * replicas are told of them. They must be recognised within 30 s of the lost connection. The deduction ends when the count has
 * differed for a second, and when the daemon restarts. Foreign consumers go unnoticed if they replace the lost ones in equal number
 * between two polls: as RabbitMQ stops counting those, or while the daemon leaves a node that has not failed. They then get their
 * share of new jobs, but none of the held ones, until their number changes.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_HOLD_HEADCOUNT_H
#define HARBINGER_CORE_HOLD_HEADCOUNT_H

#include "base/mono.h"

#include <stdint.h>

#define HEADCOUNT_LASTS (1 * MONO_S)
/* The pause between questions while an excess is not certain. */
#define HEADCOUNT_AGAIN (100 * MONO_MS)

/* Zero it before the first use. Only headcount.c changes the fields. A time of 0 means never. */
struct headcount {
    mono_t asked_at;         /* the latest question */
    mono_t unanswered_since; /* the first question after the latest answer */
    mono_t as_of;            /* when the question of the latest answer was asked */
    uint32_t ready, consumers;
    uint32_t foreign; /* how many consumers are certain to be foreign */

    uint32_t most_known;  /* since the latest question */
    mono_t excess_since;  /* the first of the answers in a row that have had an excess */
    uint32_t least_count; /* of those answers */
    uint32_t most_known_in_excess;

    mono_t
        shortfall_since;  /* the first of the answers in a row that have lacked a known consumer */
    uint32_t least_known; /* since the latest question */

    mono_t watched_at;
    mono_t excess_for; /* the time with an excess, less twice the time without */
};

/* Call it whenever the number of known consumers may have changed, and before each of the two calls below. */
void headcount_know(struct headcount *c, uint32_t known);
void headcount_ask(struct headcount *c, uint32_t known, mono_t now);
void headcount_answer(struct headcount *c, uint32_t ready, uint32_t consumers, mono_t now);
/* Forgets an excess that is not certain yet, and that a question is overdue. */
void headcount_start_over(struct headcount *c);
/* Call it regularly. It adds up the time with an excess while `is_wanted`, and forgets it otherwise. */
void headcount_watch(struct headcount *c, bool is_wanted, mono_t now);

/* While the intakes keep adding subscriptions, no second is steady enough for `foreign`. But a lag causes only brief excesses, so
 * one that is there for more than two thirds of the time is a foreign consumer too. */
static inline bool headcount_has_frequent_excess(const struct headcount *c)
{
    return c->excess_for >= 3 * HEADCOUNT_LASTS;
}

/* Whether a present or recent excess has yet to prove a foreign consumer, or to fade. */
static inline bool headcount_is_unsure(const struct headcount *c)
{
    return c->foreign == 0 && (c->excess_since != 0 || c->excess_for > 0);
}

/* Whether RabbitMQ has counted fewer consumers than are known, for longer than any figure lags. */
static inline bool headcount_falls_short(const struct headcount *c)
{
    return c->shortfall_since != 0 && c->as_of - c->shortfall_since >= HEADCOUNT_LASTS;
}

/* Whether a question that was asked at `since` or later has shown that every consumer is known. */
static inline bool headcount_is_clear(const struct headcount *c, mono_t since)
{
    return c->as_of != 0 && c->as_of >= since && c->excess_since == 0;
}

#endif
