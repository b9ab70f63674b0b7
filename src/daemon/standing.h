/*
 * Decides who serves a queue's workers now: Harbinger, or RabbitMQ itself. The module is pure.
 *
 * The proxy *passes* the consumers of the intake to RabbitMQ whenever Harbinger would serve them worse: the queue has
 * a rule that Harbinger cannot keep, or Harbinger cannot consume it. RabbitMQ then serves or refuses them in its own way.
 */
#ifndef HARBINGER_DAEMON_STANDING_H
#define HARBINGER_DAEMON_STANDING_H

#include "base/mono.h"
#include "config/conf.h"
#include "io/amqp/loss.h"
#include "io/amqp/queue_facts.h"
#include "daemon/backend.h"

/* What the losses of the intake's consumer have shown. */
struct standing_history {
    mono_t down_since;   /* 0 while the intake is consumed */
    bool forbidden;      /* the daemon's user may not read the queue */
    mono_t seen_timeout; /* from RabbitMQ's message about a timeout; 0 if there was none */
};

struct standing_view {
    const struct conf *conf;
    const struct queue_facts *facts;
    struct server_version version;
    const struct standing_history *history;
    bool in_doubt; /* the queue may be gone, or may be another one */
    bool has_jobs; /* the backend still has jobs for the workers */
};

struct standing standing_of(const struct standing_view *v, mono_t now);

enum intake_loss {
    INTAKE_LOSS_OTHER,
    INTAKE_LOSS_MAYBE_GONE,
    INTAKE_LOSS_GONE, /* RabbitMQ would have cancelled the workers' own consumers too */
};

/* Records a loss, and returns what it says about the queue. */
enum intake_loss standing_note_loss(struct standing_history *h, const struct loss *why,
                                    enum topology_queue_type type, struct server_version version);
void standing_note_state(struct standing_history *h, bool is_consumed, mono_t now);

#endif
