/*
 * How messages get to workers: one file for each protocol, each with the same three things to do.
 * All calls block. A process is a producer or a worker, never both.
 */
#ifndef HARBINGER_LAB_LOADGEN_FACE_H
#define HARBINGER_LAB_LOADGEN_FACE_H

#include "base/compiler.h"
#include "base/err.h"

#include <stddef.h>

struct worker;

enum { FACE_CHANNELS_MAX = 64, FACE_PREFETCH_AUTO = 0 };

/* Where, and what is special there. */
struct face_options {
    const char *uri, *queue;
    unsigned channels; /* workers in one process: 1; AMQP: up to FACE_CHANNELS_MAX */
    unsigned prefetch; /* AMQP: a number or FACE_PREFETCH_AUTO; 1 if there are several channels */
    bool reports;      /* AMQP: a report of each attempt goes to lab.prodflow.reports */
    bool transient;    /* AMQP: messages are not persistent, and not confirmed */
    bool awaits_consumer; /* AMQP: a producer is ready only when its queue has a consumer */
    bool streams;         /* gRPC: one call for many messages */
    /* AMQP: a failed message is rejected, for Harbinger to count and order it; else it is published again,
     * behind all others, for a rejected one would be in front again. */
    bool requeues;
};

struct face_header {
    const char *name, *value;
};

struct face_message {
    const char *body;
    const char *producer; /* the service */
    const struct face_header *headers;
    size_t n_headers;
    int priority; /* AMQP; negative: none */
};

struct face {
    const char *scheme; /* that URIs begin with */
    /* A producer's connection: NULL with *e set. */
    void *(*open)(const struct face_options *o, const char *producer, struct err *e);
    /* Sends it, persistent where there is a disk. It need not be safe yet. 0, or negative with *e. */
    int (*send)(void *link, const struct face_message *m, struct err *e);
    /* Waits until all is safe, and closes. 0, or negative with *e. */
    int (*close)(void *link, struct err *e);
    /* Serves one message at a time on each channel until a signal ends it. Returns an error only. */
    int (*serve)(const struct face_options *o, struct worker *w, struct err *e);
};

extern const struct face face_amqp, face_grpc, face_redis;

/* NULL: there is none for such a URI. */
const struct face *face_of(const char *uri);

#endif
