/*
 * The places in a message that a part of its key can come from. The default for the label, `auto`, tries these from top to bottom:
 *
 *   header job_type                             the application's own code
 *   header task                                 Celery
 *   property type, unless it is "amqp-1.0"      NServiceBus, EasyNetQ, Wolverine
 *   header __TypeId__                           Spring AMQP with JSON
 *   header type                                 Symfony Messenger with JSON
 *   header MT-MessageType, up to the first ';'  MassTransit
 *   header rbs2-msg-type                        Rebus
 *   header task_name                            Taskiq
 *   header cloudEvents:type, cloudEvents_type   CloudEvents
 *   JSON member actor_name                      Dramatiq
 *   JSON member pattern                         NestJS
 *   JSON member messageType                     MassTransit
 *   JSON member job_class                       Active Job with Sneakers
 *   JSON member displayName, beside job         Laravel
 *   JSON member Name or name, beside UUID       Machinery
 *   JSON member type                            CloudEvents
 *   the class in a PHP-serialized body          Symfony Messenger
 *   the routing key, unless it names the queue  FastStream, Nameko, Broadway, plain clients
 *
 * Those JSON members must be among the first 32 at the top level, and within the first 2 KiB. The first one in the body wins, except
 * that `type` counts only if there is no other. Symfony's class must be within the first 16 KiB. Compressed and Base64 bodies are not read.
 *
 * A source `json:PATH` searches the first 64 KiB, at most 32 levels deep. A number in the path selects an element of an array, and a
 * value that is an array stands for its first element.
 *
 * Labels from JSON, from routing keys and from the headers below the property `type` may be ids, so key admission rations their new keys
 * (key_admission.h).
 */
#ifndef HARBINGER_CORE_PIPELINE_KEY_SOURCE_H
#define HARBINGER_CORE_PIPELINE_KEY_SOURCE_H

#include "base/text.h"
#include "core/pipeline/job.h"

#define KEY_PART_BYTES   128
#define KEY_LONGEST_NAME 1024 /* a longer text is taken for data, and is not shortened to a label */

/* How much of a body is searched. KEY_AUTO searches the JSON body of every job that has no well-known header,
 * so its limits are tighter. */
#define KEY_AUTO_BODY_BYTES 2048
#define KEY_AUTO_MEMBERS    32
#define KEY_JSON_BODY_BYTES 65536

enum key_source_kind {
    KEY_NONE,
    KEY_USER_ID,
    KEY_APP_ID,
    KEY_TYPE,
    KEY_BODY, /* its length */
    KEY_HEADER,
    KEY_JSON,
    KEY_ROUTING_KEY,
    KEY_EXCHANGE,
    KEY_SYMFONY, /* the class in a PHP-serialized body; only KEY_AUTO tries it */
    KEY_AUTO,    /* the places where well-known frameworks put the kind of job */
};

struct key_source {
    enum key_source_kind kind;
    const char *name; /* the header's name or the JSON path, borrowed; otherwise NULL */
};

/* A part of a key, and where it was found. */
struct key_part {
    struct text text;         /* {NULL, 0} if no source has a usable text */
    struct key_source source; /* never KEY_AUTO; KEY_NONE without a text */
    bool may_be_id;           /* the source is not reserved for kinds of job, so it may hold ids */
};

/* Returns the first usable text of the sources: 1 to KEY_PART_BYTES bytes without control characters. The text
 * points into the job or into `scratch`. */
struct key_part key_source_first(const struct key_source *sources, size_t n, const struct job *job,
                                 char scratch[JOB_SCRATCH_BYTES]);

/* The same, but without a usable text it shortens the first one that is only too long, to its beginning, its end and a hash. A later
 * source that fits still wins, because stored keys were made from that one. */
struct key_part key_source_label(const struct key_source *sources, size_t n, const struct job *job,
                                 char scratch[JOB_SCRATCH_BYTES]);

/* Reads a size: a finite, non-negative number of at most 32 characters. */
bool key_source_size(const struct key_source *source, const struct job *job, double *out);

/* Returns the word for a kind of source, such as "routing_key" or "header:". The source's name follows it. */
const char *key_source_word(enum key_source_kind kind);

#endif
