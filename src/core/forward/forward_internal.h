/* What the files of core/forward share. */
#ifndef HARBINGER_CORE_FORWARD_FORWARD_INTERNAL_H
#define HARBINGER_CORE_FORWARD_FORWARD_INTERNAL_H

#include "core/forward/forward.h"

/* A random delay of up to 2 s, which keeps replicas from acting at the same moment. */
static inline mono_t forward_jitter(struct forward *state)
{
    return (mono_t)(rng_unit(&state->rng) * (double)(2 * MONO_S));
}

/* consumers.c */

/* The obstacle that makes a forwarded job less safe than one in the intake, or FORWARD_NO_OBSTACLE. */
enum forward_obstacle forward_risk(const struct forward_consumers *c,
                                   const struct forward_facts *f);
/* Updates state->consumers. */
void forward_follow_consumers(struct forward *state, const struct forward_facts *f, mono_t now);
/* As `diverts` in struct forward_decision. Call it after forward_follow_consumers. */
bool forward_should_divert(const struct forward_consumers *c, const struct forward_facts *f);
/* Whether the verdict still takes consumers for those of a silent replica, which RabbitMQ must have dropped by now. */
bool forward_deducts_too_long(const struct forward_consumers *c, mono_t now);
/* Whether jobs may be forwarded under this verdict on the consumers. */
bool forward_verdict_allows(enum forward_obstacle verdict, const struct forward_facts *f);

/* deliveries.c */

void forward_follow_deliveries(struct forward_deliveries *d, const struct forward_facts *f,
                               mono_t now);

/* leaving.c */

/* Call it after forward_follow_consumers. Returns the reason to leave the backlog in the intake, if any, and sets d->safe_life. */
enum forward_obstacle forward_decide_leaving(struct forward *state, const struct forward_facts *f,
                                             mono_t now, struct forward_decision *d);

/* pass.c */

/* Call it once the obstacle is known, and whether the sidecar publishes. It sets d->pass, and may set d->recounts. */
void forward_decide_pass(struct forward *state, const struct forward_facts *f, mono_t now,
                         struct forward_decision *d);

/* idle_backoff.c */

/* Call it when the rest of the decision is made. */
void forward_decide_backoff(struct forward *state, const struct forward_facts *f, mono_t now,
                            struct forward_decision *d);

/* restoring.c */

/* Call it after forward_follow_consumers. Returns whether a restore is to start or go on. */
bool forward_should_restore(struct forward *state, const struct forward_facts *f, mono_t now);

#endif
