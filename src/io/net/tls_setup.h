/*
 * The TLS set-up that the daemon, the CLI and the client library share. These functions need no
 * libevent and write no error messages: each caller words its own.
 */
#ifndef HARBINGER_IO_NET_TLS_SETUP_H
#define HARBINGER_IO_NET_TLS_SETUP_H

#include "base/compiler.h"

#include <openssl/ssl.h>

/* Creates a context for TLS 1.2 or later on non-blocking sockets. Returns NULL when out of memory. */
SSL_CTX *tls_setup_context(const SSL_METHOD *method) MUST_CHECK;

/* Creates a client context that verifies servers against the PEM file `ca_file`, or against the
 * system's authorities if `ca_file` is NULL. Returns 0, ERR_NOMEM, or ERR_INVALID if the authorities
 * cannot be loaded; OpenSSL's error queue then holds the reason. Free *out with SSL_CTX_free. */
int tls_setup_client(const char *ca_file, SSL_CTX **out) MUST_CHECK;

/* Requires the server's certificate to match `name`. A host name is also sent as SNI. An IP address
 * is not sent, and is matched against the certificate's addresses. Returns false if OpenSSL rejects
 * the name or is out of memory. */
bool tls_setup_expect(SSL *ssl, const char *name) MUST_CHECK;

#endif
