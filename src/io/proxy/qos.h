/*
 * How much a worker may have unsettled. It asks by prefetch; a clamp bounds what it gets, since a
 * prefetch above what it works on at once hides how long each job takes and binds short jobs behind
 * long ones.
 *
 * What a worker keeps until it is due (Celery's tasks with an ETA) is not counted against the clamp, or
 * else it would wait for ever. Its prefetch does not tell: Celery raises it by one for each of them, but
 * also with each ack after a lost connection, and when its pool grows.
 */
#ifndef HARBINGER_IO_PROXY_QOS_H
#define HARBINGER_IO_PROXY_QOS_H

#include <stdint.h>

#define QOS_NO_LIMIT UINT32_MAX

struct qos {
    uint32_t asked; /* 0: no limit */
    uint32_t kept;  /* unsettled deliveries that came before they were due */
};

/* `otherwise` where no limit was asked for; `clamp` 0 = none. */
static inline uint32_t qos_window(const struct qos *q, uint32_t otherwise, uint32_t clamp)
{
    uint32_t window = q->asked > 0 ? q->asked : otherwise;
    if (clamp == 0 || window <= clamp)
        return window;
    return window - clamp > q->kept ? clamp + q->kept : window;
}

#endif
