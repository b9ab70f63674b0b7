/*
 * Deletes queues that are empty and have no consumer, one after another. Whatever is in doubt stays.
 *
 * A classic queue checks both conditions itself. A quorum queue closes the whole connection if it is asked to, and its count
 * is 0 when its leader is slow. So it is deleted only after a basic.get has found it empty too.
 */
#ifndef HARBINGER_IO_AMQP_REMOVAL_H
#define HARBINGER_IO_AMQP_REMOVAL_H

#include "base/compiler.h"
#include "io/amqp/link.h"

#include <stddef.h>

struct removal;

struct removal_item {
    char queue[256];
    bool is_disposable; /* its messages are no reason to keep it */
};

enum { REMOVAL_MAX = 24 };

struct removal_job {
    struct removal_item items[REMOVAL_MAX];
    size_t n_items;
    void (*on_removed)(void *ctx, const char *queue);
    void (*done)(void *ctx); /* called once, from the loop; it may free the removal */
    void *ctx;
};

/* Copies the job. It gives up when the link is lost, or after 10 s. Returns 0 or ERR_NOMEM. */
int removal_run(struct link *l, const struct removal_job *job, struct removal **out) MUST_CHECK;
/* NULL does nothing. */
void removal_free(struct removal *r);

#endif
