/*
 * Moves the jobs that a proxy has left in its spill queues back to the intake, with the code of `harbinger spill restore`.
 *
 * It looks for those queues when the sidecar starts. If there are any, it counts them every few seconds, because during a rolling
 * change of the backend a proxy can still fill them. It leaves them alone while they have a consumer.
 *
 * It takes one spill queue after the other, moves the jobs to the tail of the intake as that has room, and logs
 * `spill.restored`. Deleting the intake does not delete these jobs.
 *
 * The jobs of a paused kind stay where they are until `harbinger resume`. They are only counted.
 */
#ifndef HARBINGER_SIDECAR_LEFTOVERS_H
#define HARBINGER_SIDECAR_LEFTOVERS_H

#include "base/log.h"
#include "config/conf.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"
#include "queue/problems.h"
#include "sidecar/stats.h"

struct leftovers;

/* All of it is borrowed. */
struct leftovers_options {
    const struct conf *conf;
    const struct log_sink *log;
    struct link *consume, *publish;
    const struct queue_facts *intake; /* always current */
    void (*on_idle)(void *ctx);       /* leftovers_are_moving has become false */
    void *ctx;
};

/* Returns 0 or ERR_NOMEM. */
int leftovers_new(const struct leftovers_options *o, struct leftovers **out) MUST_CHECK;

/* The functions below accept NULL, which stands for an intake without spill queues. */

/* Call it before the links are freed. */
void leftovers_free(struct leftovers *l);

/* Call it once a second. */
void leftovers_tick(struct leftovers *l, mono_t now);
/* Set it while another mover fills the intake, because each would count on the same room. */
void leftovers_hold_back(struct leftovers *l, bool holds_back);
/* Ends the moving for good, after the current batch. */
void leftovers_stop(struct leftovers *l);

bool leftovers_are_moving(const struct leftovers *l);
struct leftover_stats leftovers_stats(const struct leftovers *l);
void leftovers_add_problems(const struct leftovers *l, struct problems *out);

#endif
