/*
 * Where the work goes, an exchange or a queue, and whether it takes messages. It is paused when it
 * fails; after a while comes a trial, and once a message got through it flows again.
 */
#ifndef HARBINGER_DAEMON_BACKEND_REPUBLISH_BREAKER_H
#define HARBINGER_DAEMON_BACKEND_REPUBLISH_BREAKER_H

#include "base/log.h"
#include "base/rng.h"
#include "base/sm.h"
#include "base/text.h"
#include "config/conf.h"
#include "io/amqp/backoff.h"
#include "io/amqp/loss.h"

#include <stdbool.h>
#include <stdint.h>

struct event;

enum { BREAKER_FLOWING, BREAKER_PAUSED, BREAKER_TRIAL };

struct breaker {
    const struct conf *conf;
    const struct log_sink *log;
    struct event *retry;
    struct sm sm;
    struct rng rng;
    struct backoff backoff;
    mono_t next_try; /* or the last one, when none is due */
    char why[448];   /* for people: what fails, and how; "" when nothing does */
    bool told;       /* a refusal since the last try: the first stands for all in the log */
    uint64_t n_pauses;
};

/* Borrows all. `retry` is a timer whose callback calls breaker_try. */
void breaker_init(struct breaker *d, const struct conf *conf, const struct log_sink *log,
                  struct event *retry);

/* Else it is a queue. */
bool breaker_is_exchange(const struct breaker *d);

/* Whether one more message may go, beside those that are unconfirmed: in the trial of a queue one goes at
 * a time. Behind an exchange that one might meet a queue that confirms nothing, and hold up all others. */
static inline bool breaker_takes(const struct breaker *d, uint32_t n_unconfirmed)
{
    return d->sm.state == BREAKER_FLOWING ||
           (d->sm.state == BREAKER_TRIAL && (n_unconfirmed == 0 || breaker_is_exchange(d)));
}

/* It refuses whatever comes. */
void breaker_failed(struct breaker *d, const char *why);
/* An exchange refuses this one, which is to be tried again when the timer fires. */
void breaker_refused(struct breaker *d, struct text routing_key, const char *why);
/* A message got through; `again`: one that was refused before. What comes back from an exchange from now
 * on is that message's own fault. */
void breaker_works(struct breaker *d, bool again);

/* Starts the timer, unless it runs. */
void breaker_retry(struct breaker *d);
/* The timer has fired: from a pause to a trial. */
void breaker_try(struct breaker *d);

enum culprit {
    CULPRIT_NONE,
    CULPRIT_DESTINATION, /* no such exchange, or no right to it */
    CULPRIT_MESSAGE,     /* something that one message brought along: every other refusal */
};

/* Why a publishing channel, or the connection, was lost. */
enum culprit breaker_culprit(const struct breaker *d, const struct loss *why);

#endif
