/*
 * Publishes copies of held jobs (io/amqp/copy.h) into the intake queue or a spill queue, with confirms.
 * A copy starts with a
 * delivery count of 0, so acknowledging the original after the confirm resets the count.
 *
 * A copy keeps the job's routing key, because a dead-letter exchange routes by it. A job that came through the
 * default exchange goes through it again. Any other goes through a fanout exchange that is bound to the queue.
 * Where permissions do not allow that, the default exchange is used, and the copy is signed and may be `misrouted`.
 *
 * During a resource alarm RabbitMQ neither takes nor refuses a message, so the job could neither run nor
 * be given up. Therefore an unroutable probe goes first, and jobs are sent only when it has come back.
 *
 * If the originals' connection ends between a copy and the ack, the job exists twice. So deferred jobs go on waiting
 * while that connection's node accepts no new ones, which means that it is about to close them all.
 *
 * Callbacks come from the loop, except that copier_forget_refusal calls `changed` itself.
 */
#ifndef HARBINGER_DAEMON_INTAKE_COPIER_H
#define HARBINGER_DAEMON_INTAKE_COPIER_H

#include "base/compiler.h"
#include "io/amqp/copy.h"
#include "daemon/intake/delivery.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Unconfirmed copies. A crash can duplicate this many jobs. */
enum { COPIER_WINDOW = 64 };

struct copier;

struct copier_options {
    struct link *link; /* the publishing link; borrowed */
    const char *queue; /* borrowed */
    const char *login; /* the user that the link logs in as; borrowed */
    bool impersonate;  /* that user may keep other users' user_id */
    bool may_declare;  /* the exchange and its binding may be created */
    /* A job is handed back rather than copied with another routing key or without its history. */
    bool keeps_route;
    /* If not 0, `queue` is a spill queue, and so many copies may be unconfirmed. They go through the default exchange. */
    uint32_t spill_window;
    uint64_t window_bytes;
    mono_t confirm_timeout_for;
};

struct copier_events {
    /* The job is the caller's again. `copied`: RabbitMQ has confirmed its copy. */
    void (*done)(void *ctx, struct delivery *d, bool copied);
    /* copier_obstacle or copier_is_proven has changed; may be NULL. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* 0 or ERR_NOMEM. It opens no channel until it is used. `source` is the link of the originals; it is borrowed. */
int copier_new(const struct copier_options *o, const struct link *source,
               const struct copier_events *events, struct copier **out) MUST_CHECK;
/* Calls `drop` for each job that it still has. NULL does nothing. */
void copier_free(struct copier *r, void (*drop)(struct delivery *d));

/* Takes a job until `done`, and uses its `link` meanwhile. A job whose channel is lost before its turn
 * is not copied. Unless `not_before` is 0, the job is deferred until then, and for as long as other jobs are. */
void copier_put(struct copier *r, struct delivery *d, mono_t not_before);
void copier_stop_deferring(struct copier *r);
/* Copies expire when their originals would have by this TTL of the queue. */
void copier_set_ttl(struct copier *r, struct queue_number ttl_ms);
/* False while an obstacle makes it pointless to put a job. */
bool copier_accepts(const struct copier *r);
/* Jobs that it has. */
size_t copier_pending(const struct copier *r);
/* The same if RabbitMQ has left them without an answer for a second, else 0. */
size_t copier_stuck(const struct copier *r);

/* Why copies cannot be published and how to fix it; "" when nothing is known to be in the way. An alarm,
 * a permission and a lost connection are probed until they end. A refusal by the queue ends with the next
 * confirmed copy, or with copier_forget_refusal. */
const char *copier_obstacle(const struct copier *r);
void copier_forget_refusal(struct copier *r);

/* From now on each new channel is probed, without waiting for a job. */
void copier_keep_proven(struct copier *r);
/* RabbitMQ has returned a probe on the present channel and has not blocked the link. */
bool copier_is_proven(const struct copier *r);

/* For copy_restore. Valid as long as the copier. */
struct copy_route copier_route(const struct copier *r);

#endif
