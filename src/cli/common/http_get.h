/* Questions over HTTP: to a running harbingerd, and to RabbitMQ's management API. */
#ifndef HARBINGER_CLI_COMMON_HTTP_GET_H
#define HARBINGER_CLI_COMMON_HTTP_GET_H

#include "base/compiler.h"
#include "cli/common/args.h"
#include "io/net/tls.h"

#include <jansson.h>

/* The row of a command that asks a harbingerd. */
#define HTTP_GET_OPTIONS                                                                    \
    {                                                                                       \
        "http", "HOST:PORT", "harbingerd's http.listen [HARBINGER_HTTP, or 127.0.0.1:9690]" \
    }

struct http_answer {
    int status;   /* 0: there was none */
    json_t *body; /* NULL: none, or no JSON */
    struct tls_peer peer;
    char why[TLS_WHY]; /* there was none because of TLS; "" = not so */
};

struct http_question {
    const char *address, *path;   /* HOST:PORT */
    const char *authorization;    /* the header's value; NULL: none */
    const struct tls_caller *tls; /* NULL: in the clear */
};

/* GETs it and waits for the answer, 10 s at most. False when the address is none, or memory is short. */
bool http_ask(const struct http_question *q, struct http_answer *out) MUST_CHECK;

/* HOST:PORT of harbingerd. */
const char *http_address_of(const struct args *w);

/* The JSON object at `path` of the harbingerd there, which belongs to the caller; NULL, the exit code in *code, and
 * the reason in *e. */
json_t *http_try(const char *address, const char *path, int *code, struct err *e);

/* The same for a command; the reason has been said. */
json_t *http_get(const struct args *w, const char *path, int *code);

/* Whether messages wait by the size class of their key, so that levels decide nothing. */
bool http_says_by_keys(const json_t *answer);

/* Whether a key of /keys sums others up: "producer/". */
bool http_is_family(const json_t *key);

/* Returns the name to show for an element of /keys, or for the answer of /why. Never NULL. */
const char *http_key_name(const json_t *key);

#endif
