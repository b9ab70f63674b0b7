/*
 * Applies the inferred windows (core/window/window.h) to the proxy's consumers, and gets the durations of their
 * jobs. A channel that polls with basic.get has durations but no window.
 *
 * Once a connection has had jobs of two queues, its consumers are in groups by channel and by connection
 * (core/window/sharing.h), because they may share handlers.
 *
 * A consumer gets its whole prefetch if its channel is also busy with a queue that Harbinger does not serve, because that
 * queue's jobs would otherwise crowd these out. A worker that is starved of CPU can get too wide a window for minutes.
 *
 * A task with an ETA is left out: its worker keeps it without using a handler.
 *
 * While Celery's events arrive, the times of its acks are ignored, because they are less accurate.
 */
#ifndef HARBINGER_IO_PROXY_PACING_H
#define HARBINGER_IO_PROXY_PACING_H

#include "base/compiler.h"
#include "core/slots/slots.h"
#include "core/window/sharing.h"
#include "io/proxy/server.h"

struct chan;
struct proxy_consumer;
struct proxy_context;
struct tag;

enum { PACING_PROFILES = 64 };

/* The concurrency that the latest consumer with this user, client product and prefetch has shown. */
struct pacing_profile {
    uint64_t id;
    uint32_t slots;
    uint64_t confirmed_on; /* its sharing.queues if a probe has found no more handlers; else 0 */
};

/* It exists from the first delivery to its consumer or channel. */
struct pacing {
    struct sharing sharing;
    struct slots slots; /* capacity.c */
    uint64_t profile;
    bool is_familiar; /* its profile was confirmed on that queue when it got its first job */
    bool takes_time;  /* an ack has come later than proxy_options.early_ack */
};

/* Both accept NULL. A group must have no members left. */
void pacing_free(struct pacing *p);
void pacing_free_group(struct sharing *group);

/* Call it for each delivery that needs an ack, before its tag is stored. Returns 0 or ERR_NOMEM. */
int pacing_delivered(struct chan *ch, struct tag *tag, const struct proxy_delivery *d) MUST_CHECK;

/* The worker has settled the delivery, or is gone. Sets tag->ran. `batch` counts the deliveries that the same ack
 * has covered so far, and is 0 if it covers only one. A second call does nothing. */
void pacing_settled(struct chan *ch, struct tag *tag, enum proxy_outcome outcome, uint32_t batch);

/* The pacing of the delivery's consumer or channel, or NULL. */
struct pacing *pacing_of(const struct chan *ch, const struct tag *tag);

bool pacing_acks_early(const struct pacing *p);

/* Whether the consumer's own window has room. */
bool pacing_has_room(const struct proxy_consumer *c);
/* Whether the windows that it shares with other consumers have room. */
bool pacing_has_shared_room(const struct proxy_consumer *c);
/* Its unacked jobs per slot, in thousandths. It is 0 while the order of jobs does not matter or nothing is inferred,
 * so that consumers then take turns as they do on RabbitMQ. */
uint32_t pacing_load(const struct proxy_consumer *c);
/* The consumer waits for an ack. Its window is checked again at the next tick. */
void pacing_watch(struct proxy_consumer *c);
/* Widens the windows of stalled consumers if a tick is due, and puts them in line. */
void pacing_tick(struct proxy_context *context);
/* When pacing_tick is next due, or MONO_NEVER. */
mono_t pacing_next_tick(const struct proxy_context *context);

struct proxy_consumer_row pacing_describe(const struct proxy_consumer *c);

#endif
