/*
 * The unsettled deliveries of one channel in the order of their tags. Its client numbers what it
 * gets from RabbitMQ and from us in one row; here is which is which.
 *
 * Only what is unsettled takes room, however long the oldest stays: appends and removals are
 * amortised O(1), a search is O(log n).
 */
#ifndef HARBINGER_IO_PROXY_TAGS_H
#define HARBINGER_IO_PROXY_TAGS_H

#include "base/compiler.h"
#include "base/mono.h"

#include <stddef.h>
#include <stdint.h>

struct proxy_consumer;
struct proxy_queue;
struct sharing_job;
struct watch;

enum tag_kind {
    TAG_GONE,
    TAG_OURS,
    TAG_UPSTREAM,
    TAG_RETURNED, /* ours, and settled as the client sees it: how it ends is not decided yet */
};

/* Of RabbitMQ's deliveries, only a watched one has a duration, a job, and the flags that describe it. */
struct tag {
    enum tag_kind kind;
    uint8_t tx_outcome; /* the enum proxy_outcome that its commit applies */
    uint64_t client;    /* as the client knows it */
    uint64_t id;        /* ours: the message's; else RabbitMQ's tag */
    uint64_t token;     /* ours only */
    mono_t at;          /* delivered; returned */
    double failed_ms;   /* returned: after so long; negative: not known */
    mono_t due_at;      /* its worker keeps it until then; 0: no */
    uint64_t task;      /* under which runtimes.h remembers it, or 0 */
    bool behind;        /* it may have waited for jobs that no window has seen */
    bool not_celery;    /* as in struct proxy_delivery */
    bool is_judged;     /* the same */
    bool timed_out;     /* ours, and the service has it back, so its settlement changes nothing */
    bool is_counted;    /* RabbitMQ's, and yet a part of chan.counted, because a trial has got it */
    bool is_of_trial;   /* RabbitMQ has delivered it under a trial's consumer tag */
    bool nacked;        /* settled by basic.nack */
    uint32_t
        commit; /* the number of the commit that will settle it, from 1; 0: the client has not settled it */
    struct proxy_queue *queue;       /* of RabbitMQ's: NULL unless it comes from an intake */
    struct sharing_job *job;         /* its place in the inferred window, or NULL */
    mono_t ran;                      /* how long its job ran, by that window; negative: not known */
    struct watch *watch;             /* passed.c; NULL unless it is RabbitMQ's and watched */
    struct proxy_consumer *consumer; /* NULL: it was asked for by basic.get */
};

/* Zeroed = empty. */
struct tags {
    struct tag *v;
    size_t first, end; /* v[first..end); neither the first nor the last is TAG_GONE */
    size_t cap, n_live;
    size_t n_returned; /* TAG_RETURNED; all of them from returned_first to returned_last */
    uint64_t returned_first, returned_last;
};

enum { TAGS_MAX = 1 << 20 }; /* unsettled ones */

void tags_fini(struct tags *t);

/* Appends; `new.client` must be above all before. 0; ERR_NOMEM; ERR_INVALID at TAGS_MAX. */
int tags_append(struct tags *t, const struct tag *new) MUST_CHECK;
/* The one that the client may settle; NULL when there is none. Valid until the next append. */
struct tag *tags_find(struct tags *t, uint64_t client);
/* The oldest one that it may, of those from `client` on; NULL. */
struct tag *tags_from(struct tags *t, uint64_t client);
/* The oldest one from `client` on that this commit settles; NULL. */
struct tag *tags_of_commit(struct tags *t, uint32_t commit, uint64_t client);
/* Ours becomes TAG_RETURNED. */
void tags_return(struct tags *t, struct tag *tag);
/* The oldest of these from `client` on, the newest up to it; NULL. Nothing else is looked at but what is
 * between them: a client may have a million others. */
struct tag *tags_returned_from(struct tags *t, uint64_t client);
struct tag *tags_returned_up_to(struct tags *t, uint64_t client);
/* Of any kind; NULL. */
struct tag *tags_oldest(struct tags *t);
struct tag *tags_newest(struct tags *t);
/* The newest of a kind up to `client`; NULL. */
struct tag *tags_newest_of(struct tags *t, enum tag_kind kind, uint64_t client);
void tags_remove(struct tags *t, struct tag *tag);

#endif
