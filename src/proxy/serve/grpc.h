/*
 * Connects the gRPC server (io/grpc) to a scheduler. Workers pull jobs, and producers can submit them.
 *
 * A job from the intake reaches a worker as a payload and headers. The headers are first these AMQP
 * properties: content-type, content-encoding, correlation-id, reply-to, message-id, type and app-id. The
 * AMQP headers that are strings or numbers follow (booleans as 1 and 0), and override a property of the same
 * name. Text that is not UTF-8 is left out.
 *
 * A submitted job has its registered producer as app_id. It exists only in memory, so a restart loses it.
 * With rpc.durable it goes through the intake (grpc_durable.h), and a worker gets exactly the submitted headers.
 *
 * The life of a job at a gRPC worker:
 *
 *   - After a nack, the job returns to its place at once. A submitted job is *dead* after three failures (broker.max_attempts), and
 *     a job from the intake follows proxy/retries.h.
 *   - After a reject, RabbitMQ dead-letters a job from the intake. A submitted job is dead, with the reason processing_error.
 *   - An expired lease counts as a nack, and the job is learned as twice the lease.
 *   - When its TTL expires, a job is dead. A running job dies when it is settled, although an ack returns OK. An acked job from the
 *     intake counts as done.
 *   - If a Pull is cancelled before the job was sent, the job returns to its place, and nothing is counted.
 *   - A job that the client refuses as too large fails its attempt when its lease ends (the log event rpc.large_message). With
 *     broker.lease: 0 it fails at once, so such a set-up needs broker.max_attempts too.
 *
 * While RabbitMQ is unreachable, the server serves only the jobs that were submitted in memory. While there are any such jobs, the
 * AMQP workers are not passed, and the intake takes only what they can start. A reload that removes the queue loses them.
 */
#ifndef HARBINGER_PROXY_SERVE_GRPC_H
#define HARBINGER_PROXY_SERVE_GRPC_H

#include "base/buf.h"
#include "proxy/serve/listeners.h"
#include "io/amqp/message.h"

struct serve_grpc;

/* Listens at rpc.listen and at admin.socket. With neither, l->grpc stays NULL. Returns 0, or a negative code with `err` set. */
int serve_grpc_listen(struct listeners *l, struct err *err) MUST_CHECK;

/* Serves a source's jobs there. Returns 0 or a negative code. */
int serve_grpc_new(struct listeners *l, const struct job_source *source,
                   struct serve_grpc **out) MUST_CHECK;
/* Call it when its queue has left the server, or the server is freed. NULL does nothing. */
void serve_grpc_free(struct serve_grpc *w);

struct rpc_queue *serve_grpc_queue(struct serve_grpc *w);
/* How many more jobs its workers would take now. Sets `*asked` if one has pulled since the previous call. */
uint64_t serve_grpc_free_slots(struct serve_grpc *w, bool *asked);
/* See job_source_unanswered. */
size_t serve_grpc_unanswered(const struct serve_grpc *w);

/* Appends the headers that a worker gets for a message. Returns 0 or ERR_NOMEM. */
int serve_grpc_headers(const struct message *m, struct buf *out) MUST_CHECK;

#endif
