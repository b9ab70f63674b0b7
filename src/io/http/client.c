#include "io/http/client.h"

#include "base/err.h"
#include "base/num.h"
#include "io/net/hostport.h"
#include "io/net/resolver.h"
#include "io/os/timer.h"

#include <event2/buffer.h>
#include <event2/bufferevent_ssl.h>
#include <event2/dns.h>
#include <event2/event.h>
#include <event2/http.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAX_HEADER_BYTES = 64 * 1024 };

/* A lookup cannot be cancelled safely, so it may outlive its request. */
struct host_lookup {
    struct http_request *request; /* NULL after the request was freed */
};

struct http_request {
    struct event_base *base;
    struct http_question question;
    void (*done)(void *ctx, const struct http_answer *a);
    void *ctx;
    char host[256];
    uint16_t port;

    struct evdns_base *dns;
    struct host_lookup *lookup;
    struct evutil_addrinfo *addresses, *untried;

    /* Ends the current step: at its time limit, or at once when libevent has reported a result.
     * libevent's objects must not be freed inside their own callbacks. */
    struct event *step;
    struct evhttp_connection *connection;
    struct bufferevent *secure; /* belongs to the connection */
    struct tls_peer peer;
    struct http_answer answer;
};

static void hang_up(struct http_request *r)
{
    if (r->connection != NULL)
        evhttp_connection_free(r->connection);
    r->connection = NULL;
    r->secure = NULL;
}

static void stop_lookup(struct http_request *r)
{
    if (r->lookup != NULL)
        r->lookup->request = NULL;
    if (r->dns != NULL)
        evdns_base_free(r->dns, 1);
    r->lookup = NULL;
    r->dns = NULL;
}

void http_request_free(struct http_request *r)
{
    if (r == NULL)
        return;
    hang_up(r);
    stop_lookup(r);
    if (r->addresses != NULL)
        evutil_freeaddrinfo(r->addresses);
    timer_free(r->step);
    json_decref(r->answer.body);
    free(r);
}

static void on_response(struct evhttp_request *response, void *ctx)
{
    struct http_request *r = ctx;
    timer_soon(r->step);
    r->answer.status = response != NULL ? evhttp_request_get_response_code(response) : 0;
    if (r->answer.status == 0) {
        unsigned long code = r->secure != NULL ? bufferevent_get_openssl_error(r->secure) : 0;
        if (code != 0 || r->peer.why[0] != '\0')
            tls_explain(&r->peer, code, r->answer.why);
        return;
    }
    struct evbuffer *body = evhttp_request_get_input_buffer(response);
    const char *text = (const char *)evbuffer_pullup(body, -1);
    if (text != NULL)
        r->answer.body = json_loadb(text, evbuffer_get_length(body), 0, NULL);
}

static bool open_connection(struct http_request *r, const char *ip)
{
    if (r->question.tls != NULL) {
        SSL *ssl = tls_connect(r->question.tls, r->host, &r->peer);
        if (ssl != NULL)
            r->secure = bufferevent_openssl_socket_new(r->base, -1, ssl, BUFFEREVENT_SSL_CONNECTING,
                                                       BEV_OPT_CLOSE_ON_FREE);
        if (r->secure == NULL)
            return false;
    }
    r->connection = evhttp_connection_base_bufferevent_new(r->base, NULL, r->secure, ip, r->port);
    if (r->connection == NULL)
        return false;
    evhttp_connection_set_max_headers_size(r->connection, MAX_HEADER_BYTES);
    if (r->question.max_bytes > 0)
        evhttp_connection_set_max_body_size(r->connection, (ev_ssize_t)r->question.max_bytes);
    return true;
}

static bool send_request(struct http_request *r)
{
    const struct http_question *q = &r->question;
    struct evhttp_request *request = evhttp_request_new(on_response, r);
    if (request == NULL)
        return false;
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    evhttp_add_header(headers, "Host", q->address);
    evhttp_add_header(headers, "Connection", "close");
    if (q->authorization != NULL)
        evhttp_add_header(headers, "Authorization", q->authorization);
    if (q->put != NULL) {
        evhttp_add_header(headers, "Content-Type", "application/json");
        evbuffer_add(evhttp_request_get_output_buffer(request), q->put, strlen(q->put));
    }
    enum evhttp_cmd_type method = q->put != NULL ? EVHTTP_REQ_PUT : EVHTTP_REQ_GET;
    return evhttp_make_request(r->connection, request, method, q->path) == 0;
}

static void limit_step(struct http_request *r)
{
    if (!timer_in(r->step, r->question.timeout))
        timer_soon(r->step);
}

static void try_next_address(struct http_request *r)
{
    const struct evutil_addrinfo *a = r->untried;
    char ip[NI_MAXHOST];
    r->untried = a->ai_next;
    limit_step(r);
    if (getnameinfo(a->ai_addr, a->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST) != 0 ||
        !open_connection(r, ip) || !send_request(r))
        timer_soon(r->step);
}

static void on_step(evutil_socket_t fd, short what, void *ctx)
{
    struct http_request *r = ctx;
    evtimer_del(r->step);
    hang_up(r);
    stop_lookup(r);
    if (r->answer.status == 0 && r->untried != NULL) {
        try_next_address(r);
        return;
    }
    struct http_answer answer = r->answer;
    r->answer.body = NULL;
    r->done(r->ctx, &answer);
}

static void on_resolved(int code, struct evutil_addrinfo *addresses, void *ctx)
{
    struct host_lookup *l = ctx;
    struct http_request *r = l->request;
    free(l);
    if (r == NULL) {
        if (addresses != NULL)
            evutil_freeaddrinfo(addresses);
        return;
    }
    r->lookup = NULL;
    r->addresses = r->untried = addresses;
    if (code != 0)
        snprintf(r->answer.why, sizeof r->answer.why, "%s", evutil_gai_strerror(code));
    timer_soon(r->step);
}

static int resolve(struct http_request *r)
{
    struct evutil_addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = EVUTIL_AI_NUMERICHOST};
    if (evutil_getaddrinfo(r->host, NULL, &hints, &r->addresses) == 0) {
        r->untried = r->addresses;
        timer_soon(r->step);
        return 0;
    }
    hints.ai_flags = 0;
    r->addresses = NULL;
    r->dns = resolver_new(r->base);
    r->lookup = r->dns != NULL ? malloc(sizeof *r->lookup) : NULL;
    if (r->lookup == NULL)
        return ERR_NOMEM;
    r->lookup->request = r;
    limit_step(r);
    (void)evdns_getaddrinfo(r->dns, r->host, NULL, &hints, on_resolved, r->lookup);
    return 0;
}

static int take_address(struct http_request *r)
{
    struct hostport parts;
    uint64_t port;
    if (!hostport_split(r->question.address, &parts) || parts.host.n == 0 ||
        parts.host.n >= sizeof r->host ||
        num_parse_u64(parts.port, strlen(parts.port), &port) < 0 || port < 1 || port > UINT16_MAX)
        return ERR_INVALID;
    memcpy(r->host, parts.host.p, parts.host.n);
    r->port = (uint16_t)port;
    return 0;
}

int http_request_new(struct event_base *base, const struct http_question *q,
                     void (*done)(void *ctx, const struct http_answer *a), void *ctx,
                     struct http_request **out)
{
    struct http_request *r = malloc(sizeof *r);
    if (r == NULL)
        return ERR_NOMEM;
    *r = (struct http_request){.base = base, .question = *q, .done = done, .ctx = ctx};
    r->step = timer_new(base, on_step, r);
    int code = r->step != NULL ? take_address(r) : ERR_NOMEM;
    if (code == 0)
        code = resolve(r);
    if (code < 0)
        http_request_free(r);
    else
        *out = r;
    return code;
}
