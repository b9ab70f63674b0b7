/* What the two files of `backend: rabbitmq` share. sidecar.c is the backend as the queue sees it, and
 * send.c publishes jobs and handles RabbitMQ's answers. */
#ifndef HARBINGER_DAEMON_SIDECAR_INTERNAL_H
#define HARBINGER_DAEMON_SIDECAR_INTERNAL_H

#include "daemon/backend.h"
#include "daemon/backend/parking.h"
#include "daemon/sidecar/breaker.h"
#include "daemon/sidecar/pending.h"
#include "daemon/sidecar/room.h"
#include "daemon/sidecar/route.h"
#include "daemon/sidecar/rules.h"
#include "daemon/sidecar/watch.h"
#include "daemon/backend/stats.h"
#include "io/amqp/canary.h"
#include "io/amqp/publisher.h"

struct sidecar {
    struct backend backend;
    struct backend_context context;
    struct publisher *main;   /* publishes a window of jobs at a time */
    struct publisher *single; /* publishes suspects one by one */
    struct canary *canary;
    struct parking *parking;
    struct work_room *room;     /* NULL with work.exchange */
    struct worker_watch *watch; /* NULL with work.exchange */
    struct intake *intake;      /* NULL until it has started */
    struct job_rules rules;
    struct route_choice route;
    uint32_t full_depth; /* at which the work queue has refused jobs; else 0 */
    struct breaker breaker;
    struct event *retry; /* the breaker's timer */
    struct event *batch; /* ends the wait of core/intake/batch.h */
    mono_t published_at;
    bool checked; /* the topology has been checked */
    bool draining;
    unsigned down_ticks; /* in a row at which the publishing link was down */

    /* Lists of struct pending, oldest first. */
    struct list all;
    struct list resend; /* wait for `main` */
    struct list later;  /* refused by work.exchange; they move to `resend` when the timer fires */
    /* Nacked by a queue behind work.exchange; they move to `resend` a few at a time. */
    struct list nacked;
    struct list suspects; /* wait for `single` */

    struct buf props;
    struct work_stats stats;
};

/* Creates the breaker, the publishers and the parking. Returns 0 or a negative code. */
int sidecar_open(struct sidecar *s) MUST_CHECK;

/* Whether the jobs that the destination has not taken go back to the intake. */
bool sidecar_gives_back(const struct sidecar *s);
/* Reports that the destination is missing or forbidden. */
void sidecar_refused(struct sidecar *s, const char *why);

/* Whether this new delivery can be forwarded now. */
bool sidecar_has_room(const struct sidecar *s, const struct delivery *d);
enum { SIDECAR_ENDED = BACKEND_FULL + 1 };
/* Returns 0 if the job is published, and SIDECAR_ENDED if it is parked or done, so that its message may be gone.
 * Otherwise the job is freed without being settled, and the result is BACKEND_FULL or a negative code. */
int sidecar_forward(struct sidecar *s, struct pending *job, mono_t now) MUST_CHECK;

/* Publishes the jobs that wait for a retry, and notifies the intake if there is room for more. */
void sidecar_pump(struct sidecar *s);
/* Settles the waiting jobs that are stale or expired, and all of them while it drains or gives back. */
void sidecar_drop_useless(struct sidecar *s);

#endif
