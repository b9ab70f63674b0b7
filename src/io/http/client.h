/*
 * One HTTP GET or PUT whose answer is JSON, in the clear or over TLS. Nothing blocks: the name is resolved by
 * libevent's evdns, and the host's addresses are tried in order until one answers.
 */
#ifndef HARBINGER_IO_HTTP_CLIENT_H
#define HARBINGER_IO_HTTP_CLIENT_H

#include "base/compiler.h"
#include "base/mono.h"
#include "io/net/tls.h"

#include <jansson.h>
#include <stddef.h>

struct event_base;
struct http_request;

/* All of it is borrowed until the request ends. */
struct http_question {
    const char *address, *path;   /* HOST:PORT */
    const char *authorization;    /* the header's value, or NULL */
    const char *put;              /* the JSON body of a PUT, or NULL for a GET */
    const struct tls_caller *tls; /* NULL: in the clear */
    mono_t timeout;               /* for each address, from connecting to the last byte */
    size_t max_bytes;             /* a larger body counts as no answer; 0 for no limit */
};

struct http_answer {
    int status;        /* 0 if there was no answer */
    json_t *body;      /* belongs to the receiver; NULL if it is not JSON */
    char why[TLS_WHY]; /* why there was no answer; "" if that is unknown */
};

/* Starts the request. `done` is called once, from the loop, and may free the request. Returns 0, ERR_NOMEM,
 * or ERR_INVALID if the address is not HOST:PORT. */
int http_request_new(struct event_base *base, const struct http_question *q,
                     void (*done)(void *ctx, const struct http_answer *a), void *ctx,
                     struct http_request **out) MUST_CHECK;
/* Cancels the request if it has not ended. NULL does nothing. */
void http_request_free(struct http_request *r);

#endif
