/* Tells any number of subscribers that something has happened. Nothing here allocates. */
#ifndef HARBINGER_BASE_NOTIFIER_H
#define HARBINGER_BASE_NOTIFIER_H

#include "base/list.h"

struct notifier {
    struct list subscribers;
};

/* A zeroed subscriber is not subscribed. */
struct subscriber {
    struct list link;
    void (*notify)(void *ctx); /* must not unsubscribe anyone */
    void *ctx;
};

static inline void notifier_init(struct notifier *n)
{
    list_init(&n->subscribers);
}

/* Unsubscribes everyone, so that subscribers may outlive the notifier. */
static inline void notifier_fini(struct notifier *n)
{
    while (!list_empty(&n->subscribers))
        list_remove(n->subscribers.next);
}

static inline void notifier_subscribe(struct notifier *n, struct subscriber *s,
                                      void (*notify)(void *ctx), void *ctx)
{
    s->notify = notify;
    s->ctx = ctx;
    list_push_back(&n->subscribers, &s->link);
}

static inline void notifier_unsubscribe(struct subscriber *s)
{
    if (s->notify != NULL)
        list_remove(&s->link);
}

static inline void notifier_notify(struct notifier *n)
{
    for (struct list *node = n->subscribers.next; node != &n->subscribers; node = node->next) {
        const struct subscriber *s = LIST_ENTRY(node, struct subscriber, link);
        s->notify(s->ctx);
    }
}

#endif
