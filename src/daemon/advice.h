/*
 * Signs that the sidecar is of no use as it is set up. Looked at once a minute over the minute that has
 * passed; logged then, and shown in /status and /metrics until the next one.
 */
#ifndef HARBINGER_DAEMON_ADVICE_H
#define HARBINGER_DAEMON_ADVICE_H

#include "base/mono.h"
#include "core/pipeline/pipeline.h"

#include <stdbool.h>
#include <stdint.h>

struct daemon;

struct advice {
    struct flow_advice flow;
    const char *large_prefetch; /* AMQP workers hold too much: how, and what to do; or NULL */
    uint64_t timed, wide;       /* acks with a duration and too wide ones, when the minute began */
};

/* Words for `flow.one_key`: what to do about it. */
extern const char advice_one_key[];

/* Call it at least once per second. */
void advice_look(struct daemon *d, mono_t now);

#endif
