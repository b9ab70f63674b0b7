/*
 * The inside of the gRPC server: a server has connections, a connection has calls. conn.c moves
 * bytes and frames, call.c knows what gRPC makes of a stream, the services know what is asked.
 */
#ifndef HARBINGER_RPC_INTERNAL_H
#define HARBINGER_RPC_INTERNAL_H

#include "base/buf.h"
#include "base/list.h"
#include "io/grpc/ids.h"
#include "io/grpc/server.h"
#include "io/net/address.h"
#include "io/net/wire.h"

#include <event2/event.h>
#include <event2/listener.h>
#include <nghttp2/nghttp2.h>
#include <openssl/ssl.h>
#include <protobuf-c/protobuf-c.h>

struct rpc_call;

/* ---- methods ---- */

struct rpc_method {
    const char *path; /* "/harbinger_rpc.Broker/Submit" */
    bool is_stream;   /* messages are handed over as they come; else the one, at its end */
    bool is_open;     /* needs no token */
    bool changes;     /* is for those who run the server */
    const ProtobufCMessageDescriptor *request;

    /* One message; valid during the call. `raw` takes it undecoded: then `request` is not used. */
    void (*message)(struct rpc_call *c, const ProtobufCMessage *m);
    void (*raw)(struct rpc_call *c, struct text body);
    /* Streams: the client has ended its side. NULL: that ends the call with OK. */
    void (*client_ended)(struct rpc_call *c);
    /* The call is over, answered or not: drop what waits for it. NULL: nothing does. */
    void (*gone)(struct rpc_call *c);
};

/* NULL when there is no such method. */
const struct rpc_method *rpc_method_find(struct text path);

/* ---- calls ---- */

/* A delivery that was written into a call's answer and is not settled. */
struct rpc_held {
    uint64_t id, token;
    uint64_t begin, end; /* of its bytes, as rpc_call.queued counts; UINT64_MAX: never written */
};

struct rpc_call {
    struct list node; /* the connection's */
    struct rpc_conn *conn;
    int32_t stream_id;
    const struct rpc_method *method;
    struct rpc_queue *queue; /* NULL for health checks, and until the headers are complete */
    struct buf wanted_queue, wanted_vhost; /* from its metadata, until then */

    struct grpc_reader in;
    size_t header_bytes;
    struct buf out; /* framed messages, sent up to out_at */
    size_t out_at;
    uint64_t queued; /* bytes that ever were in `out` */
    uint64_t last;   /* of them, those before the latest message */
    struct {
        bool post, grpc, compressed, authorized, is_admin, bad_timeout;
    } head;            /* what the request's headers said */
    bool started;      /* our headers are out */
    bool finished;     /* `status` is decided */
    bool client_ended; /* the request is complete */
    int status;
    struct buf text;
    mono_t deadline;     /* MONO_NEVER: none */
    struct event *timer; /* NULL: none */

    /* Submit and SubmitStream, while the service stores their jobs: */
    struct list receipts;
    size_t n_receipts, receipt_bytes;
    bool is_paused;      /* a stream's further messages stay in `in` */
    size_t paused_bytes; /* that came meanwhile, and for which the stream's window stays closed */

    /* Pull and Work: */
    struct list wait; /* among its queue's parked pulls or work streams, or the answerable calls */
    uint64_t consumer;
    mono_t waits_until;
    struct rpc_held delivered; /* Pull: what its answer carries */
    /* Work: */
    bool opened;
    uint32_t credit;
    struct rpc_held *held;
    size_t n_held, room_held;
};

/* Queues one message; the first one sends the headers. Out of memory ends the call. */
void rpc_call_send(struct rpc_call *c, const ProtobufCMessage *m);

/* Adds to the message that is still unsent, if there is one and both stay small: for messages that
 * only have repeated fields, one after the other is the same as both in one, and costs the client
 * one message less. */
void rpc_call_send_more(struct rpc_call *c, const ProtobufCMessage *m);

/* Room for the n bytes that carry a delivery, whose place is recorded in `h`; NULL as below. A stream
 * may add them to its latest message. */
uint8_t *rpc_call_extend_delivery(struct rpc_call *c, size_t n, struct rpc_held *h);

/* Room for one message of n bytes, framed, to be written by the caller; NULL as above. */
uint8_t *rpc_call_extend(struct rpc_call *c, size_t n);

/* Decides how the call ends, after what was queued; later decisions change nothing. */
void rpc_call_finish(struct rpc_call *c, int status, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* The same with OK and no words. */
void rpc_call_finish_ok(struct rpc_call *c);

/* A request that is none. */
void rpc_call_undecoded(struct rpc_call *c);

/* The call with one message and OK. */
void rpc_call_answer(struct rpc_call *c, const ProtobufCMessage *m);

/* Runs `on_timer` of the call's method at `at`. */
void rpc_call_set_timer(struct rpc_call *c, mono_t at, event_callback_fn on_timer);

/* Hands over the messages of a paused stream, until it pauses again. */
void rpc_call_resume(struct rpc_call *c);

/* For conn.c: what happens to the stream. */
struct rpc_call *rpc_call_new(struct rpc_conn *conn, int32_t stream_id);
int rpc_call_header(struct rpc_call *c, struct text name, struct text value);
void rpc_call_headers_done(struct rpc_call *c);
void rpc_call_data(struct rpc_call *c, const uint8_t *data, size_t n);
void rpc_call_client_ended(struct rpc_call *c);
void rpc_call_free(struct rpc_call *c);

static inline size_t rpc_call_unsent(const struct rpc_call *c)
{
    return c->out.n - c->out_at;
}

/* The delivery has left for its consumer. Only what has not can be put back as if never made. */
static inline bool rpc_call_has_sent(const struct rpc_call *c, const struct rpc_held *h)
{
    return h->end <= c->queued - rpc_call_unsent(c);
}

/* The delivery is larger than what gRPC clients accept by default, and its first bytes have left. Such
 * a client cancels the call when it reads the length. */
bool rpc_call_may_be_refused(const struct rpc_call *c, const struct rpc_held *h);

/* Ends a delivery that the client has probably refused for its size. */
void rpc_call_refused(struct rpc_call *c, const struct rpc_held *h);

/* ---- connections ---- */

struct rpc_conn {
    struct list node; /* the server's */
    struct list dirty;
    struct rpc_server *server;
    struct wire wire;
    bool is_local; /* over the Unix socket */
    bool shaking;  /* the TLS handshake goes on */
    nghttp2_session *session;
    struct list calls;
    struct list blocked;     /* rpc_call.wait of those who wait for room, not for a message */
    struct rpc_call *recent; /* whose frame was the latest; NULL */
    unsigned n_calls;
    struct event *read, *write;
    struct event *patience; /* checks periodically whether the client is worth its place */
    bool heard;             /* it speaks HTTP/2 */
    bool was_used;          /* it has called since `patience` last fired */
    bool is_known;          /* it has brought the token */
    bool had_time;          /* to bring it: now it may be cut for another one */
    struct buf out;         /* for the wire, from out_at on */
    size_t out_at;
    size_t in_bytes;  /* of requests that are not complete */
    size_t in_taken;  /* of requests, since the client's window was last opened */
    size_t out_bytes; /* of answers that the session has not taken */
    size_t excess; /* of a large delivery that is being sent; it may exceed the connection's room */
    bool paused;   /* not read until the socket takes more */
    bool shut;     /* told to go away */
    bool must_leave;  /* it is told so when it has no job */
    bool has_worked;  /* as a consumer or a producer */
    int64_t n_pulled; /* unary pulls that got a job, less unary settlements */
    bool in_session;  /* inside a function of nghttp2: not to be freed */
    bool broken;
};

/* Takes the descriptor. NULL when memory is short, and the descriptor is closed. */
struct rpc_conn *rpc_conn_new(struct rpc_server *s, int fd, bool is_local);
void rpc_conn_free(struct rpc_conn *c);
/* There is something to send: it goes out at the end of this turn. */
void rpc_conn_touch(struct rpc_conn *c);
/* Sends now what can be sent. The connection may be gone after it. */
void rpc_conn_flush(struct rpc_conn *c);
void rpc_conn_shut(struct rpc_conn *c);
/* So much is unsent that nothing more should be delivered to it. Who waits for a message then moves
 * to `blocked`; a flush that makes room moves all back and pumps. */
bool rpc_conn_is_full(const struct rpc_conn *c);
/* Announces a delivery of n bytes, which may be more than the connection's room. */
void rpc_conn_admit(struct rpc_conn *c, size_t n);
/* So much more than that is unsent that its requests are refused. */
bool rpc_conn_is_over(const struct rpc_conn *c);
/* A token is asked for, and this one has not brought it: all it needs is its health checks. */
bool rpc_conn_is_stranger(const struct rpc_conn *c);
/* Bytes that it may make us hold, each way. */
size_t rpc_conn_room(const struct rpc_conn *c);

/* ---- queues ---- */

struct rpc_queue {
    struct list node, pending; /* the server's */
    struct rpc_server *server;
    struct rpc_service service;
    struct subscriber available;
    struct list parked;  /* rpc_call.wait of Pulls, the longest-waiting first */
    struct list workers; /* rpc_call.wait of Work streams with credit, next one first */
    struct rpc_stats stats;
};

/* Adds to a count of the queue and of the whole server. */
#define RPC_COUNT(q, field, n) ((q)->stats.field += (n), (q)->server->stats.field += (n))

/* The broker has been used, or has new messages. The queue's calls are served at the end of this turn. */
void rpc_queue_pump(struct rpc_queue *q);
/* Sets c->queue, or finishes the call with the reason why there is none. */
void rpc_queue_select(struct rpc_call *c);

/* ---- the server ---- */

#define RPC_TOKEN_BYTES 4096
#define RPC_SHUT_TEXT   "the server is shutting down"

struct rpc_server {
    struct event_base *base;
    struct rpc_options options; /* with the defaults filled in */
    struct rpc_host host;
    struct list queues;  /* rpc_queue.node */
    struct list pending; /* rpc_queue.pending: to be pumped at the end of this turn */
    struct rpc_queue *default_queue;
    struct evconnlistener *listener, *local;
    struct event *end_of_turn, *resume;
    struct list conns, dirty;
    struct list watchers;   /* rpc_call.wait of health watches */
    struct list answerable; /* rpc_call.wait of calls with a newly settled receipt */
    uint64_t n_producers, n_consumers;
    SSL_CTX *tls;                      /* NULL: in the clear */
    char token[RPC_TOKEN_BYTES];       /* "": none is asked for */
    char admin_token[RPC_TOKEN_BYTES]; /* "": there is none */
    bool shut;
    bool sends_away; /* rpc_server_send_away was called */
    struct rpc_stats stats;
    struct arena *arena;
    struct buf headers; /* of the submission at hand */
    char address[ADDRESS_BYTES];
};

mono_t rpc_now(const struct rpc_server *s);

/* Gives waiting messages to whoever waits for one. */
void rpc_pull_pump(struct rpc_queue *q);
/* The first of those who wait for a message on a connection that has room; NULL. */
struct rpc_call *rpc_pull_next(struct list *waiting);
/* Those who waited for room wait for messages again, before all others. */
void rpc_pull_unblock(struct rpc_conn *conn);
/* One message to the next Work stream; false when none can take one, or none waits. */
bool rpc_work_serve(struct rpc_queue *q);
/* Answers all parked pulls as timed out. */
void rpc_pull_release(struct rpc_server *s);
void rpc_pull_release_conn(struct rpc_conn *conn);
/* Ends the Work streams that have nothing to settle. */
void rpc_work_release_conn(struct rpc_conn *conn);

/* ---- the services ---- */

/* Sends the result of one submission. `text` is as for rpc_receipt_settle. */
void rpc_submit_answer(struct rpc_call *c, int status, const char *text);
/* Passes a submission to the service's `store`. */
void rpc_receipts_store(struct rpc_call *c, const struct rpc_submission *s);
/* Refuses a submission of a stream after the earlier ones have been answered. */
void rpc_receipts_refuse(struct rpc_call *c, int status, const char *text);
/* Sends the results that are due. */
void rpc_receipts_answer(struct rpc_server *s);

/* The consumer's number; false when the call was finished because there is no such consumer. */
bool rpc_consumer(struct rpc_call *c, const char *id, uint64_t *out);

struct rpc_refusal {
    int status;
    const char *text;
};

/* What a consumer is told about a settlement whose outcome is not HB_BROKER_OK. */
struct rpc_refusal rpc_refusal_of(int outcome);

/* Sends the delivery as the answer's field with this tag, and fills in *h. False if the call has finished instead. */
bool rpc_call_deliver(struct rpc_call *c, uint8_t tag, const struct hb_delivery *d,
                      struct rpc_held *h);

#endif
