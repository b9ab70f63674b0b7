/*
 * RabbitMQ's management API (config/management_uri.h), for what AMQP does not show. One client serves all queues of
 * a vhost. It never blocks, and it runs only a few requests at a time while the others wait.
 */
#ifndef HARBINGER_CHECK_MANAGEMENT_H
#define HARBINGER_CHECK_MANAGEMENT_H

#include "base/compiler.h"
#include "base/err.h"
#include "base/mono.h"
#include "config/conf.h"

#include <jansson.h>

struct event_base;
struct management;
struct management_call;

/* "/api/KIND/VHOST/NAME" followed by `rest`, or "/api/KIND" if `name` is NULL. The vhost is amqp.uri's. */
struct management_path {
    const char *kind, *name, *rest;
};

struct management_answer {
    json_t *body;   /* borrowed; NULL if the request has failed */
    bool not_found; /* status 404 */
    bool not_json;  /* status 200 with a body that cannot be read */
    bool broke_off; /* the connection ended before the time limit, without a whole answer */
    struct err why; /* why it has failed; ERR_LOST if there was no answer */
};

/* Borrows `c`. *out is NULL if there is no URI. Returns 0 or ERR_NOMEM: an unusable URI, password
 * or certificate makes the requests fail instead. */
int management_new(struct event_base *base, const struct conf *c,
                   struct management **out) MUST_CHECK;
/* Free all calls first. NULL does nothing. */
void management_free(struct management *m);

/* Reads the TLS files again. Returns 0, or a negative code with `e` set; the old files then stay in use. NULL
 * does nothing. */
int management_reload(struct management *m, struct err *e) MUST_CHECK;

/* Whether the request that ended last got no answer. */
bool management_is_silent(const struct management *m);
/* When any request was last answered, or 0. */
mono_t management_answered_at(const struct management *m);
/* Reserves a time for a poll of so many queues, at `earliest` or later. The times are spaced, so that many queues take turns. */
mono_t management_reserve(struct management *m, mono_t earliest, unsigned n_queues);

/* A guessed API may be another RabbitMQ's, whose queues have the same names and other rules. Before any of its answers counts, ask
 * it this, and pass the answer with link_cluster_name. Returns 0, or ERR_REFUSED with `e` set. */
#define MANAGEMENT_OVERVIEW "overview?disable_stats=true"
int management_check_cluster(const json_t *overview, const char *cluster, struct err *e) MUST_CHECK;

/* Starts a request. `done` is called once, from the loop, and must free the call. Returns 0 or ERR_NOMEM. */
int management_ask(struct management *m, const struct management_path *path,
                   void (*done)(void *ctx, const struct management_answer *a), void *ctx,
                   struct management_call **out) MUST_CHECK;
/* The same for a PUT. Its answer has no body, and the code of `why` is 0 after a success. */
int management_put(struct management *m, const struct management_path *path, const json_t *body,
                   void (*done)(void *ctx, const struct management_answer *a), void *ctx,
                   struct management_call **out) MUST_CHECK;
/* Cancels the request if it has not ended. NULL does nothing. */
void management_call_free(struct management_call *call);

#endif
