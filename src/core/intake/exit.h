/*
 * Chooses how a delivery leaves the intake. Its owner says only why it ends.
 *
 * A job goes back to RabbitMQ by a requeue, which keeps its place, route, headers and age. A copy is a new message: it joins
 * the tail, restarts the TTL and meets the length limit again. So a job is copied only in three cases:
 *
 *   - The copy differs in nothing that matters, and spares the job the mark `redelivered`.
 *   - The job's framework would discard it if it were marked.
 *   - One more return could exceed the queue's delivery limit, so that RabbitMQ would drop the job.
 *
 * A job from a spill queue is another matter. That queue has no dead-letter exchange and no TTL, because the intake's may
 * come from policies that Harbinger cannot see. So unless such a job is done, it is *sent home*: its copy goes into the
 * intake queue, which then applies its own rules.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_INTAKE_EXIT_H
#define HARBINGER_CORE_INTAKE_EXIT_H

#include <stdbool.h>

enum delivery_reason {
    END_DONE,       /* it has run, or RabbitMQ has confirmed it in another queue */
    END_REJECTED,   /* it is for the queue's dead-letter exchange */
    END_RETURNED,   /* its worker has requeued it with basic.reject, or was lost */
    END_NACKED,     /* its worker has requeued it with basic.nack */
    END_EXPIRED,    /* its own expiration or the queue's TTL has passed */
    END_GIVEN_BACK, /* Harbinger stops holding it */
    END_GIVEN_AWAY, /* another replica should have it, while this one goes on consuming */
    END_STUCK,      /* it would stay here, where a crash would cost it a delivery */
    END_RESTORED,  /* it has waited (EXIT_LATER), or is spilled while workers consume at RabbitMQ */
    END_UNCOPIED,  /* its copy has failed, and a requeue will not do instead */
    END_ABANDONED, /* its queue may be gone, or Harbinger can do nothing else with it */
    END_PURGED,
    END_N_REASONS
};

enum delivery_exit {
    EXIT_ACK,
    EXIT_DISCARD,   /* basic.nack without requeue */
    EXIT_NACK,      /* basic.nack with requeue */
    EXIT_REJECT,    /* basic.reject with requeue, which RabbitMQ 4.3 counts unlike a nack */
    EXIT_COPY,      /* a copy with the headers of io/amqp/copy.h, and an ack after its confirm */
    EXIT_BARE_COPY, /* the same without any header of Harbinger's */
    EXIT_LATER,     /* it waits until it can be sent home, or until a worker could take it again */
    EXIT_KEEP,      /* it stays, and is offered to the backend again */
};

/* The option intake.give_back. */
enum way_back { WAY_BACK_AUTO, WAY_BACK_REQUEUE, WAY_BACK_COPY };

struct exit_facts {
    bool has_tag;        /* its channel is open, and it does not await redelivery */
    bool is_spilled;     /* it came from a spill queue */
    bool drains;         /* the intake has stopped for good, so nothing can wait */
    bool can_copy;       /* nothing is known to be in the way of a copy */
    bool is_cancelling;  /* a spilled job's copy could cross the intake's cancel, and be marked */
    bool is_counted;     /* the return that is at stake costs it a delivery */
    bool is_overcounted; /* its count of deliveries is partly Harbinger's doing */

    /* The rest matters only where exit_needs_way_back says so. */
    bool has_rule;    /* its queue has a rule that a copy could break, or may be gone */
    bool is_unseen;   /* no consumer can have had the job */
    bool is_last;     /* no job is ready behind it */
    bool is_faithful; /* a bare copy would have the same route and properties */
    bool shuns_marks; /* its framework discards a job that is marked as redelivered */
    bool expires;     /* it has an expiration, or its queue is seen to have a TTL */
    bool is_bounded;  /* its queue is seen to have a length limit */
    bool
        is_spent; /* it may have no delivery left, although workers have not used up its attempts */
    enum way_back way;
};

/* Whether the choice can depend on the facts from `has_rule` on, which the caller need not have filled in yet. */
bool exit_needs_way_back(enum delivery_reason why, const struct exit_facts *f);
enum delivery_exit exit_choose(enum delivery_reason why, const struct exit_facts *f);

#endif
