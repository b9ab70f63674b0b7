#include "daemon/backend/republish_breaker.h"

#include "io/os/clock.h"
#include "io/os/random.h"

#include <event2/event.h>
#include <stdio.h>

/* Delays of 1..2 s at first, 15..30 s in the end. */
#define RETRY_MIN (2 * MONO_S)
#define RETRY_MAX (30 * MONO_S)

static const struct sm_state states[] = {
    [BREAKER_FLOWING] = {"flowing", SM_TO(BREAKER_PAUSED)},
    [BREAKER_PAUSED] = {"paused", SM_TO(BREAKER_TRIAL)},
    [BREAKER_TRIAL] = {"trial", SM_TO(BREAKER_FLOWING) | SM_TO(BREAKER_PAUSED)},
};

void breaker_init(struct breaker *d, const struct conf *conf, const struct log_sink *log,
                  struct event *retry)
{
    *d = (struct breaker){.conf = conf, .log = log, .retry = retry};
    d->rng.state = random_seed();
    backoff_init(&d->backoff, RETRY_MIN, RETRY_MAX);
    sm_init(&d->sm, states, BREAKER_FLOWING);
}

bool breaker_is_exchange(const struct breaker *d)
{
    return d->conf->work.exchange[0] != '\0';
}

static void say(struct breaker *d, const char *why)
{
    bool exchange = breaker_is_exchange(d);
    snprintf(d->why, sizeof d->why, "%s '%.100s': %.300s", exchange ? "exchange" : "queue",
             exchange ? d->conf->work.exchange : d->conf->work.queue, why);
}

void breaker_retry(struct breaker *d)
{
    if (event_pending(d->retry, EV_TIMEOUT, NULL))
        return;
    mono_t now = clock_now();
    if (now - d->next_try >= RETRY_MAX) /* nothing was refused since: this is a new failure */
        d->backoff.n_failures = 0;
    mono_t delay = backoff_down(&d->backoff, now, rng_unit(&d->rng));
    struct timeval tv = mono_timeval(delay);
    event_add(d->retry, &tv);
    d->next_try = now + delay;
}

void breaker_failed(struct breaker *d, const char *why)
{
    if (d->sm.state == BREAKER_PAUSED)
        return;
    sm_move(&d->sm, BREAKER_PAUSED);
    say(d, why);
    d->n_pauses++;
    breaker_retry(d);
    log_event(d->log, LOG_WARN, "work.paused", "queue=" LOG_Q " exchange=" LOG_Q " reason=" LOG_Q,
              d->conf->work.queue, d->conf->work.exchange, why);
}

void breaker_refused(struct breaker *d, struct text routing_key, const char *why)
{
    say(d, why);
    breaker_retry(d);
    if (d->told)
        return;
    d->told = true;
    log_event(d->log, LOG_WARN, "work.refused",
              "exchange=" LOG_Q " routing_key=" LOG_QN " reason=" LOG_Q, d->conf->work.exchange,
              (int)routing_key.n, routing_key.p, why);
}

void breaker_try(struct breaker *d)
{
    d->told = false;
    if (d->sm.state == BREAKER_PAUSED)
        sm_move(&d->sm, BREAKER_TRIAL);
}

/* The next failure is a new one: a queue with a bound is full again and again, and its workers must not
 * wait longer each time. Nor now, when it has refused most of what came with the first that it took. */
static void start_over(struct breaker *d)
{
    bool waits_long = d->backoff.n_failures > 1 && event_pending(d->retry, EV_TIMEOUT, NULL);
    d->backoff.n_failures = 0;
    if (waits_long) {
        event_del(d->retry);
        breaker_retry(d);
    }
}

void breaker_works(struct breaker *d, bool again)
{
    bool resumed = d->sm.state == BREAKER_TRIAL;
    if (d->sm.state == BREAKER_PAUSED)
        return;
    d->why[0] = '\0';
    /* Behind an exchange what others get through says nothing about the queue that refuses. */
    if (resumed || again)
        start_over(d);
    if (!resumed)
        return;
    sm_move(&d->sm, BREAKER_FLOWING);
    log_event(d->log, LOG_INFO, "work.resumed", "queue=" LOG_Q, d->conf->work.queue);
}

enum culprit breaker_culprit(const struct breaker *d, const struct loss *why)
{
    if (why->kind == LOSS_CHANNEL) {
        bool gone = why->code == 404 || (why->code == 403 && !breaker_is_exchange(d));
        return gone ? CULPRIT_DESTINATION : CULPRIT_MESSAGE;
    }
    return loss_blames_message(why) ? CULPRIT_MESSAGE : CULPRIT_NONE;
}
