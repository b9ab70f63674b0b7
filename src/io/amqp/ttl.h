/*
 * The header x-harbinger-ttl, which keeps the producer's `expiration` while a job has Harbinger's. Pure.
 *
 * A forwarded job or a copy gets what is left of its TTL as its `expiration`. A worker that published the job elsewhere with that
 * value would make it expire there. So the header says "P/W": P is the producer's value, or empty for none, and W is Harbinger's.
 *
 * The header can outlive the value that it describes, because dead-lettering removes `expiration` and a worker can set a new one.
 * It therefore applies only to a value that equals W. A producer that forges it affects only its own job, and P is always a value
 * that RabbitMQ accepts.
 *
 * RabbitMQ does not tell how long a job has waited. So a forwarded job with a TTL also has x-harbinger-deadline, in milliseconds of
 * Unix time, from which a pass takes the rest of its life.
 */
#ifndef HARBINGER_IO_AMQP_TTL_H
#define HARBINGER_IO_AMQP_TTL_H

#include "base/text.h"
#include "io/amqp/message.h"

/* RabbitMQ refuses an expiration of more than ten years. */
#define TTL_MAX_MS UINT64_C(315360000000)

enum { TTL_HEADER_BYTES = 48 };

/* Returns P if `expiration` is the W of the job's header, and otherwise `expiration`. Absent means none. The result points into
 * one of the arguments. */
struct text ttl_undo(const struct props *props, struct text expiration);

/* The producer's `expiration` of a job that has come back alive from a limit of the work queue, and has lost the property on
 * that way. It is absent for any other job. */
struct text ttl_lost_on_way_back(const struct message *m);

/* The producer's `expiration` of any job. */
struct text ttl_of_producer(const struct message *m);

/* Writes the header's value for a job that is published with the expiration `given`. The result is absent if the job needs none. */
struct text ttl_header(const struct message *m, struct text given, char out[TTL_HEADER_BYTES]);

/* The time until the job's x-harbinger-deadline: 0 if that has passed, and UINT64_MAX without the header. */
uint64_t ttl_left_ms(const struct props *props, int64_t now_ms);

#endif
