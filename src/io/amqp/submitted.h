/*
 * The AMQP message for a job that was submitted over gRPC with rpc.durable. Pure.
 *
 * It is persistent, and has the producer as app_id and the submission's id as message_id. The producer's headers are
 * text headers. Some names cannot be: RabbitMQ or Harbinger would interpret or overwrite them, or they are too long
 * for AMQP. Those go into the array SUBMITTED_HEADER, as name, value, name, value. That header is always present, and
 * marks the message as a submission.
 */
#ifndef HARBINGER_IO_AMQP_SUBMITTED_H
#define HARBINGER_IO_AMQP_SUBMITTED_H

#include "io/amqp/props.h"

#define SUBMITTED_HEADER "__submission"

/* RabbitMQ refuses an expiration of more than ten years. */
#define SUBMITTED_LONGEST_TTL_MS INT64_C(315360000000)

struct submitted_header {
    struct text name, value;
    size_t position; /* submitted_props sets it */
};

struct submitted {
    struct text producer, id; /* at most 255 bytes each */
    int64_t ttl_ms;           /* 0 for no expiration */
    int64_t unix_s;
    struct submitted_header *headers; /* they get sorted; of equal names, the last one counts */
    size_t n_headers;
};

/* Appends the message's raw properties. Returns 0, ERR_NOMEM or ERR_INVALID. */
int submitted_props(const struct submitted *s, struct buf *out) MUST_CHECK;

bool submitted_is(const struct props *p);

/* Calls `each` for the headers that the producer submitted, until it returns other than 0. Returns that result. */
int submitted_headers(const struct props *p,
                      int (*each)(void *ctx, struct text name, struct text value),
                      void *ctx) MUST_CHECK;

#endif
