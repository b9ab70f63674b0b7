/*
 * Timers on libevent's loop, with durations as mono_t. A timer is a plain struct event, so
 * evtimer_del() stops it and evtimer_pending() says whether it is running.
 */
#ifndef HARBINGER_IO_OS_TIMER_H
#define HARBINGER_IO_OS_TIMER_H

#include "base/mono.h"

#include <event2/event.h>
#include <stddef.h>

/* Returns a stopped timer, which the caller owns, or NULL if memory is short. */
static inline struct event *timer_new(struct event_base *base, event_callback_fn fire, void *arg)
{
    return evtimer_new(base, fire, arg);
}

/* Fires the timer after `for_ns`, and replaces any earlier deadline. An event that was made with
 * EV_PERSIST repeats at this interval. Returns false if memory is short. */
static inline bool timer_in(struct event *timer, mono_t for_ns)
{
    struct timeval tv = mono_timeval(for_ns);
    return evtimer_add(timer, &tv) == 0;
}

/* Fires the timer after the current callback has returned, and before the loop polls again.
 * Several calls before it fires count as one. */
static inline void timer_soon(struct event *timer)
{
    event_active(timer, EV_TIMEOUT, 0);
}

/* Stops and frees a timer, or any other event. Accepts NULL. */
static inline void timer_free(struct event *timer)
{
    if (timer != NULL)
        event_free(timer);
}

#endif
