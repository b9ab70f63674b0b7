/* Answers an intake's on_change as a queue does: with an order in the next turn of the event loop. */
#ifndef HARBINGER_TESTS_SAME_ORDER_H
#define HARBINGER_TESTS_SAME_ORDER_H

#include "queue/intake/intake_internal.h"

#include <check.h>
#include <event2/event.h>

static inline void repeat_order(evutil_socket_t fd, short what, void *ctx)
{
    struct intake *const *intake = ctx;
    if (*intake == NULL)
        return;
    struct intake_order order = (*intake)->order;
    intake_steer(*intake, &order);
}

/* `*intake` may be set to NULL meanwhile. */
static inline void repeat_order_soon(const struct link *l, struct intake **intake)
{
    ck_assert_int_eq(event_base_once(link_base(l), -1, EV_TIMEOUT, repeat_order, intake, NULL), 0);
}

#endif
