/*
 * The one queue through which a daemon hears an exchange of Celery's events, however many of its queues use that exchange.
 *
 * A message goes to the queues that list its sender, and to those that the status in a heartbeat names. A task that none of
 * these has forwarded is looked up in the others, which is how a worker without a status becomes known.
 *
 * The task events are not asked for until a Celery task has been forwarded. A missing exchange or permission closes only the
 * inbox's channel. RabbitMQ logs each refusal, so retries back off and wait until a queue wants the events again.
 *
 * While the inbox's node is down, RabbitMQ 4.2 nacks the confirmed events that are routed to it. It does so for any classic queue on
 * that node, even an exclusive or a transient one, whereas 3.10 confirms them.
 */
#ifndef HARBINGER_SIDECAR_EVENT_INBOX_H
#define HARBINGER_SIDECAR_EVENT_INBOX_H

#include "core/inventory/audience.h"
#include "io/amqp/link.h"

struct event_inbox;

/* Those of one vhost. Set `link`, and initialise the list. */
struct event_inboxes {
    struct link *link;
    struct list all;
};

enum event_kind { EVENTS_OF_TASKS, EVENT_HEARTBEAT, EVENT_OFFLINE };

/* Valid during the callback. */
struct event_message {
    enum event_kind kind;
    struct text body;
    char worker[WORKER_NAME_BYTES]; /* the sender; "" if it is unknown */
    uint32_t pid;
    struct text status; /* that harbinger_celery has added to a heartbeat; may be empty */
};

struct event_reader {
    struct worker_queue queue; /* borrowed */
    /* Returns whether the reader lists the sender. It then gets the sender's messages until event_inbox_forget. */
    bool (*on_message)(void *ctx, const struct event_message *m);
    bool (*has_task)(void *ctx, struct text task_id);
    void *ctx;

    /* Only event_inbox.c changes these. */
    struct event_inbox *inbox;
    struct listener listener;
};

/* Returns 0 or ERR_NOMEM. */
int event_inbox_join(struct event_inboxes *all, const char *exchange,
                     struct event_reader *r) MUST_CHECK;
void event_inbox_leave(struct event_reader *r);

/* The next attempt asks for all events, or else at least for the heartbeats. */
void event_inbox_want(struct event_inbox *in, bool wants_tasks);
/* Call it once a second. */
void event_inbox_tick(struct event_inbox *in, mono_t now);
/* Ends the wait before the next attempt. */
void event_inbox_retry_now(struct event_inbox *in);
void event_inbox_forget(struct event_reader *r, const char *worker, uint32_t pid);

/* Whether the task events come. */
bool event_inbox_is_open(const struct event_inbox *in);
/* Why RabbitMQ refused the latest attempt, or "". */
const char *event_inbox_problem(const struct event_inbox *in);

#endif
