#include "daemon/parked_depth.h"

#include <stddef.h>

#define IDLE_AFTER (15 * MONO_S)

bool parked_depth_ask(struct parked_depth *p, struct link *l, const char *queue, mono_t now,
                      uint32_t *out)
{
    struct queue_depth_value value;
    if (queue[0] == '\0' || (p->depth == NULL && queue_depth_new(l, queue, &p->depth) < 0))
        return false;
    p->wanted_at = now;
    if (now - p->asked_at >= MONO_S && queue_depth_look(p->depth, now))
        p->asked_at = now;
    if (!queue_depth_value(p->depth, &value))
        return false;
    *out = value.waiting;
    return true;
}

void parked_depth_tick(struct parked_depth *p, mono_t now)
{
    if (p->depth != NULL && now - p->wanted_at >= IDLE_AFTER)
        parked_depth_fini(p);
}

void parked_depth_fini(struct parked_depth *p)
{
    queue_depth_free(p->depth);
    *p = (struct parked_depth){0};
}
