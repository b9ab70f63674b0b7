/*
 * The markers with which `harbinger pause` records a pause in RabbitMQ. Like those of a bypass (bypass.h) they are durable
 * exchanges, which every node has, which an alarm does not block, and which no TTL or delivery limit can remove.
 *
 *   harbinger.bypass ──► harbinger.bypass.p1.HASH.PLACE ──► itself
 *                        harbinger.bypass.p1.HASH.PLACE.PART
 *
 * The names begin like those of a bypass, so that a daemon that may read bypasses needs no further permission.
 * The 1 is the version of the names, and HASH stands for the queue. Each paused kind has a *place*. Places are numbered from 0 without
 * a gap, and outlast their pauses, because the first ones each have a spill queue that may still hold jobs. They are
 * deleted when all pauses have ended and those queues have drained.
 *
 * AMQP cannot list exchanges, so a name cannot carry the kind. But RabbitMQ refuses to declare an exchange with other
 * arguments than it has, and says what they are. So the percent-encoded kind stands in the argument alternate-exchange, which is
 * the only one that RabbitMQ compares. The refusal is cut at 255 bytes, so the kind is split into *parts*, and a part that is not
 * full is the last. The same refusal keeps two commands from taking one place.
 *
 * The format has version 2. In version 1 the places are internal too, and not only the parts (bypass.h).
 *
 * The module is pure: the daemon and the commands send the questions.
 */
#ifndef HARBINGER_CONFIG_PAUSE_H
#define HARBINGER_CONFIG_PAUSE_H

#include "config/bypass.h"
#include "core/pipeline/key.h"

#define PAUSE_PART_PREFIX "harbinger.pause."
#define PAUSE_ARGUMENT    "alternate-exchange" /* its value is PAUSE_PART_PREFIX and the part */

enum { PAUSE_PLACES = 64, PAUSE_KIND_BYTES = 129, PAUSE_PART_BYTES = 24 };
enum { PAUSE_NO_PART = -1 };

enum pause_question {
    PAUSE_ASK_PLACE, /* whether the place's exchange exists */
    PAUSE_ASK_PART,  /* whether the part's does */
    PAUSE_READ_PART, /* declare it without the argument */
    PAUSE_IS_READ,
};

/* A reading of one queue's markers. It starts with all zero. */
struct pause_record {
    unsigned n_places;
    char kinds[PAUSE_PLACES][PAUSE_KIND_BYTES]; /* "" for a place without a whole kind */

    enum pause_question next; /* it concerns the place `n_places` */
    int part;
    char printed[KEY_PRINT_BYTES]; /* the parts so far */
};

/* Writes the name of a part's exchange, or with PAUSE_NO_PART that of the place's. */
void conf_pause_marker_name(const char *queue, unsigned place, int part,
                            char out[CONF_MARKER_NAME_BYTES]);

/* Writes the name of the exchange that the next question is about. */
static inline void pause_record_subject(const struct pause_record *r, const char *queue,
                                        char out[CONF_MARKER_NAME_BYTES])
{
    conf_pause_marker_name(queue, r->n_places, r->next == PAUSE_ASK_PLACE ? PAUSE_NO_PART : r->part,
                           out);
}

/* Takes the answer to the next question. A part that is read counts as found if RabbitMQ has refused the declaration, and
 * `words` are that refusal, which may be any text. */
void pause_record_take(struct pause_record *r, bool is_found, const char *words);

/* Whether there are places, and none of them has a kind. */
bool pause_record_is_spent(const struct pause_record *r);

#endif
