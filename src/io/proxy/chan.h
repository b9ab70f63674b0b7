/*
 * One channel of a session and its consumers. Shared by the files that handle its frames:
 *
 *   session.c    which handler a frame goes to
 *   client.c     what the client says      upstream.c   what RabbitMQ says
 *   settle.c     how deliveries end        inject.c     how they begin
 *   pacing.c     how many a consumer gets, and how long they take
 *   local.c      consumers of the intake   trial.c      how RabbitMQ judges them first
 *   tx.c         transactions              evict.c      closing a channel in RabbitMQ's place
 *   queue.c      which queue a name means  move.c       between local and real consumers
 *   queue_methods.c   declare, purge and delete
 *   declarations.c    what a declaration says      workers.c    what RabbitMQ counts as consumers
 *   passed.c          RabbitMQ's own deliveries from a served intake
 *   linger.c          subscriptions that stay until their jobs are done
 *   jobs.c            which jobs run, and which wait inside a worker
 *   permission.c      how long its verdict lasts     arrival.c    the first worker of an idle service
 */
#ifndef HARBINGER_IO_PROXY_CHAN_H
#define HARBINGER_IO_PROXY_CHAN_H

#include "base/compiler.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/text.h"
#include "io/proxy/args.h"
#include "io/proxy/barrier.h"
#include "io/proxy/qos.h"
#include "io/proxy/session.h"
#include "io/proxy/tags.h"

#include <stddef.h>
#include <stdint.h>

/* A service does not say when it has subscribed or got its jobs, so a consumer that waits for it asks this often. */
#define RECHECK_AFTER (2 * MONO_MS)

/* ---- consumers ---- */

/* What RabbitMQ has of one consumer of the intake (workers.c). */
struct upstream_share {
    bool is_subscribed;      /* from the basic.consume until RabbitMQ confirms the end */
    uint32_t n_jobs;         /* its unsettled deliveries */
    uint32_t n_ended;        /* the subscriptions that have ended with some of those, at most */
    uint32_t n_ended_jobs;   /* their deliveries */
    uint64_t last_ended_tag; /* none of these has a higher tag, in the client's numbering */
};

/* The state of trial.c. */
struct trial {
    enum { TRIAL_NONE, TRIAL_SUBSCRIBED, TRIAL_CANCELLED } stage;
    bool acks;    /* the proxy acks its jobs, because the client does not */
    uint64_t job; /* RabbitMQ's tag of a job that has come before the cancel could be sent; or 0 */
    bool lingers; /* the cancel waits until the client settles that job */
    bool answers_client; /* its cancel-ok stands for the one that the client awaits */
    mono_t quiet_at;     /* no delivery is expected after this time */
    char tag[32];
};

/* The state of linger.c. */
struct lingering {
    enum { LINGER_NONE, LINGER_SUBSCRIBED, LINGER_CANCELLED } stage;
    uint32_t n_jobs; /* that the client has not settled */
    uint64_t *acks;  /* RabbitMQ's tags of the withheld acks */
    size_t n_acks, cap;
    mono_t oldest_at; /* the earliest delivery among those */
};

/* A consumer of any queue: RabbitMQ's deliveries name theirs, and it must be known whether those are
 * to be acknowledged. One that was cancelled stays until its deliveries are settled. */
struct proxy_consumer {
    struct list node;       /* its channel's; the latest used first */
    struct heap_node ready; /* queue.ready, while it is in line */
    uint64_t turn;          /* context.n_turns when it got in line */
    uint32_t load;          /* pacing_load when it took its place in the line */
    bool in_line;
    struct list
        stalled; /* chan.stalled, session.stalled, session.sharers, context.yielding, or none */
    struct chan *chan;
    struct proxy_queue *queue; /* NULL if the proxy has no record of it */
    uint64_t number;           /* for the service; ours only */
    double priority;    /* x-priority: a higher one that can take a message is served first */
    mono_t ack_timeout; /* its own x-consumer-timeout, or 0 */
    struct qos qos;
    struct pacing *pacing; /* NULL before its first delivery, and without inference */
    struct list watched;   /* context.watched, or none */
    uint32_t unsettled;    /* its deliveries, RabbitMQ's too: they keep it here */
    struct list of_queue;  /* queue.consumers, or none */
    uint32_t n_watched;    /* those of RabbitMQ's that passed.c follows */
    bool names_intake;
    struct upstream_share share;
    bool is_movable;      /* it names the intake, and it can be local */
    struct buf arguments; /* of its basic.consume, in that case */
    bool local;           /* RabbitMQ does not know it (local.h), and nobody has cancelled it */
    bool joining;         /* the proxy has cancelled its subscription, and cancel-ok has not come */
    bool was_real;        /* the proxy has cancelled a subscription of it before */
    struct trial trial;
    struct lingering linger;
    uint64_t subscribed_after; /* chan.last_tag when the proxy last subscribed for it */
    bool is_doubted; /* its client's credentials have changed since its latest trial began */
    bool exclusive;
    bool timed_out; /* the proxy has cancelled it for that */
    bool
        owes_cancel; /* it has timed out or its queue is gone, and the client has not been told yet */
    bool ours;       /* it gets the service's jobs */
    bool awaited;    /* its consume-ok is: that will name it */
    bool active;     /* RabbitMQ has it, and nobody has cancelled it */
    bool stopped;    /* somebody has */
    mono_t left_at;    /* the client has, at this time; 0 = not */
    bool left_quietly; /* it does not want to hear the answer */
    bool over;         /* RabbitMQ will not name it again */
    bool no_ack;
    uint8_t n_tag;
    char tag[255];
    char alias[32]; /* its tag at RabbitMQ (move.h), or "" if that is the client's */
};

/* A request whose answer decides what becomes of it. RabbitMQ answers gets in order, and consumes, but a
 * get before a consume that came first: that one's answer takes the way over the queue. */
struct proxy_awaited {
    enum awaited_reply { REPLY_CONSUME, REPLY_GET, REPLY_SYNC } reply;
    struct proxy_consumer *consumer; /* NULL for basic.get */
    struct proxy_queue *queue;       /* of a get; NULL if the proxy has no record of it */
    bool ours, no_ack;               /* of a get */
    bool
        is_passed; /* of a get: RabbitMQ answers it from the intake; with `ours`, if it has a job */
    bool unasked;  /* of a consume: the client does not want to hear the answer */
};

enum { AWAITED_MAX = 65536 };

/* ---- channels ---- */

enum chan_state {
    CHAN_OPEN,
    CHAN_LEAVING, /* the client has said channel.close: close-ok is awaited from RabbitMQ */
    CHAN_EVICTED, /* RabbitMQ has: what the client had sent before it saw that still counts */
};

/* Why the proxy has made RabbitMQ close a channel. */
enum chan_refusal { EVICT_NONE, EVICT_NOT_EMPTY, EVICT_IN_USE, EVICT_EXCLUSIVE, EVICT_TIMED_OUT };

enum queue_request { REQUEST_NONE, REQUEST_PURGE, REQUEST_DELETE, N_REQUESTS };

/* No channel has come so far, so RabbitMQ answers an ack of this tag with 406. */
#define NO_TAG ((UINT64_C(1) << 63) - 1)

/* A content that one side is sending: nothing else may be sent on this channel in between. */
struct content {
    bool header_due;
    uint64_t body_left;
};

/* The state of move.c. */
struct chan_move {
    struct list node; /* context.moving, or none */
    bool defers; /* the session's deferral is this channel's, for consumers that become local */
    bool defers_for_trial; /* the same for a trial that must get no second job */
    mono_t cancels_at;     /* while it defers */
    unsigned n_joining;    /* consumers */
    bool has_global; /* RabbitMQ applies `all`: the client's last basic.qos was a global one */
    unsigned n_own_qos, n_client_qos; /* unanswered basic.qos */
    unsigned n_client_first;          /* those of the client's that were sent before the proxy's */
};

/* The state of arrival.c. */
struct arrival {
    struct proxy_queue *queue; /* for whose service the channel's frames wait; or NULL */
    mono_t since;
    mono_t expected_at; /* when the service last expected more jobs */
    bool is_over;       /* the next request has waited already */
};

/* The state of passed.c: the delivery whose frames are coming from RabbitMQ. */
struct passing {
    enum { PASSING_NONE, PASSING_HEADER, PASSING_BODY, PASSING_REJECTED } stage;
    struct proxy_queue *queue;
    bool no_ack;
    struct buf method;       /* the frame, as the client is to get it */
    size_t flag_at;          /* where it has `redelivered`, in front of the address */
    struct message *message; /* NULL before the header, or if memory was short */
    size_t n_body;           /* what that has of the body so far */
    struct proxy_passed job;
    bool may_park;   /* it is misrouted, and `message` gets the whole body */
    bool is_watched; /* `message` has the beginning of its body */
};

struct chan {
    struct session *session;
    uint16_t number;
    enum chan_state state;
    struct content content[2]; /* by the side that it comes from */
    bool flow_off;             /* the client wants nothing now */
    bool recovering; /* until recover-ok what it gets would be of before: it may throw it away */
    bool deaf; /* RabbitMQ has closed it, or its connection: what is published there may be lost */
    bool deferred;    /* frames of its client wait (defer.h) */
    struct list uses; /* queue_use.node */
    unsigned n_uses;
    struct named_queue declared;               /* the queue that an empty name means */
    struct subscriptions_count own_at_declare; /* the service's, at the last queue.declare */
    struct qos each, all;                      /* of each new consumer; of all together */
    uint32_t counted;          /* unsettled deliveries of ours to consumers: `all` bounds them */
    uint32_t theirs;           /* those of RabbitMQ, which bounds them itself */
    uint32_t n_watched;        /* those of them that passed.c follows */
    uint64_t last_tag;         /* in the client's numbering */
    uint64_t get_number;       /* a consumer's, for basic.get; 0 = none yet */
    struct pacing *get_pacing; /* NULL before the first delivery to a basic.get */
    struct sharing *group; /* pacing.c; NULL while its connection has had jobs of only one queue */
    struct tags tags;
    struct list consumers;
    struct list stalled;   /* proxy_consumer.stalled: they wait for this channel */
    struct list returning; /* context.returning, while there are TAG_RETURNED */
    mono_t returns_end;    /* when these are looked at; while it is in the list */
    struct list asking;    /* context.asking, while a get of ours has no answer */
    mono_t asked_at, asks_until;
    struct proxy_queue *asks_for;
    bool asks_no_ack;
    struct proxy_awaited *awaited;
    unsigned awaited_first, n_awaited, awaited_cap;
    struct buf
        after_content; /* the proxy's own frames that wait for the end of the client's content */
    const struct proxy_consumer *unannounced; /* trial.c: its consume-ok is held back; or NULL */
    struct barrier barrier;
    struct chan_move move;
    unsigned n_lingering; /* consumers in LINGER_SUBSCRIBED */
    struct arrival arrival;
    struct passing passing;

    /* evict.c */
    enum chan_refusal refusal;
    const struct proxy_queue *refused_for;
    mono_t exceeded; /* the timeout, with EVICT_TIMED_OUT */
    bool has_unknown_tag;
    uint64_t unknown_tag; /* the first one that the client has named */

    /* tx.c */
    bool tx;
    uint32_t last_commit, last_committed; /* that the client has sent; that RabbitMQ has answered */

    /* declarations.c */
    struct list declarations;                 /* the oldest first */
    uint32_t n_declares, n_declares_answered; /* of any queue, with an answer */

    /* queue_methods.c */
    enum queue_request request; /* whose answer the proxy acts on */
    struct proxy_queue *request_for;
    bool request_is_quiet;           /* the client does not want that answer */
    uint64_t request_count;          /* the messages that it has removed */
    uint32_t n_requests[N_REQUESTS]; /* unanswered, for any queue */
    struct list purging;             /* context.purging, or none */
    mono_t purge_ends_at;
};

/* NULL when memory is short. Puts it into the session. */
struct chan *chan_new(struct session *s, uint16_t number);
/* Its deliveries must be settled. Takes it out of the session. */
void chan_free(struct chan *ch);
struct chan *chan_of(const struct session *s, uint16_t number);

/* Where the proxy appends frames of its own for RabbitMQ. They wait while the client is sending a content. */
struct buf *chan_to_upstream(struct chan *ch);

static inline bool content_is_under_way(const struct content *c)
{
    return c->header_due || c->body_left > 0;
}

/* A new consumer with a reference of its own, on its channel. NULL when memory is short. */
struct proxy_consumer *chan_consumer_new(struct chan *ch);
void chan_consumer_name(struct proxy_consumer *c, struct text tag);
/* The tag by which that side knows the consumer, and the consumer that it means by a tag. */
struct text chan_consumer_tag(const struct proxy_consumer *c, enum side side);
static inline bool chan_consumer_has_other_tag(const struct proxy_consumer *c)
{
    return c->alias[0] != '\0' || c->trial.stage != TRIAL_NONE;
}
struct proxy_consumer *chan_consumer_find(struct chan *ch, struct text tag, enum side side);
/* RabbitMQ has it: it takes messages, if it is ours and not stopped already. */
void chan_consumer_start(struct proxy_consumer *c);
/* An active consumer begins or ceases to get the service's jobs. */
void chan_consumer_set_ours(struct proxy_consumer *c, bool ours);
/* It takes none any more. */
void chan_consumer_stop(struct proxy_consumer *c);
/* The same, and RabbitMQ will not name it again: gone when it has nothing unsettled. */
void chan_consumer_cancel(struct proxy_consumer *c);
/* Frees it when nothing refers to it any more. */
void chan_consumer_release(struct proxy_consumer *c);

/* 0; ERR_NOMEM; ERR_INVALID when AWAITED_MAX are. */
int chan_await(struct chan *ch, const struct proxy_awaited *a) MUST_CHECK;
/* Takes the oldest one that awaits this reply; false when there is none. */
bool chan_answered(struct chan *ch, enum awaited_reply reply, struct proxy_awaited *out) MUST_CHECK;

/* ---- windows and turns (inject.c) ---- */

uint32_t chan_window(const struct chan *ch);
uint32_t chan_consumer_window(const struct proxy_consumer *c);
/* Whether one of ours could take a message now. */
bool chan_consumer_has_room(const struct proxy_consumer *c);
/* Whether its queue has a job that competes with other queues for the worker. */
bool chan_consumer_has_jobs(const struct proxy_consumer *c);
/* The consumer may be able to take one: in line again, if it is in none. */
void chan_consumer_wake(struct proxy_consumer *c);
/* Out of the line, or of where it waits to get in. */
void chan_consumer_leave_line(struct proxy_consumer *c);
/* The channel may be able to: those that wait for it get in line. */
void chan_wake(struct chan *ch);
/* Answers a basic.get with a message of ours: 0; ERR_NOMEM; HB_BROKER_EMPTY when none waits. */
int chan_get(struct chan *ch, struct proxy_queue *q, bool no_ack) MUST_CHECK;
/* There was none, but the service wakes: true, and the get is answered later. */
bool chan_ask_later(struct chan *ch, struct proxy_queue *q, bool no_ack) MUST_CHECK;
/* Another get is answered next: this one is now, with nothing. 0 or ERR_NOMEM. */
int chan_end_asking(struct chan *ch) MUST_CHECK;

/* ---- settling (settle.c) ---- */

/* Settles one that is unsettled: ours at the service, at once, behind the barrier or as a return;
 * RabbitMQ's is only forgotten. The client cannot settle it again. `batch` is as for pacing_settled. */
int chan_settle(struct chan *ch, struct tag *tag, enum proxy_outcome outcome,
                uint32_t batch) MUST_CHECK;
/* Gives one of ours back to the service as a nack would. The client may still settle it. */
void chan_time_out(struct chan *ch, struct tag *tag);
/* Forgets one of RabbitMQ's, which knows how it has ended or will be told. */
void chan_forget(struct chan *ch, struct tag *tag, enum proxy_outcome outcome);
/* Settles all of ours at once, whatever is published, and forgets RabbitMQ's. PROXY_PUT_BACK, or PROXY_FAIL: its
 * worker is lost, and has failed at what it had begun, as far as can be told; the rest is abandoned, and what is
 * not due yet put back. */
void chan_settle_all(struct chan *ch, enum proxy_outcome outcome);
/* It is being closed: all that is unsettled is settled so, and what is held behind the barrier waits for the answer. */
void chan_leave(struct chan *ch, enum proxy_outcome outcome);
/* The same for all channels of a connection. */
void session_leave(struct session *s, enum proxy_outcome outcome);
/* Deliveries that its client keeps and that are not due yet. */
unsigned chan_not_due(struct chan *ch);
/* The client has sent basic.recover: its unacked deliveries are put back. */
void chan_recover(struct chan *ch);
/* RabbitMQ has taken back all that it had delivered on the channel. */
void chan_forget_upstream(struct chan *ch);
/* Settles what may be behind the barrier; sends its next flow if one is due. */
int chan_barrier_step(struct chan *ch) MUST_CHECK;
/* Settles what is held behind the barrier. PROXY_ACK: what was published has arrived, so each is what its worker has
 * said; else it may be lost, and each is settled so. */
void chan_barrier_end(struct chan *ch, enum proxy_outcome outcome);

/* ---- closing it in RabbitMQ's place (evict.c) ---- */

/* Both return SWALLOW or ERR_NOMEM. The second is for RabbitMQ's channel.close that follows. */
int chan_refuse(struct chan *ch, const struct proxy_queue *q, enum chan_refusal why) MUST_CHECK;
int chan_tell_refusal(struct chan *ch) MUST_CHECK;
/* `least` is the shortest ack timeout of any queue or consumer. */
void chan_enforce_timeout(struct chan *ch, mono_t least);
/* Puts the client's own tag into RabbitMQ's complaint about NO_TAG. FORWARD if `close` is another one. */
int chan_tell_unknown_tag(struct chan *ch, struct proxy_args *close) MUST_CHECK;

/* ---- handlers (client.c, upstream.c) ---- */

/* What becomes of a frame after its handler. */
enum { FORWARD = 0, SWALLOW = 1 };

struct proxy_call {
    struct session *s;
    struct chan *ch; /* NULL on channel 0 */
    struct frame *f;
    struct proxy_args a; /* behind the method's number */
};

struct handler {
    uint32_t method;
    bool connection;                     /* a method of channel 0 */
    bool always;                         /* also while its channel is CHAN_LEAVING */
    int (*handle)(struct proxy_call *c); /* FORWARD, SWALLOW, or negative: the session ends */
};

struct handlers {
    const struct handler *v;
    size_t n;
};

extern const struct handlers client_handlers, upstream_handlers;

/* login.c: what start-ok says. Refuses RabbitMQ's loopback users from elsewhere. */
int login_start_ok(struct proxy_call *c);
/* Takes a Celery worker's name from the name of a queue that it consumes. */
void login_note_queue(struct session *s, struct text queue);

#endif
