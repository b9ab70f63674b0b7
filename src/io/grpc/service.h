/*
 * What the gRPC server needs from the rest of the daemon: for each queue, a broker from which it pulls messages and
 * at which it settles them, and a function that schedules submitted messages. All callbacks run on
 * the event loop. They must not free the server or call any of its functions except
 * rpc_receipt_settle.
 */
#ifndef HARBINGER_IO_GRPC_SERVICE_H
#define HARBINGER_IO_GRPC_SERVICE_H

#include "base/compiler.h"
#include "base/mono.h"
#include "base/notifier.h"
#include "base/text.h"

#include <harbinger/broker.h>

#include <stdint.h>

struct rpc_submission {
    struct text producer; /* the producer's id, such as "producer-7" */
    struct hb_bytes payload;
    struct hb_bytes headers; /* encoded as in rpc_view; includes `__producer_id` */
    int64_t ttl_ns;          /* HB_TTL_DEFAULT, 0 = for ever, or > 0 */
};

/* Returns the value of a submission's header, or {NULL, 0} if there is none. If the name occurs
 * more than once, the last value wins, as in a protobuf map. */
struct text rpc_submission_header(const struct rpc_submission *s, const char *name);

/* A submission that is answered later. The server owns it. */
struct rpc_receipt;

/* `text` is the job's id if `status` is GRPC_OK, and otherwise the reason. It is copied. The producer is answered
 * at the end of this turn of the event loop. */
void rpc_receipt_settle(struct rpc_receipt *r, int status, const char *text);

/* The texts are valid until the next event. */
struct rpc_hold {
    const char *state, *obstacle, *reason;
    const char *queue_state;
};

/* What a delivery carries to its consumer. */
struct rpc_view {
    struct hb_bytes payload;
    struct hb_bytes headers; /* written by rpc_put_header, one after another */
    struct text id;          /* what `store` called it; absent for any other message */
};

/* A client of the AMQP proxy, as the Stats call shows it. The strings may contain any bytes. */
struct rpc_amqp_client {
    const char *peer, *user, *product, *state;
    unsigned channels, consumers;
    uint32_t window; /* 0: no limit */
    uint32_t in_flight;
    uint64_t delivered;
    size_t held_bytes;
};

/* What all queues of a server share. */
struct rpc_host {
    void *ctx;
    mono_t (*now)(void *ctx);

    /* `drain` passes on an operator's request to take no new messages. `draining` returns whether
     * the daemon has stopped taking them. */
    void (*drain)(void *ctx);
    bool (*draining)(void *ctx);

    /* Calls `each` for at most `limit` clients of the AMQP proxy, and returns the total number of
     * clients. May be NULL. */
    size_t (*amqp_clients)(void *ctx, size_t limit,
                           void (*each)(void *each_ctx, const struct rpc_amqp_client *c),
                           void *each_ctx);
};

/* The jobs of one queue. */
struct rpc_service {
    void *ctx;
    const char *vhost,
        *queue; /* borrowed; a call selects the service by these names. NULL means "" */

    /* Notifies when a message becomes available. It may be NULL. */
    struct notifier *available;

    struct hb_broker *broker;
    uint64_t instance; /* part of message ids and tokens; differs at each start */

    /* Decides about a message and puts it into the broker. Returns HB_BROKER_OK with *id set,
     * HB_BROKER_FULL or HB_BROKER_NOMEM. `s` and its contents are valid only during the call. */
    int (*submit)(void *ctx, const struct rpc_submission *s, uint64_t *id);

    /* If it is not NULL, it takes the place of `submit`. The service settles the receipt once, at once or later. If
     * the call ends before that, `forget` gets the handle that `store` returned, and the receipt is gone. */
    void *(*store)(void *ctx, const struct rpc_submission *s, struct rpc_receipt *receipt);
    void (*forget)(void *ctx, void *handle);

    /* Whether the queue refuses submissions because it is about to leave. May be NULL. */
    bool (*is_leaving)(void *ctx);

    /* Gives the payload and headers of a message that has an owner. They are valid until the next
     * call. For a message without an owner, the broker stores them. May be NULL if no message has
     * an owner. */
    void (*view)(void *ctx, void *owner, struct rpc_view *out);

    /* Reports that the server has used the broker, whose next deadline may therefore have changed.
     * It is called at the end of a turn of the event loop, not for each use. */
    void (*touched)(void *ctx);

    /* Drops the waiting jobs that came from the intake `queue`, and sets *n to their number. Returns
     * false if there is no such intake. May be NULL. */
    bool (*purge)(void *ctx, const char *queue, uint64_t *n);

    /* Returns the number of durations learned from all sources. If it is NULL, the broker's own
     * count is used. */
    uint64_t (*learned)(void *ctx);

    /* Says whether the intake's jobs are held, and why not. May be NULL. */
    struct rpc_hold (*hold)(void *ctx);
};

struct buf;

/* Appends one header in the encoding that submissions and views use. The name and the value must be
 * UTF-8. Returns 0 or ERR_NOMEM. */
int rpc_put_header(struct buf *out, struct text name, struct text value) MUST_CHECK;

#endif
