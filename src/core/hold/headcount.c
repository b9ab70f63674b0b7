#include "core/hold/headcount.h"

#include "base/num.h"

void headcount_know(struct headcount *c, uint32_t known)
{
    c->most_known = (uint32_t)maximum(c->most_known, known);
    c->least_known = (uint32_t)minimum(c->least_known, known);
    c->most_known_in_excess = (uint32_t)maximum(c->most_known_in_excess, known);
}

void headcount_ask(struct headcount *c, uint32_t known, mono_t now)
{
    c->asked_at = now;
    c->most_known = c->least_known = known;
    if (c->unanswered_since == 0)
        c->unanswered_since = now;
}

/* A known consumer that comes or goes can be in RabbitMQ's count and missing from the known figure, but only for a
 * moment. So the *lowest* count of a period is compared with the *highest* known figure of that period. A lag that
 * is shorter than the period cannot make that difference positive, whereas a foreign consumer raises every count. */
void headcount_answer(struct headcount *c, uint32_t ready, uint32_t consumers, mono_t now)
{
    /* Answers that lie far apart do not show that an excess has lasted. */
    bool follows_closely = c->asked_at - c->as_of <= 2 * HEADCOUNT_LASTS;
    c->as_of = c->asked_at;
    c->unanswered_since = 0;
    c->ready = ready;
    c->consumers = consumers;
    if (consumers >= c->least_known)
        c->shortfall_since = 0;
    else if (c->shortfall_since == 0)
        c->shortfall_since = c->as_of;
    if (consumers <= c->most_known) {
        c->excess_since = 0;
        c->foreign = 0;
        return;
    }
    c->least_count = consumers < c->least_count ? consumers : c->least_count;
    if (c->excess_since == 0 || !follows_closely || c->least_count <= c->most_known_in_excess) {
        c->excess_since = now;
        c->least_count = consumers;
        c->most_known_in_excess = c->most_known;
    }
    if (c->foreign > 0 || c->as_of - c->excess_since >= HEADCOUNT_LASTS)
        c->foreign = consumers - c->most_known;
}

void headcount_start_over(struct headcount *c)
{
    c->unanswered_since = c->shortfall_since = 0;
    if (c->foreign > 0)
        return;
    c->as_of = 0;
    c->excess_since = 0;
}

void headcount_watch(struct headcount *c, bool is_wanted, mono_t now)
{
    mono_t span = mono_min(now - c->watched_at, HEADCOUNT_AGAIN);
    bool has_excess = c->excess_since != 0 && now - c->as_of < 2 * HEADCOUNT_AGAIN;
    c->excess_for = is_wanted ? mono_max(c->excess_for + (has_excess ? span : -2 * span), 0) : 0;
    c->watched_at = now;
}
