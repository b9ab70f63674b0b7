#include "io/net/tls.h"

#include "io/net/tls_internal.h"
#include "io/net/tls_setup.h"

#include <openssl/err.h>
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

/* Idle connections release their buffers. An EOF without close_notify counts as a clean close,
 * because AMQP and HTTP/2 detect truncation themselves. */
static void tune(SSL_CTX *ctx)
{
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(ctx, SSL_OP_IGNORE_UNEXPECTED_EOF);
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
    SSL_CTX *ctx = tls_setup_context(TLS_server_method());
    if (ctx == NULL)
        return err_plain(e, ERR_NOMEM);
    tune(ctx);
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
    const char *ca_file = given(t->ca_file) ? t->ca_file : NULL;
    SSL_CTX *ctx = NULL;
    int r = tls_setup_client(ca_file, &ctx);
    if (r == ERR_NOMEM)
        return err_plain(e, ERR_NOMEM);
    if (r < 0)
        return refuse(NULL, "authorities", ca_file != NULL ? ca_file : "of the system", e);
    tune(ctx);
    if (t->anyone)
        SSL_CTX_set_verify(ctx, SSL_VERIFY_NONE, NULL);
    else
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, tls_on_verify);
    r = given(t->certificate) ? present(ctx, t->certificate, t->key, e) : 0;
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

SSL *tls_connect(const struct tls_caller *c, const char *host, struct tls_peer *peer)
{
    *peer = (struct tls_peer){.trust = &c->trust};
    snprintf(peer->name, sizeof peer->name, "%s",
             given(c->trust.server_name) ? c->trust.server_name : host);
    SSL *ssl = SSL_new(c->ctx);
    if (ssl == NULL)
        return NULL;
    if (!tls_setup_expect(ssl, peer->name) || SSL_set_app_data(ssl, peer) != 1) {
        SSL_free(ssl);
        return NULL;
    }
    SSL_set_connect_state(ssl);
    return ssl;
}
