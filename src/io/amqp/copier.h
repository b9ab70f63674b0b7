/*
 * Publishes copies of jobs (io/amqp/copy.h) into their queue or a spill queue, with confirms. The caller acknowledges
 * the original when the copy is confirmed.
 *
 * A copy keeps the job's routing key, because a dead-letter exchange routes by it. A job that came through the
 * default exchange goes through it again. Any other goes through a fanout exchange that is bound to the queue.
 * Where permissions do not allow that, the default exchange is used, and the copy is signed and may be `misrouted`.
 *
 * During a resource alarm RabbitMQ neither takes nor refuses a message, so the job could neither run nor
 * be given up. Therefore a canary (io/amqp/canary.h) goes first.
 *
 * Jobs are sent in the order in which they were put. Callbacks come from the loop, except that copier_forget_refusal
 * calls `changed` itself. They must not free the copier.
 */
#ifndef HARBINGER_IO_AMQP_COPIER_H
#define HARBINGER_IO_AMQP_COPIER_H

#include "base/compiler.h"
#include "io/amqp/copy.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"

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
    /* The jobs go back to their queue, and the caller can requeue them instead. So a job fails rather than lose its routing
     * key or its user_id. The first copy travels alone, the window grows with the confirms, and the first refusal fails
     * all jobs that were not sent: a policy with reject-publish-dlx dead-letters each copy that it refuses. */
    bool keeps_route;
    /* If not 0, `queue` is a spill queue, and so many copies may be unconfirmed. They go through the default exchange. */
    uint32_t spill_window;
    /* If not 0, the copier serves a command or the mover (restore/restore.h), which counts as one,
     * and so many copies may be unconfirmed. A command's copies are unsigned and keep
     * x-death in place, because a worker may get them without a daemon. The command has its own canary and time limit,
     * and a lost connection fails its jobs. */
    uint32_t command_window;
    uint64_t window_bytes;
    mono_t confirm_timeout_for;
};

struct copier_item {
    const struct message *message; /* borrowed until `done` */
    struct copy_history history;   /* of the copy; for a command, a received_ms of 0 means now */
    /* The copy expires when its original would have by this TTL of the queue. */
    struct queue_number queue_ttl_ms;
    bool is_bare;            /* no header is added, so nothing restores the job's exchange */
    bool persist, is_marked; /* as in copy_request */
    bool is_last_resort;     /* a copy that is not bare goes even if keeps_route would refuse it */
    /* If it has an exchange, even "", the message is published there as it is, instead of a copy. Borrowed until `done`. */
    struct message_address to;
    void *cookie;
};

enum copier_result {
    COPIER_COPIED, /* RabbitMQ has confirmed the copy */
    COPIER_FAILED,
    /* The copy's headers do not fit into a frame. Only with keeps_route or a spill queue; other copies go bare then. */
    COPIER_TOO_BIG,
};

/* What is in the way. A canary shows the end of a problem of the link or of a permission. Only a copy can show the end
 * of the others. */
enum copier_cause {
    COPIER_NO_PROBLEM,
    COPIER_LINK,
    COPIER_PERMISSION,
    COPIER_SILENCE, /* the queue does not confirm */
    COPIER_REFUSAL, /* any other than those below */
    COPIER_FULL,
    COPIER_NO_QUEUE,
    COPIER_FRAME, /* a job's own headers do not fit */
};

struct copier_stats {
    enum copier_cause cause; /* of copier_problem */
    uint64_t n_misrouted;    /* confirmed copies that have lost their job's routing key */
    uint64_t n_other_user;   /* and those that have lost its user_id */
};

struct copier_events {
    /* Asked before a job is sent; false fails it. May be NULL. */
    bool (*is_wanted)(void *ctx, void *cookie);
    /* The job is the caller's again. */
    void (*done)(void *ctx, void *cookie, enum copier_result result);
    /* copier_problem has changed; may be NULL. */
    void (*changed)(void *ctx);
    void *ctx;
};

/* 0 or ERR_NOMEM. It opens no channel until it is used. */
int copier_new(const struct copier_options *o, const struct copier_events *events,
               struct copier **out) MUST_CHECK;
/* Calls `drop`, if there is one, for each job that it still has. A NULL copier does nothing. */
void copier_free(struct copier *c, void (*drop)(void *cookie));

/* Takes a job until `done`, and copies the item. Returns 0 or ERR_NOMEM. */
int copier_put(struct copier *c, const struct copier_item *item) MUST_CHECK;
/* False while a problem makes it pointless to put a job. */
bool copier_accepts(const struct copier *c);
/* Jobs that it has. */
size_t copier_pending(const struct copier *c);
/* The same if RabbitMQ has left them without an answer for a second, else 0. */
size_t copier_stuck(const struct copier *c);

/* Why copies cannot be published and how to fix it; "" when nothing is known to be in the way. An alarm,
 * a permission and a lost connection are probed until they end. A refusal by the queue ends with the next
 * confirmed copy, or with copier_forget_refusal. */
const char *copier_problem(const struct copier *c);
void copier_forget_refusal(struct copier *c);
struct copier_stats copier_stats(const struct copier *c);

#endif
