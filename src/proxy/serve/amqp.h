/*
 * Connects the AMQP proxy (io/proxy) to a scheduler. A worker that consumes the intake
 * through the proxy gets the scheduler's jobs. Its settlements mean:
 *
 *   ack                              The job is done.
 *   nack or reject with requeue      The attempt has failed.
 *   nack or reject without requeue   The job goes to the intake's dead-letter exchange.
 *   recover, cancel or clean close   The job is put back, and the attempt does not count.
 *   a broken connection              The worker's oldest job has failed. Its other jobs are put back, and
 *                                    ten such events count as one failure.
 *
 * While the workers are passed to RabbitMQ, the scheduler only counts their jobs and learns from them.
 *
 * A delivery has no lease, because the proxy watches the worker's connection.
 *
 * A job from the intake goes out as its producer published it. A job that was submitted over gRPC comes from
 * the default exchange, and its headers are strings.
 *
 * Failures count only with broker.max_attempts. A channel that is closed for an error counts like a broken connection. The jobs
 * behind the oldest were probably only prefetched, which is why each is charged a tenth. So are all jobs of a Celery worker that
 * acks early, and a task that waits for its ETA is not charged. Nothing counts if the connection to RabbitMQ broke, or if the job's
 * ack was waiting for a publish. A requeue within 50 ms before or 1 s after a cancel or close does not count, because a client that
 * stops cleanly, such as pika, returns its prefetched jobs that way. So a requeue is classified only 50 ms later.
 *
 * Without that option RabbitMQ judges the retries. An imitation of its count would be inexact, and a limit that the queue does not
 * have would park healthy jobs. A nack or reject reaches the intake as it is, which preserves RabbitMQ 4.3's distinction between
 * them. If a worker closes its channel or dies, its jobs are rejected with requeue, unless RabbitMQ or the proxy has ended the
 * connection.
 */
#ifndef HARBINGER_PROXY_SERVE_AMQP_H
#define HARBINGER_PROXY_SERVE_AMQP_H

#include "base/buf.h"
#include "proxy/serve/listeners.h"

struct serve_amqp;

/* Listens at proxy.listen. Returns 0, or a negative code with `err` set. */
int serve_amqp_listen(struct listeners *l, struct err *err) MUST_CHECK;

/* Serves a source's jobs there. Returns 0 or a negative code. */
int serve_amqp_new(struct listeners *l, struct job_source *source,
                   struct serve_amqp **out) MUST_CHECK;
/* Call it when its queue has left the server, or the server is freed. NULL does nothing. */
void serve_amqp_free(struct serve_amqp *w);

struct proxy_queue *serve_amqp_queue(struct serve_amqp *w);

/* How long a Celery worker keeps a task with this ETA before it starts it; 0 if the ETA has passed or is
 * not a date. `now_us` is Unix time. */
mono_t serve_amqp_eta_delay(struct text eta, int64_t now_us);

/* Appends the AMQP properties of a persistent message with these headers, which rpc_put_header wrote. A
 * header whose name is longer than 255 bytes is left out. Returns 0 or ERR_NOMEM. */
int serve_amqp_props(struct text headers, struct buf *out) MUST_CHECK;

/* Whether the job is a Celery task whose ETA lies in the future. */
bool serve_amqp_is_scheduled(const struct message *m);
/* The start of the id that the job's producer has given it. It is any bytes, and may be absent. */
struct text serve_amqp_name(const struct props *props);

#endif
