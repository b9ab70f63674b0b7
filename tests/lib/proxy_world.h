/*
 * A session of the AMQP proxy between a test that plays the client and RabbitMQ, and one or two services that
 * keep an account of every message. No socket, no clock.
 *
 * The service ends the process when a delivery is settled twice, by the wrong consumer, or never.
 */
#ifndef HARBINGER_TESTS_PROXY_WORLD_H
#define HARBINGER_TESTS_PROXY_WORLD_H

#include "base/buf.h"
#include "base/text.h"
#include "io/amqp/lib.h"
#include "io/proxy/args.h"
#include "io/proxy/context.h"
#include "io/proxy/session.h"
#include "io/proxy/split.h"

#include <stddef.h>
#include <stdint.h>

enum { PROXY_WORLD_MESSAGES = 4096 };
enum { PROXY_WORLD_CHANNEL_MAX = 100 };

#define PROXY_WORLD_SYNC "amq.harbinger.sync"

/* What became of a message: waiting, at a worker, or an outcome. */
enum { AT_REST = -1, AT_WORKER = -2 };

struct proxy_message {
    int state;      /* AT_REST, AT_WORKER, PROXY_ACK or PROXY_DISCARD */
    bool is_second; /* it belongs to the second service */
    uint64_t consumer, token;
    double duration_ms; /* of the ack */
    double event_ms;    /* of an event; 0 = none came */
    bool by_nack;       /* of the latest settlement */
    unsigned n_failed, n_put_back, n_abandoned;
    unsigned settled; /* the latest settlement, of all, from 1 */
};

/* A job that RabbitMQ has delivered from an intake, as the service has heard of it. */
struct proxy_watched {
    int state; /* AT_WORKER, or an outcome */
    bool is_second;
    double duration_ms, event_ms;
    size_t n_body; /* the bytes that the service saw */
    uint64_t body_bytes;
    int64_t received_ms;
    char words[48]; /* exchange, routing key and the beginning of the body */
};

/* The context of a service's functions. */
struct proxy_source {
    struct proxy_world *world;
    bool is_second;
};

struct proxy_world {
    struct proxy_context context;
    struct proxy_queue *queue;
    struct proxy_queue *second; /* NULL while it has no service */
    struct proxy_source sources[2];
    unsigned n_offers; /* of queues without a service */
    char offered[256]; /* the name in the latest one */
    struct session session;
    struct proxy_message message[PROXY_WORLD_MESSAGES]; /* by number, from 1 */
    unsigned n_messages;
    struct proxy_watched
        watched[PROXY_WORLD_MESSAGES]; /* from 1; later ones share the last place */
    unsigned n_watched;
    unsigned n_touched;
    unsigned n_declared;
    size_t declared_bytes; /* of the latest declaration's arguments */
    uint64_t n_tokens;
    unsigned n_settled;
    bool draining, wakes;
    struct proxy_intake intake; /* what the service says about the intake */
    unsigned n_deleted;         /* times that the service heard of its deletion */
    unsigned n_kept; /* messages up to this number are due in an hour; watched ones too */
    mono_t estimate; /* of every message; 0 if there is none */
    char body[32], props[32], lesson[16];
};

/* `o` may be NULL. The intake is "intake", and the virtual host "/". The session
 * is open, its frame_max 4096 and no heartbeat. */
void proxy_world_init(struct proxy_world *w, const struct proxy_options *o);
/* Ends the session as a broken client does, which must not have failed at what it had only prefetched, and
 * accounts. */
void proxy_world_fini(struct proxy_world *w);

/* Messages whose bodies are "oN", N counting from 1. */
void proxy_world_put(struct proxy_world *w, unsigned count);

/* The same for the second service. The two share the numbers. */
void proxy_world_put_second(struct proxy_world *w, unsigned count);

/* Starts a second service, with the intake "second", and lets it take over the
 * consumers. Returns what proxy_context_serve does. */
int proxy_world_serve_second(struct proxy_world *w);
/* Ends it. None of its messages may be at a worker. */
void proxy_world_end_second(struct proxy_world *w, bool may_return);
/* From now on the host hears of the queues that are consumed without a service. */
void proxy_world_hear_offers(struct proxy_world *w);

/* The next frame that went to a side; false when there is none. It is valid until the next call. */
bool proxy_world_take(struct proxy_world *w, enum side to, struct frame *out);

/* Frames for one side, put together before they are fed. */
void put_method(struct buf *out, uint16_t channel, uint32_t method, const char *format, ...);
/* `format`: b w l q are integers of 1, 2, 4 and 8 bytes (unsigned; q uint64_t), s a short text
 * (const char *), t an empty table. */
void put_content(struct buf *out, uint16_t channel, const char *body);

/* The same with raw properties, in body frames of at most `part` bytes. */
void put_content_with(struct buf *out, uint16_t channel, struct text props, struct text body,
                      size_t part);
#define COPIES "harbinger.copies.intake"

/* Appends the properties of a copy of a job that was published to "shop" with the routing key "orders". Copies go
 * through the exchange COPIES. */
void put_copy_props(struct buf *out, struct copy_history history);

/* RabbitMQ has just let the channel read the intake, so its requests need no trial for a second. */
void proxy_world_permit(struct proxy_world *w, uint16_t channel);
void proxy_world_permit_queue(struct proxy_world *w, uint16_t channel, const char *queue);
/* The tag of a trial on that channel (io/proxy/trial.h), or "". */
const char *proxy_world_trial(const struct proxy_world *w, uint16_t channel);
/* Its answer to a sync (io/proxy/local.h). */
void put_sync_ok(struct buf *out, uint16_t channel);

/* Lets the client's deferred frames go on if they can, as the end of a turn does. Fails as session_input does. */
int proxy_world_resume(struct proxy_world *w);
/* Feeds all of it, empties it and resumes. Fails as session_input does. */
int proxy_world_feed(struct proxy_world *w, enum side from, struct buf *bytes);

/* Ends the process with the place when it does not hold: also in release builds. */
#define MUST(x) must_hold((x), #x, __FILE__, __LINE__)
void must_hold(bool holds, const char *what, const char *file, int line);

static inline uint64_t args_u64(struct proxy_args *a)
{
    const char *p = args_take(a, 8);
    return p != NULL ? wire_get64(p) : 0;
}

#endif
