/*
 * Questions to a running harbingerd over HTTP. Its address is that of --http or HARBINGER_HTTP, or else that of the
 * configuration (daemon_ports.h). Without -c and --set, the default address is tried when the configuration's does not
 * answer, unless the command has set keeps_to_http.
 */
#ifndef HARBINGER_CLI_COMMON_HTTP_GET_H
#define HARBINGER_CLI_COMMON_HTTP_GET_H

#include "base/err.h"
#include "cli/common/config_file.h"
#include "cli/common/queue_choice.h"

#include <jansson.h>

/* The rows of a command that asks a harbingerd. */
#define HTTP_GET_OPTIONS                                                                       \
    CONFIG_OPTION,                                                                             \
        {"http", "HOST:PORT",                                                                  \
         "harbingerd's http.listen [HARBINGER_HTTP, or the configuration's]"},                 \
        {"token-file", "FILE", "a copy of http.token_file [HARBINGER_HTTP_TOKEN_FILE]"},       \
        {"ca-file", "FILE", "use TLS, and trust this authority; or --http https://HOST:PORT"}, \
        {"server-name", "NAME", "the name to expect in the server's certificate [the host]"},  \
        QUEUE_OPTIONS

/* The address of harbingerd, once it has answered: HOST:PORT, with or without http:// or https://. */
const char *http_address_of(const struct args *w);

/* Returns the JSON object at `path` of the command's harbingerd, with the command's --queue and --vhost added to the query.
 * The caller owns it. On failure, returns NULL with the exit code in *code and the reason in *e. */
json_t *http_try_queue(const struct args *w, const char *path, int *code, struct err *e);

/* As http_try_queue, but it prints the reason. */
json_t *http_get(const struct args *w, const char *path, int *code);

/* Whether messages wait by the size class of their key, so that levels decide nothing. */
bool http_says_by_keys(const json_t *answer);

/* Whether a key of /keys sums others up: "producer/". */
bool http_is_family(const json_t *key);

/* Returns the name to show for an element of /keys, a kind or job of /jobs, or the answer of /why. Never NULL. */
const char *http_key_name(const json_t *key);

#endif
