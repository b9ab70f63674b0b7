/*
 * What the files of the state machine share. obstacle.c finds what stands against holding, sizing.c says how many jobs to
 * hold, contact.c finds out whether the queue still hears the intake, turnover.c whether workers stay long
 * enough, and hold.c moves between the states.
 */
#ifndef HARBINGER_CORE_HOLD_HOLD_INTERNAL_H
#define HARBINGER_CORE_HOLD_HOLD_INTERNAL_H

#include "core/hold/hold.h"

/* How long workers may have to wait for Harbinger before they get their jobs from RabbitMQ. */
#define PATIENCE (5 * MONO_S)

/* An interruption marks the waiting jobs as redelivered, so joining waits longer after each one that found some. */
#define FIRST_PAUSE   (5 * MONO_S)
#define LONGEST_PAUSE (300 * MONO_S)
#define CALM_RESETS   (600 * MONO_S)

/* The pauses between questions. The usual one ends just before the next tick. */
#define ASK_OFTEN   HEADCOUNT_AGAIN
#define ASK_USUALLY (900 * MONO_MS)
#define ASK_RARELY  (15 * MONO_S)

/* RabbitMQ waits for 250 ms before it answers for a busy queue with zeros (rabbit_quorum_queue:stat in 4.3). */
#define PROMPT (200 * MONO_MS)

/* Another replica that restarts or reconnects is away for a moment only. */
#define SHARED_FOR (60 * MONO_S)

/* The other replicas, added up. */
struct peers {
    uint32_t consumers, slots;
    uint32_t holding;   /* the consumers of those that hold, which are their intakes */
    uint32_t n_staying; /* those that neither stop nor give the queue up */
    bool is_uncounted;  /* one of them may have consumers that it has not told */
    bool one_insists, one_holds, one_stays;
    bool one_has_returns;
    bool one_serves;    /* it holds, and has workers */
    bool one_retires;   /* it stops holding, although it stays and needs nobody else to pass */
    bool one_is_idle;   /* it has a free slot */
    bool one_has_spare; /* jobs wait there that it would give to a free worker here */
};

/* One call of hold_step. h->decision is still the previous one. */
struct step {
    struct hold *h;
    const struct hold_options *o;
    const struct hold_facts *f;
    struct peers peers;
    mono_t now;
};

static inline bool has_lasted(const struct step *s, mono_t since, mono_t span)
{
    return since != 0 && s->now - since >= span;
}

static inline bool was_within(const struct step *s, mono_t at, mono_t span)
{
    return at != 0 && s->now - at < span;
}

/* Keeps *since at the first of the steps in a row for which `holds` is true, or at 0. */
static inline void track(const struct step *s, mono_t *since, bool holds)
{
    if (!holds || *since == 0)
        *since = holds ? s->now : 0;
}

static inline bool is_subscribed(const struct step *s)
{
    return s->f->intake.least_subscribed > 0;
}

static inline bool was_taking(const struct step *s)
{
    return s->h->decision.state == HOLD_JOINING || s->h->decision.state == HOLD_HOLDING;
}

/* A worker that polls is absent between two requests. */
static inline bool has_passable_workers(const struct step *s)
{
    return s->f->workers.local + s->f->workers.passed > 0 ||
           was_within(s, s->h->polled_at, PATIENCE);
}

/* contact.c */

/* The daemon was frozen since the previous step. Call it before contact_note. */
void contact_wake(const struct step *s);
/* Call it first in each step. With `starts_over`, the silence so far proves nothing. */
void contact_note(const struct step *s, bool starts_over);
void contact_note_stall(const struct step *s);
/* A question is being asked. */
void contact_ask(const struct step *s);
/* Whether an ack calls for a question, and whether questions should be frequent even without acks. */
bool contact_needs_barrier(const struct step *s);
bool contact_is_watched(const struct step *s);
/* Call it last in each step. */
void contact_decide(const struct step *s, struct hold_decision *d);

/* obstacle.c */

/* Also keeps the times that the obstacles depend on. */
enum hold_obstacle obstacle_find(const struct step *s);
/* Whether the count of consumers can keep the queue from being held. */
bool obstacle_heeds_count(const struct step *s);

/* turnover.c */

/* Whether that harm begins or goes on in this step. Call it once in each step. */
bool turnover_does_harm(const struct step *s);

/* sizing.c */

/* Each sets the decision's limit and what belongs to it. The first may also give jobs back to other replicas. */
void sizing_backlog(const struct step *s, struct hold_decision *d);
void sizing_min_prefetch(const struct step *s, struct hold_decision *d);
/* The jobs that the workers can have at once, and those that no worker may start. It is 0 only if there is no worker. */
uint32_t sizing_slots(const struct step *s);

#endif
