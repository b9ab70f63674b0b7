/* What the product asks of libevent and of the kernel, on the agenda. The linker takes these in place of the real ones. */
#include "sim/world.h"

#include <event2/event.h>

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#define UNIX_START_S 1700000000

struct event {
    struct replica *replica;
    event_callback_fn run;
    void *ctx;
    bool is_pending, persists;
    struct timeval period;
    uint32_t slot;
};

static void fire(struct world *w, const struct action *e)
{
    struct event *ev = e->object;
    ev->is_pending = false;
    if (ev->persists)
        event_add(ev, &ev->period);
    ev->run(-1, EV_TIMEOUT, ev->ctx);
}

struct event *event_new(struct event_base *base, evutil_socket_t fd, short what,
                        event_callback_fn run, void *ctx)
{
    struct event *ev = malloc(sizeof *ev);
    if (ev == NULL || fd != -1)
        abort();
    *ev = (struct event){
        .replica = base->replica, .run = run, .ctx = ctx, .persists = what & EV_PERSIST};
    return ev;
}

int event_del(struct event *ev)
{
    if (ev->is_pending)
        world_cancel(the_world, ev->slot);
    ev->is_pending = false;
    return 0;
}

void event_free(struct event *ev)
{
    event_del(ev);
    free(ev);
}

int event_add(struct event *ev, const struct timeval *timeout)
{
    event_del(ev);
    ev->is_pending = true;
    ev->period = *timeout;
    ev->slot =
        world_at(the_world, the_world->now + timeout->tv_sec * MONO_S + timeout->tv_usec * MONO_US,
                 (struct action){.run = fire, .object = ev, .host = ev->replica});
    return 0;
}

void event_active(struct event *ev, int res, short ncalls)
{
    event_add(ev, &(struct timeval){0});
}

int event_pending(const struct event *ev, short events, struct timeval *tv)
{
    return ev->is_pending ? EV_TIMEOUT : 0;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *t);
ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags);

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
    mono_t now = the_world->now;
    *t = (struct timespec){now / MONO_S + (clock == CLOCK_REALTIME ? UNIX_START_S : 0),
                           now % MONO_S};
    return 0;
}

ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags)
{
    for (size_t i = 0; i < n; i++)
        ((unsigned char *)p)[i] = (unsigned char)world_below(the_world, 256);
    return (ssize_t)n;
}
