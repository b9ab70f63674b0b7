/*
 * One client and its connection to RabbitMQ, as two streams of bytes: what comes in from either side
 * is handed on to the other, and what the proxy does to it is done on the way. No socket and no
 * clock; memory and the service are all it touches.
 *
 *   greeting ─► handshake ─► open ─► closing ─► ended
 *       │           └──────────┴──► refused ──────┘
 *       └─► tunnel
 *
 * closing: one side has said connection.close; nothing is injected any more. refused: the proxy has
 * said it to both, and the client's close-ok is awaited, or RabbitMQ's while something that was acked waits for a
 * publish to arrive. tunnel: not AMQP 0-9-1, bytes are only handed on.
 */
#ifndef HARBINGER_IO_PROXY_SESSION_H
#define HARBINGER_IO_PROXY_SESSION_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/list.h"
#include "base/sm.h"
#include "io/proxy/context.h"
#include "io/proxy/server.h"
#include "io/proxy/split.h"

#include <stddef.h>
#include <stdint.h>

struct chan;

enum side { SIDE_CLIENT, SIDE_UPSTREAM };

/* Until RabbitMQ has accepted its login, a client may have this many channels, and this many consumers. */
enum { MOST_BEFORE_LOGIN = 1024 };

enum session_state {
    SESSION_GREETING,
    SESSION_HANDSHAKE,
    SESSION_OPEN,
    SESSION_CLOSING,
    SESSION_REFUSED,
    SESSION_TUNNEL,
    SESSION_ENDED,
};

/* Bytes on their way to one side; what is before `at` is sent. */
struct outbox {
    struct buf bytes;
    size_t at;
};

static inline size_t outbox_bytes(const struct outbox *o)
{
    return o->bytes.n - o->at;
}

/* The client's frames that wait until the proxy has an answer for one of its channels (defer.h). */
struct deferral {
    uint16_t channel; /* that channel; 0 if no answer is awaited */
    struct buf frames;
};

struct session {
    struct proxy_context *context;
    struct sm sm;
    bool local;        /* the client is on this machine */
    bool looks_remote; /* RabbitMQ is connected, and not over loopback */

    struct split in[2];   /* by the side that it comes from */
    struct outbox out[2]; /* by the side that it goes to */

    uint16_t channel_max, heartbeat_s; /* heartbeat_s: once tuned; 0 = none */
    uint32_t frame_offer;              /* the largest frame_max that RabbitMQ lets it ask for */
    uint32_t frame_max;
    bool was_let_in;    /* RabbitMQ has accepted its login */
    bool chosen;        /* it has asked for a virtual host */
    bool has_vhost;     /* `vhost` is that one */
    bool forced;        /* the connection ends for a reason that is not the client's */
    bool had_lingering; /* withheld acks (linger.h) may have been sent just before its end */
    bool leaves;        /* RabbitMQ was told connection.close, by the client or in its place */
    bool has_passed;    /* it has had a job that passed.c has watched */
    bool hears_cancel;  /* the client has the capability consumer_cancel_notify */
    bool
        may_ignore_global; /* by default, RabbitMQ 4.3 takes a global prefetch for that of each consumer */
    bool rechecks_consumers; /* RabbitMQ does so after connection.update-secret */
    struct deferral deferral;
    size_t declaration_bytes; /* declarations.c */
    char vhost[256], user[64], product[64];
    char name[PROXY_NAME_BYTES]; /* that the client has given itself, or "" */
    bool
        acks_early; /* its client library is Celery's, which acks tasks before the work by default */
    mono_t round_trip; /* the client's fastest reply to a method of RabbitMQ */
    mono_t
        asked_at; /* when the method was forwarded that the client has not replied to yet, or 0 */

    bool closed_cleanly; /* RabbitMQ has answered the client's connection.close */

    struct chan **channels; /* by number; NULL where there is none */
    unsigned n_channels;    /* room in it */
    unsigned n_open;        /* channels there are */
    unsigned n_consumers;   /* of any queue; those that are cancelled and have unsettled ones too */
    unsigned n_takers;      /* of served queues */
    uint32_t in_flight;     /* ours */
    uint32_t n_watched;     /* passed.c */
    uint64_t delivered;

    struct sharing *group; /* pacing.c; NULL while it has had jobs of only one queue */
    struct list
        sharers; /* proxy_consumer.stalled: they wait for a common window or for another queue */
    const void *latest_queue; /* of its latest delivery; only compared */
    bool mixes_queues;        /* it has had jobs of several queues since it last had none */

    uint16_t event_channel; /* the client sends Celery's events there: kept to be read; 0 = none */
    struct buf event;
    struct runtimes_pulse pulse;
    mono_t doubted_until; /* a task that it has acked was lost, so its acks end its jobs */
    struct list stalled;  /* proxy_consumer.stalled: they wait for room in out[SIDE_CLIENT] */
    struct list dirty;    /* the context's */
    const char *why;      /* after an error: a fixed text, what that side does wrong */
};

/* `local`: the client is on this machine. */
void session_init(struct session *s, struct proxy_context *w, bool local);
/* What is unsettled must have been: session_end. */
void session_fini(struct session *s);

static inline enum session_state session_state(const struct session *s)
{
    return (enum session_state)s->sm.state;
}

/* Bytes have come from `from`; they are changed in place. 0; ERR_PROTOCOL with `why`, ERR_NOMEM or
 * ERR_INVALID (a table is full): the session cannot go on, session_break is next. */
int session_input(struct session *s, enum side from, char *bytes, size_t n) MUST_CHECK;

/* Whether deferred frames of the client can go on. session_resume handles them, and fails as session_input does. */
bool session_can_resume(const struct session *s);
int session_resume(struct session *s) MUST_CHECK;

/* Ends it after that error, and says so to both sides. What the client had has failed only where the client is to
 * blame: not for RabbitMQ's nonsense, nor for our lack of memory. Where it is, the end waits for what it had acked, as
 * in session_outlives_client. */
void session_break(struct session *s, enum side from, int error);

/* Whether acks depend on RabbitMQ's answer to connection.close. RabbitMQ drops those that follow a cancel if the socket
 * closes at once. */
static inline bool session_needs_close_ok(const struct session *s)
{
    return s->in_flight > 0 || s->had_lingering;
}

/* The client is gone without a goodbye, and has failed at what it had. What it had acked counts: true while that
 * waits for a publish to arrive, which RabbitMQ's answer to a connection.close in the client's place tells. Else
 * session_end is next. */
bool session_outlives_client(struct session *s) MUST_CHECK;

/* jobs.c: calls `each` for the queue's jobs that the client has. `peer` stands for a client without a name. */
void session_jobs(const struct session *s, const char *peer, const struct proxy_queue *q,
                  proxy_job_fn *each, void *ctx);

/* The client has taken bytes from its outbox: who waited for room gets in line. True when somebody
 * did. */
bool session_drained(struct session *s);
/* A common window may have room: the consumers that wait for one get in line, in the order in which they came. */
void session_wake_sharers(struct session *s);
/* Takes back the deliveries of ours that have exceeded their ack timeout, as RabbitMQ does (evict.c).
 * `least` is the shortest timeout of any queue or consumer. */
void session_enforce_timeout(struct session *s, mono_t least);
/* Bytes held, both ways. */
size_t session_held_bytes(const struct session *s);

/* The proxy itself ends the connection: says so to both sides. `method` is the one to blame, or 0. */
int session_refuse(struct session *s, uint16_t code, const char *text, uint32_t method) MUST_CHECK;

/* It is over: all that is unsettled is settled as chan_settle_all does, and what was acked and waited for a publish
 * so: that may be lost. Where the end is forced, nothing has failed. */
void session_end(struct session *s, enum proxy_outcome outcome);

/* How many of ours the client may have begun with. Looks at all that are unsettled. */
uint32_t session_begun(const struct session *s);

/* There is something for whoever looks after its sockets. */
void session_touch(struct session *s);

/* Describes its first consumers of served queues. Returns how many it has written. */
unsigned session_consumers(const struct session *s,
                           struct proxy_consumer_row out[PROXY_CONSUMER_ROWS]);

/* The most that may be in flight to it; UINT32_MAX for more. */
uint32_t session_window(const struct session *s);

#endif
