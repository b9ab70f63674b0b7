#include "client/connect.h"

#include "base/err.h"
#include "client/peer.h"
#include "io/net/hostport.h"
#include "io/net/tls_setup.h"
#include "io/os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/sslerr.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Nothing that was sent is acknowledged: then the server's host is gone. TCP alone would try for a
 * quarter of an hour. */
#define GONE_AFTER_MS 60000

/* Waits until the descriptor is ready for `events`; false when time is over. */
static bool wait_for(int fd, short events, mono_t until)
{
    struct pollfd p = {.fd = fd, .events = events};
    for (;;) {
        mono_t left = until - clock_now();
        if (left <= 0)
            return false;
        int r = poll(&p, 1, (int)(left / MONO_MS) + 1);
        if (r > 0)
            return true;
        if (r < 0 && errno != EINTR)
            return false;
    }
}

/* 0, or an errno. */
static int connect_to(const struct addrinfo *a, mono_t until, int *out)
{
    int fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;
    unsigned gone_after_ms = GONE_AFTER_MS;
    int error = 0;
    wire_set_options(fd);
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &gone_after_ms, sizeof gone_after_ms);
    if (connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
        socklen_t n = sizeof error;
        error = errno;
        if (error == EINPROGRESS) {
            if (!wait_for(fd, POLLOUT, until))
                error = ETIMEDOUT;
            else if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &n) != 0)
                error = errno;
        }
    }
    if (error != 0)
        close(fd);
    else
        *out = fd;
    return error;
}

const char *connect_unix_path(const char *address)
{
    return strncmp(address, "unix:", 5) == 0 ? address + 5 : NULL;
}

/* A server that hangs lets callers in until its queue is full; connect() waits then, as long as it
 * may send. */
static int connect_socket(const char *path, mono_t until, int *out, char *why, size_t size)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    struct timeval wait = mono_timeval(mono_max(until - clock_now(), MONO_MS));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    snprintf(at.sun_path, sizeof at.sun_path, "%s", path);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) == 0 &&
        connect(fd, (struct sockaddr *)&at, sizeof at) == 0) {
        *out = fd;
        return 0;
    }
    snprintf(why, size, "%s", strerror(errno));
    if (fd >= 0)
        close(fd);
    return -1;
}

static int addresses_from(const struct addrinfo *a)
{
    int n = 1;
    while ((a = a->ai_next) != NULL)
        n++;
    return n;
}

/* Each address has its share of the time: one that is silent does not hide the others. */
static int connect_any(const char *host, const char *port, mono_t until, int *out, char *why,
                       size_t size)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC}, *all;
    int r = getaddrinfo(host, port, &hints, &all);
    if (r != 0) {
        snprintf(why, size, "host '%s': %s", host, gai_strerror(r));
        return -1;
    }
    int error = 0;
    for (const struct addrinfo *a = all; a != NULL; a = a->ai_next) {
        mono_t now = clock_now();
        error = connect_to(a, now + (until - now) / addresses_from(a), out);
        if (error == 0)
            break;
    }
    freeaddrinfo(all);
    if (error != 0)
        snprintf(why, size, "%s", strerror(error));
    return error == 0 ? 0 : -1;
}

/* What OpenSSL has to say about the latest failure. */
static void tls_words(const SSL *ssl, const char *what, char *why, size_t size)
{
    long verify = ssl != NULL ? SSL_get_verify_result(ssl) : X509_V_OK;
    if (verify != X509_V_OK) {
        snprintf(why, size, "TLS: the server's certificate: %s",
                 X509_verify_cert_error_string(verify));
        return;
    }
    unsigned long code = ERR_get_error();
    const char *reason = code != 0 ? ERR_reason_error_string(code) : NULL;
    if (ERR_GET_REASON(code) == SSL_R_WRONG_VERSION_NUMBER)
        reason = "the server does not speak TLS there";
    snprintf(why, size, "TLS: %s%s%s", what, reason != NULL ? ": " : "",
             reason != NULL ? reason : "");
}

static SSL *tls_new(const struct hb_client_options *o, const char *host, int fd, char *why,
                    size_t size)
{
    static const unsigned char h2[] = {2, 'h', '2'};
    bool named = o->server_name != NULL && o->server_name[0] != '\0';
    SSL_CTX *ctx = NULL;
    int r = tls_setup_client(o->ca_file, &ctx);
    if (r == ERR_INVALID)
        snprintf(why, size, "TLS: cannot read certificates from '%s'", o->ca_file);
    if (r < 0)
        return NULL;
    SSL *ssl = SSL_new(ctx);
    SSL_CTX_free(ctx);
    if (ssl == NULL)
        return NULL;
    if (!tls_setup_expect(ssl, named ? o->server_name : host)) {
        SSL_free(ssl);
        return NULL;
    }
    SSL_set_alpn_protos(ssl, h2, sizeof h2);
    SSL_set_fd(ssl, fd);
    return ssl;
}

static int tls_shake(SSL *ssl, int fd, mono_t until, char *why, size_t size)
{
    for (;;) {
        ERR_clear_error();
        int r = SSL_connect(ssl);
        if (r == 1)
            return 0;
        int error = SSL_get_error(ssl, r);
        if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) {
            tls_words(ssl, "the handshake failed", why, size);
            return -1;
        }
        if (!wait_for(fd, error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT, until)) {
            snprintf(why, size, "TLS: no answer in time");
            return -1;
        }
    }
}

/* From here on recv() may wait a little; everything else says MSG_DONTWAIT. */
static void make_patient(int fd)
{
    struct timeval patience = mono_timeval(CONNECT_PATIENCE_MS * MONO_MS);
    fcntl(fd, F_SETFL, 0);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
}

int connect_server(const struct hb_client_options *o, mono_t until, struct wire *out, char *why,
                   size_t size)
{
    char host[256];
    struct hostport parts;
    const char *path = connect_unix_path(o->address);
    if (path != NULL) {
        *out = (struct wire){.fd = -1};
        if (connect_socket(path, until, &out->fd, why, size) < 0)
            return -1;
        make_patient(out->fd);
        return 0;
    }
    if (!hostport_split(o->address, &parts) || parts.host.n == 0 || parts.host.n >= sizeof host ||
        parts.port[0] == '\0' || strlen(parts.port) > 5) {
        snprintf(why, size, "the address is not of the form HOST:PORT or unix:PATH");
        return -1;
    }
    snprintf(host, sizeof host, "%.*s", (int)parts.host.n, parts.host.p);
    struct wire w = {.fd = -1};
    if (connect_any(host, parts.port, until, &w.fd, why, size) < 0)
        return -1;
    if (o->ca_file == NULL) {
        make_patient(w.fd);
    } else {
        w.ssl = tls_new(o, host, w.fd, why, size);
        if (w.ssl == NULL || tls_shake(w.ssl, w.fd, until, why, size) < 0) {
            wire_close(&w);
            return -1;
        }
    }
    *out = w;
    return 0;
}
