/* Questions to a running harbingerd over HTTP. */
#ifndef HARBINGER_CLI_COMMON_HTTP_GET_H
#define HARBINGER_CLI_COMMON_HTTP_GET_H

#include "base/err.h"
#include "cli/common/args.h"

#include <jansson.h>

/* The row of a command that asks a harbingerd. */
#define HTTP_GET_OPTIONS                                                                    \
    {                                                                                       \
        "http", "HOST:PORT", "harbingerd's http.listen [HARBINGER_HTTP, or 127.0.0.1:9690]" \
    }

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
