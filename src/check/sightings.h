/*
 * Remembers what three sources have shown of the intake's rules, and works out what stands in the way of holding its
 * jobs. Pure.
 *
 * Each source has a blind spot:
 *   - The management API shows everything, but is optional and may be down.
 *   - RabbitMQ's answers to the daemon's own declarations show only the arguments that RabbitMQ compares. They need the
 *     configure permission, and are cut at 255 bytes.
 *   - A client's declaration that RabbitMQ has accepted has the true value of each argument that RabbitMQ compares. Any
 *     other argument is true only if that declaration has created the queue, which nobody can tell. So an unknown one
 *     counts until the management API shows otherwise or the queue is replaced, even if later declarations lack it.
 */
#ifndef HARBINGER_CHECK_SIGHTINGS_H
#define HARBINGER_CHECK_SIGHTINGS_H

#include "base/mono.h"
#include "check/check_facts.h"

/* A zeroed struct has seen nothing. */
struct sightings {
    /* From the management API. */
    enum { API_SILENT, API_ANSWERED, API_UNREADABLE } api; /* its latest answer about the intake */
    enum queue_partition partition; /* the owner may set PARTITION_UNDECIDED */

    /* From the daemon's own declarations. */
    struct queue_facts shown;
    json_t *shown_names; /* the unknown arguments, as keys */

    /* From the clients' declarations. */
    bool has_declared;
    bool declared_is_unreadable;
    bool limits_are_stale; /* see sightings_distrust_limits */
    mono_t declared_at;
    struct queue_facts declared; /* by the latest one */
    json_t *declared_names; /* the unknown arguments of all; false if the API has overruled one */
};

void sightings_fini(struct sightings *s);

/* Takes the management API's answers. What it has not answered stays as it was. */
void sightings_take_answers(struct sightings *s, const struct check_facts *e);
/* Takes what a topology check has found. `shape` may be partial. */
void sightings_take_shown(struct sightings *s, const struct queue_facts *facts,
                          const struct shape *shape);

enum declared_news {
    DECLARED_NOTHING_NEW,
    DECLARED_NEW_NAME,    /* the management API can tell whether the queue has that argument */
    DECLARED_OTHER_QUEUE, /* the queue that the sources have shown would have refused it */
};

/* Takes the argument table, without its length, of a declaration that RabbitMQ has accepted. */
enum declared_news sightings_take_declared(struct sightings *s, struct text arguments, mono_t now);
/* Call it when the queue is gone, or may have been replaced. */
void sightings_forget_declared(struct sightings *s);
/* Call it when the queue could have been replaced unnoticed. The TTL and the length limits of an old declaration are
 * forgotten, because they would drop jobs of a queue that no longer has them. */
void sightings_distrust_limits(struct sightings *s, mono_t now);

/* Sets unknown_rule, unreadable and partition in `facts`. Unless facts->arguments_known is set, it also writes the rules
 * of the latest declaration. `told` is what the management API has shown last, or zeroed. */
void sightings_apply(const struct sightings *s, const struct conf *conf,
                     const struct settings *told, struct queue_facts *facts);

#endif
