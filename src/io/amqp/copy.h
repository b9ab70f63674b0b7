/*
 * The copy of a job that is published into its own queue or into a spill queue, and the job that is restored from it.
 *
 * Publishing changes a message: it gets another exchange and perhaps another routing key, RabbitMQ
 * would route its CC header again and refuse its user_id, and its expiration and the queue's TTL would start over. The copy
 * carries the original values in headers that begin with COPY_PREFIX. Restoring removes these headers,
 * so a worker sees the job as its producer sent it. For a worker that gets the copy itself, it also has x-harbinger-ttl (ttl.h).
 *
 * A producer can set the same headers. So the route that they name is restored only from a copy that is *proven* by something
 * that RabbitMQ has checked: it came through the queue's exchange for copies or from a spill queue, or it is *signed* with
 * Harbinger's login as its user_id. The other headers say nothing that a producer could not decide for its own job anyway,
 * except that an early time of receipt would put the job ahead of others.
 *
 * The headers have version 1 from release 0.2.0, and version 2 from 0.3.0, which stands in a signed copy's
 * x-harbinger-copy-version. A reader of version 1 restores such a job, but not its user_id. Release 0.5.0 added
 * x-harbinger-copy-delivery-mode, which has the producer's delivery_mode if the copy was made persistent; an older
 * reader delivers the job as a persistent message. A copy that 0.2.0 has published through the default exchange keeps
 * the route that RabbitMQ gave it, unless its job had a user_id, because nothing else proves that Harbinger wrote it.
 *
 * Pure.
 */
#ifndef HARBINGER_IO_AMQP_COPY_H
#define HARBINGER_IO_AMQP_COPY_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/text.h"
#include "io/amqp/message.h"
#include "io/amqp/queue_facts.h"

#include <stdint.h>

#define COPY_PREFIX "x-harbinger-copy"

/* What a copy remembers besides the message. */
struct copy_history {
    /* When Harbinger first received the job, in Unix time; 0: not known. Only a stored copy carries it, because a worker may
     * publish the headers of any other again, in a retry that must not look old. */
    int64_t received_ms;
    uint16_t failures;  /* attempts that failed at workers */
    uint8_t generation; /* 0 for an original; each copy has the next one (copy_next_generation) */
    bool is_fresh;      /* its worker is to see a first delivery */
    /* A worker has rejected the job. It is back in its queue only so that the queue dead-letters it. */
    bool is_rejected;
    bool
        is_proven; /* set by copy_restore; without it, received_ms must not decide the order of jobs */
};

/* What becomes of the property user_id, which RabbitMQ accepts only from that user or an impersonator. */
enum copy_user {
    COPY_USER_KEEP,
    /* It moves to a header and our login takes its place. RabbitMQ validates the login, so no producer
     * can forge the header. */
    COPY_USER_VOUCH,
    COPY_USER_DROP, /* it moves to a header, and workers see it as x-harbinger-user-id */
};

struct copy_request {
    struct copy_history history; /* of the copy */
    int64_t now_ms;              /* Unix time */
    enum copy_user user;
    struct text login;
    bool bare;      /* adds no header */
    bool is_marked; /* as redelivered, for the worker packages (redelivered.h) */
    struct queue_number queue_ttl_ms;
    /* RabbitMQ 4 overwrites the x-death of a published message at its next dead-lettering, so a retry loop would
     * never reach its count. The history then moves to a header of the copy, and restoring joins the two. */
    bool carries_deaths;
    bool is_stored; /* it goes to a spill queue, where it must not expire; not with `bare` */
    /* `login` becomes its user_id even if the job has none, unless `user` is COPY_USER_DROP. Sign only a copy that needs it,
     * because a consumer that publishes the message again as it is would be refused. */
    bool is_signed;
    bool persist; /* it is persistent even if the job is not; ignored with `bare` */
};

/* Whether a copy that reaches `queue` through the default exchange would have another route than the job. */
bool copy_changes_route(const struct message *m, struct text queue);

/* Whether a bare copy in `queue` would have the job's route and properties. */
bool copy_is_faithful(const struct message *m, struct text queue);

/* Appends the raw properties of the copy to `out`. 0, ERR_NOMEM or ERR_INVALID as props_edit. */
int copy_props(const struct message *m, const struct copy_request *request,
               struct buf *out) MUST_CHECK;

/* Where this daemon's copies are published, and as whom. */
struct copy_route {
    struct text queue, exchange, login; /* `login` is empty if it is not known */
    bool is_spill_queue;
};

struct copy_restored {
    struct message *message; /* NULL: the delivery is no copy; else the caller frees it */
    struct copy_history history;
    uint64_t left_ms; /* the copy's own expiration, as by copy_expiration_ms */
    bool was_seen;    /* its worker is to see a redelivery */
    bool misrouted;   /* RabbitMQ's copy has another routing key than the job */
};

/* Restores the job from a delivery. A copy that was dead-lettered or moved since it was published keeps
 * its new address and has no history but its generation. The result has the same room as `m`. Returns 0,
 * or a negative code when memory is short. */
int copy_restore(const struct message *m, const struct copy_route *route,
                 struct copy_restored *out) MUST_CHECK;

/* The property `expiration`, or UINT64_MAX if there is none. */
uint64_t copy_expiration_ms(const struct message *m);
/* The x-delivery-count of a delivery, at most 255; 0 without that header. */
uint8_t copy_delivery_count(const struct message *m);
/* The same for x-acquired-count. RabbitMQ 4.3 counts every return there, and only failed deliveries in the other header. */
uint8_t copy_acquired_count(const struct message *m);

static inline uint8_t copy_next_generation(uint8_t generation)
{
    return generation == UINT8_MAX ? 1 : generation + 1;
}

#endif
