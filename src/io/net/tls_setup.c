#include "io/net/tls_setup.h"

#include "base/compiler.h"
#include "base/err.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

SSL_CTX *tls_setup_context(const SSL_METHOD *method)
{
    ERR_clear_error();
    SSL_CTX *ctx = SSL_CTX_new(method);
    if (ctx == NULL)
        return NULL;
    SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION);
    SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    return ctx;
}

int tls_setup_client(const char *ca_file, SSL_CTX **out)
{
    SSL_CTX *ctx = tls_setup_context(TLS_client_method());
    if (ctx == NULL)
        return ERR_NOMEM;
    int loaded = ca_file != NULL ? SSL_CTX_load_verify_file(ctx, ca_file)
                                 : SSL_CTX_set_default_verify_paths(ctx);
    if (loaded != 1) {
        SSL_CTX_free(ctx);
        return ERR_INVALID;
    }
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    *out = ctx;
    return 0;
}

bool tls_setup_expect(SSL *ssl, const char *name)
{
    unsigned char address[sizeof(struct in6_addr)];
    if (inet_pton(AF_INET, name, address) == 1 || inet_pton(AF_INET6, name, address) == 1)
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) == 1;
    long named =
        SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, unconst(name));
    return named == 1 && SSL_set1_host(ssl, name) == 1;
}
