/*
 * The gRPC server (src/io/grpc/harbinger.proto): HTTP/2 by nghttp2 on the daemon's loop, no thread.
 *
 * Everything is bounded: connections, streams of a connection, a message's size, a request's
 * headers, and the bytes that a connection makes us hold. A client that does not read what it asked
 * for can soon send no further requests until it does; others do not notice.
 *
 * The server uses nghttp2, because gRPC's own core library needs threads and was slower. nghttp2's header validation and priorities
 * are off, and each call checks the few fields that matter. A client that does not read its replies gets no flow-control window for
 * more requests. Its other frames are still read, because they open the server's sending windows.
 *
 * Until a connection has presented the token, it is limited to 64 KiB and 100 calls. It is also the first to be closed at
 * rpc.max_connections, or health checks could occupy every connection. Registered clients are counted and not stored, so an id such
 * as producer-7 is a name and not a credential.
 */
#ifndef HARBINGER_IO_GRPC_SERVER_H
#define HARBINGER_IO_GRPC_SERVER_H

#include "base/compiler.h"
#include "base/err.h"
#include "io/grpc/grpc.h"
#include "io/grpc/service.h"

#include <stddef.h>
#include <stdint.h>

struct event_base;
struct log_sink;
struct ports;
struct rpc_queue;
struct rpc_server;

struct rpc_options {
    const char *listen;      /* ADDRESS:PORT, in numbers; "" = only `socket` */
    struct ports *ports;     /* borrowed; may be NULL */
    const char *certificate; /* PEM; NULL or "" = in the clear */
    const char *key;         /* PEM */
    const char *token_file;  /* its first line must come as bearer token; NULL or "" = no token */
    /* Its first line must come with calls that change things: "" = they come over `socket` alone; NULL = whoever may
     * call may change things. */
    const char *admin_token_file;
    const char *
        socket; /* a Unix socket's path, where who may open it may do everything; NULL or "" = none */
    unsigned max_connections;    /* 0 means 1024 */
    unsigned max_streams;        /* of one connection; 0 means 2048 */
    size_t max_message_bytes;    /* 0 means 4 MiB */
    size_t max_connection_bytes; /* held for one connection, each way; 0 means 16 MiB */
    mono_t max_pull_wait;        /* 0 means 5 s */
    mono_t idle_timeout; /* a connection without a call is asked to go after it, or up to twice it;
                            0 means 15 min */
    const struct log_sink *log; /* may be NULL */
};

struct rpc_stats {
    uint64_t accepted;    /* connections */
    unsigned connections; /* now */
    unsigned streams, parked_pulls, work_streams;
    uint64_t credit;    /* now: messages that the Work streams would take */
    uint64_t pulls;     /* Pull calls begun */
    uint64_t calls[17]; /* finished, by status */
    uint64_t paused;    /* times that a connection was not read because of its bytes */
};

/* Binds and listens. 0; ERR_INVALID, ERR_SYSTEM or ERR_NOMEM with words in *e. `base` and
 * the texts of the options are borrowed. */
int rpc_server_new(struct event_base *base, const struct rpc_options *o,
                   const struct rpc_host *host, struct rpc_server **out, struct err *e) MUST_CHECK;
void rpc_server_free(struct rpc_server *s);

/* Starts to serve a queue. A call selects it with the metadata harbinger-queue and, if several queues have that name,
 * harbinger-vhost. Returns NULL if memory is short. */
struct rpc_queue *rpc_server_serve(struct rpc_server *s, const struct rpc_service *service);
/* Calls that select no queue go to this one. May be NULL: they are refused. */
void rpc_server_set_default(struct rpc_server *s, struct rpc_queue *q);
/* Ends the queue's calls and frees it. rpc_server_free does that too. */
void rpc_queue_leave(struct rpc_queue *q);
/* Only parked_pulls, credit and pulls are set. */
const struct rpc_stats *rpc_queue_stats(const struct rpc_queue *q);

/* "127.0.0.1:50051", with the port that the system chose; "" without a port. */
const char *rpc_server_address(const struct rpc_server *s);

/* What rpc_host.draining says has changed: tells those who watch the server's health. */
void rpc_server_draining(struct rpc_server *s);

/* Asks the workers and producers that are connected now to connect again, each as soon as its connection has
 * no job. They can then reach another process. */
void rpc_server_send_away(struct rpc_server *s);

/* Tells all clients to go elsewhere: nothing listens any more, no new calls, waiting pulls are
 * answered at once, Work streams get nothing more and end when they have settled what they have;
 * calls that run may finish. */
void rpc_server_shut(struct rpc_server *s);

/* Reads certificate, key and token again. On an error (words in *e) the old ones stay. */
int rpc_server_reload(struct rpc_server *s, struct err *e) MUST_CHECK;

struct rpc_stats rpc_server_stats(const struct rpc_server *s);

#endif
