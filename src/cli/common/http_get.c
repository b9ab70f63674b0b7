#include "cli/common/http_get.h"

#include "cli/common/cli.h"
#include "io/net/hostport.h"

#include <event2/buffer.h>
#include <event2/bufferevent_ssl.h>
#include <event2/event.h>
#include <event2/http.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEFAULT_ADDRESS "127.0.0.1:9690"

enum { TIMEOUT_S = 10 };

static void on_answer(struct evhttp_request *r, void *ctx)
{
    struct http_answer *a = ctx;
    if (r == NULL || evhttp_request_get_response_code(r) == 0)
        return;
    struct evbuffer *body = evhttp_request_get_input_buffer(r);
    size_t n = evbuffer_get_length(body);
    const char *text = (const char *)evbuffer_pullup(body, -1);
    a->status = evhttp_request_get_response_code(r);
    if (text != NULL)
        a->body = json_loadb(text, n, 0, NULL);
}

/* Copies the host of `address` and returns its port, or 0 if libevent cannot be given the address. */
static unsigned short endpoint_of(const char *address, char host[256])
{
    struct hostport parts;
    if (!hostport_split(address, &parts))
        return 0;
    size_t written = parts.host.n + (parts.bracketed ? 2 : 0);
    int port = atoi(parts.port);
    if (written == 0 || written >= 256 || port < 1 || port > 65535)
        return 0;
    snprintf(host, 256, "%.*s", (int)parts.host.n, parts.host.p);
    return (unsigned short)port;
}

/* TLS under the question; NULL: in the clear, where libevent makes its own, or no memory. */
static struct bufferevent *secure(const struct http_question *q, struct event_base *base,
                                  const char *host, struct http_answer *out)
{
    SSL *ssl = q->tls != NULL ? tls_connect(q->tls, host, &out->peer) : NULL;
    return ssl != NULL ? bufferevent_openssl_socket_new(base, -1, ssl, BUFFEREVENT_SSL_CONNECTING,
                                                        BEV_OPT_CLOSE_ON_FREE)
                       : NULL;
}

static bool send_request(struct evhttp_connection *c, const struct http_question *q,
                         struct http_answer *out)
{
    struct evhttp_request *r = evhttp_request_new(on_answer, out);
    if (r == NULL)
        return false;
    struct evkeyvalq *headers = evhttp_request_get_output_headers(r);
    evhttp_connection_set_timeout(c, TIMEOUT_S);
    evhttp_add_header(headers, "Host", q->address);
    evhttp_add_header(headers, "Connection", "close");
    if (q->authorization != NULL)
        evhttp_add_header(headers, "Authorization", q->authorization);
    return evhttp_make_request(c, r, EVHTTP_REQ_GET, q->path) == 0;
}

static bool ask_on(struct event_base *base, const struct http_question *q, struct http_answer *out)
{
    char host[256];
    unsigned short port = endpoint_of(q->address, host);
    struct bufferevent *io = port != 0 ? secure(q, base, host, out) : NULL;
    if (port == 0 || (q->tls != NULL && io == NULL))
        return false;
    struct evhttp_connection *c =
        evhttp_connection_base_bufferevent_new(base, NULL, io, host, port);
    bool sent = c != NULL && send_request(c, q, out) && event_base_dispatch(base) >= 0;
    if (io != NULL && sent && out->status == 0)
        tls_explain(&out->peer, bufferevent_get_openssl_error(io), out->why);
    if (c != NULL)
        evhttp_connection_free(c);
    return sent;
}

bool http_ask(const struct http_question *q, struct http_answer *out)
{
    struct event_base *base = event_base_new();
    *out = (struct http_answer){0};
    bool sent = base != NULL && ask_on(base, q, out);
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
    if (!http_ask(&(struct http_question){.address = address, .path = path}, &a)) {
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
