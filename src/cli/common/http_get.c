#include "cli/common/http_get.h"

#include "cli/common/cli.h"
#include "io/http/client.h"

#include <event2/event.h>
#include <string.h>

#define DEFAULT_ADDRESS "127.0.0.1:9690"
#define ANSWER_FOR      (10 * MONO_S)

static void on_answer(void *ctx, const struct http_answer *a)
{
    struct http_answer *out = ctx;
    *out = *a;
}

/* Waits for the answer. Returns false if the address is not HOST:PORT, or memory is short. */
static bool ask(const char *address, const char *path, struct http_answer *out)
{
    struct http_question q = {.address = address, .path = path, .timeout = ANSWER_FOR};
    struct http_request *request = NULL;
    struct event_base *base = event_base_new();
    *out = (struct http_answer){0};
    bool sent = base != NULL && http_request_new(base, &q, on_answer, out, &request) == 0 &&
                event_base_dispatch(base) >= 0;
    http_request_free(request);
    if (base != NULL)
        event_base_free(base);
    return sent;
}

const char *http_address_of(const struct args *w)
{
    const char *said = args_said(w, "http", "HARBINGER_HTTP");
    return said != NULL ? said : DEFAULT_ADDRESS;
}

json_t *http_try(const char *address, const char *path, int *code, struct err *e)
{
    const char *said;
    struct http_answer a;
    *code = CLI_FAILED;
    if (!ask(address, path, &a)) {
        *code = CLI_USAGE;
        err_set(e, ERR_INVALID, "--http: '%s' is not of the form HOST:PORT", address);
    } else if (a.status == 0) {
        *code = CLI_UNREACHABLE;
        err_set(e, ERR_LOST, "%s: no answer; is harbingerd running, and this its http.listen?",
                address);
    } else if (a.body == NULL || (a.status != 200 && a.status != 400)) {
        err_set(e, ERR_PROTOCOL,
                "%s answered %s with status %d: this is no harbingerd, or an older one", address,
                path, a.status);
    } else if ((said = json_string_value(json_object_get(a.body, "error"))) != NULL) {
        err_set(e, ERR_REFUSED, "%s", said);
    } else {
        *code = CLI_OK;
        return a.body;
    }
    json_decref(a.body);
    return NULL;
}

json_t *http_get(const struct args *w, const char *path, int *code)
{
    struct err e = {0};
    json_t *answer = http_try(http_address_of(w), path, code, &e);
    if (answer != NULL)
        return answer;
    if (*code == CLI_USAGE)
        args_usage(w, "%s", e.msg);
    else
        cli_failed(&e);
    return NULL;
}

bool http_says_by_keys(const json_t *answer)
{
    const json_t *policy = json_object_get(answer, "policy");
    const char *order = json_string_value(json_object_get(policy, "order"));
    return order != NULL && strcmp(order, "keys") == 0;
}

const char *http_key_name(const json_t *key)
{
    const char *name = json_string_value(json_object_get(key, "name"));
    if (name == NULL) /* the daemon is of release 0.1.0 */
        name = json_string_value(json_object_get(key, "key"));
    return name != NULL ? name : "";
}

bool http_is_family(const json_t *key)
{
    const char *name = json_string_value(json_object_get(key, "key"));
    return name == NULL || name[0] == '\0' || name[strlen(name) - 1] == '/';
}
