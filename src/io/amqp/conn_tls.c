/* TLS under a connection: the socket is connected as ever, then handed to OpenSSL. */
#include "io/amqp/conn_internal.h"

#include <event2/bufferevent.h>
#include <event2/bufferevent_ssl.h>
#include <event2/event.h>
#include <event2/util.h>

#include <string.h>

struct bufferevent *conn_secure(struct conn *c, int fd)
{
    SSL *ssl = tls_connect(c->o.tls, c->uri.host, &c->peer);
    if (ssl == NULL)
        return NULL;
    return bufferevent_openssl_socket_new(c->base, fd, ssl, BUFFEREVENT_SSL_CONNECTING,
                                          BEV_OPT_CLOSE_ON_FREE);
}

/* Under TLS 1.3 a broker says only after the handshake that it does not like our certificate. */
bool conn_tls_failed(struct conn *c)
{
    char why[TLS_WHY];
    unsigned long code = bufferevent_get_openssl_error(c->bev);
    if (c->sm.state > CONN_START || (c->sm.state == CONN_START && code == 0))
        return false;
    tls_explain(&c->peer, code, why);
    conn_fail(c, LOSS_TLS, "%s port %u: %s", c->uri.host, c->uri.port, why);
    return true;
}

bool conn_meets_tls(const struct conn *c)
{
    static const char alert[] = {21, 3}; /* record type, major version: RFC 8446, 5.1 */
    return c->sm.state == CONN_START && c->n_rx >= sizeof alert &&
           memcmp(c->rx, alert, sizeof alert) == 0;
}
