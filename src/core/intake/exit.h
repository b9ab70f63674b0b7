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
 * A job from a spill queue is another matter. That queue has no dead-letter exchange and no TTL, because a policy can
 * change the intake's. So unless such a job is done, it is *sent home*: its copy goes into the
 * intake queue, which then applies its own rules.
 *
 * The conditions of the three cases are these:
 *
 *   - For the first, no consumer has had the job, and no job is ready behind it. It came through the default exchange, and has no
 *     user_id, CC or x-death. Harbinger sees no TTL, expiration or length limit.
 *   - For the second, which is Symfony Messenger's, no consumer has had the job, and Harbinger sees none of those limits either.
 *   - For the third, the job's delivery count is 3 or has reached the limit. A policy may have lowered the limit just now, so 3
 *     is assumed. Unless only this daemon's workers have returned the job, it is replaced when it arrives, or when its worker
 *     returns it. It is not copied under a length limit while jobs are ready. A sidecar that sees the policies assumes 10, which is
 *     the least that it needs.
 *
 * intake.give_back: copy copies every job that no consumer has had, and `requeue` copies none. Jobs are requeued after all if
 * RabbitMQ refuses a copy or has an alarm, or if they exceed intake.window_bytes. Under the obstacle `rule`, only the third case
 * applies. If that copy is impossible, the job stays for a worker until the daemon stops, which logs intake.copies_wait.
 *
 * A copy goes into the intake itself, so that it keeps the intake's replication, dead-letter exchange and other consumers. A crash
 * leaves the waiting jobs marked. Clearing that mark would be unsafe, because another consumer may have run them.
 *
 * Up to RabbitMQ 4.2, these events cost a job in a quorum queue one delivery. From 4.3 on, Harbinger's own returns are free, because
 * it uses a nack, and only a crash or a lost channel counts.
 *
 *   an obstacle, a stop, a takeover, or intake.lets_go                       each job that is requeued
 *   a crash, a lost connection, a partition, or an unknown consumer timeout  each held job
 *   a known consumer timeout is near                                         the oldest jobs
 *   much larger jobs overfill intake.window_bytes                            the excess
 *   a job expires, or its AMQP worker requeues it or dies                    that job
 *
 * Only the process that has returned a job can subtract that return, so workers see the count of a crash or a restart. RabbitMQ 3
 * without a delivery limit puts a requeued job at the tail of a quorum queue, so it loses its place there. A job that kills
 * Harbinger itself is not parked, because Harbinger cannot identify it.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_INTAKE_EXIT_H
#define HARBINGER_CORE_INTAKE_EXIT_H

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
