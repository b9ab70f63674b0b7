#include "io/net/tls.h"

#include "io/net/tls_internal.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

static bool given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static int refuse(SSL_CTX *ctx, const char *what, const char *path, struct err *e)
{
    unsigned long code = ERR_peek_error(); /* the first: later ones say who was told of it */
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code))
                         : code != 0            ? ERR_reason_error_string(code)
                                                : NULL;
    ERR_clear_error();
    SSL_CTX_free(ctx);
    return err_set(e, ERR_INVALID, "%s '%s': %s", what, path, reason != NULL ? reason : "refused");
}

/* An end without TLS's goodbye is as good as one with it: AMQP and HTTP/2 know where they end. */
static SSL_CTX *context(const SSL_METHOD *method)
{
    ERR_clear_error();
    SSL_CTX *ctx = SSL_CTX_new(method);
    if (ctx == NULL)
        return NULL;
    SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION);
    SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                              SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(ctx, SSL_OP_IGNORE_UNEXPECTED_EOF);
    return ctx;
}

/* OpenSSL would ask at the terminal, and a daemon would stand still until somebody answers. */
static int on_passphrase(char *out, int size, int is_writing, void *asked)
{
    *(bool *)asked = true;
    return -1;
}

/* Frees `ctx` on failure. */
static int present(SSL_CTX *ctx, const char *certificate, const char *key, struct err *e)
{
    bool asked = false;
    SSL_CTX_set_default_passwd_cb(ctx, on_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(ctx, &asked);
    if (SSL_CTX_use_certificate_chain_file(ctx, certificate) != 1)
        return refuse(ctx, "certificate", certificate, e);
    if (!given(key))
        key = certificate;
    if (SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1)
        return refuse(ctx, asked ? "private key with a passphrase" : "private key", key, e);
    SSL_CTX_set_default_passwd_cb_userdata(ctx, NULL);
    return 0;
}

int tls_listener(const char *certificate, const char *key, SSL_CTX **out, struct err *e)
{
    *out = NULL;
    if (!given(certificate))
        return 0;
    SSL_CTX *ctx = context(TLS_server_method());
    if (ctx == NULL)
        return err_set(e, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    int r = present(ctx, certificate, key, e);
    if (r == 0)
        *out = ctx;
    return r;
}

SSL *tls_accept(SSL_CTX *ctx)
{
    SSL *ssl = SSL_new(ctx);
    if (ssl != NULL)
        SSL_set_accept_state(ssl);
    return ssl;
}

int tls_caller_read(struct tls_caller *c, struct err *e)
{
    const struct tls_trust *t = &c->trust;
    SSL_CTX *ctx = context(TLS_client_method());
    if (ctx == NULL)
        return err_set(e, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
    if (!given(t->ca_file) && SSL_CTX_set_default_verify_paths(ctx) != 1)
        return refuse(ctx, "authorities", "of the system", e);
    if (given(t->ca_file) && SSL_CTX_load_verify_file(ctx, t->ca_file) != 1)
        return refuse(ctx, "authorities", t->ca_file, e);
    if (!t->anyone) /* else OpenSSL looks, too, but nobody asks what it saw */
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, tls_on_verify);
    int r = given(t->certificate) ? present(ctx, t->certificate, t->key, e) : 0;
    if (r < 0)
        return r;
    SSL_CTX_free(c->ctx);
    c->ctx = ctx;
    return 0;
}

void tls_caller_fini(struct tls_caller *c)
{
    SSL_CTX_free(c->ctx);
    *c = (struct tls_caller){0};
}

/* An address is no server name: it is not sent, and looked for among the certificate's addresses. */
static bool expect(SSL *ssl, const char *name)
{
    unsigned char address[sizeof(struct in6_addr)];
    union { /* OpenSSL's macro is not const, but only reads */
        const char *in;
        void *out;
    } sent = {.in = name};
    if (inet_pton(AF_INET, name, address) == 1 || inet_pton(AF_INET6, name, address) == 1)
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) == 1;
    long named = SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, sent.out);
    return named == 1 && SSL_set1_host(ssl, name) == 1;
}

SSL *tls_connect(const struct tls_caller *c, const char *host, struct tls_peer *peer)
{
    *peer = (struct tls_peer){.trust = &c->trust};
    snprintf(peer->name, sizeof peer->name, "%s",
             given(c->trust.server_name) ? c->trust.server_name : host);
    SSL *ssl = SSL_new(c->ctx);
    if (ssl == NULL)
        return NULL;
    if (!expect(ssl, peer->name) || SSL_set_app_data(ssl, peer) != 1) {
        SSL_free(ssl);
        return NULL;
    }
    SSL_set_connect_state(ssl);
    return ssl;
}
