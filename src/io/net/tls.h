/*
 * TLS for every socket of ours, 1.2 or later: contexts from files, and what is wrong with the other
 * end in a sentence that says what to do.
 *
 * Nothing here reads or writes a socket: that is the business of whoever has it, with SSL objects
 * from here. The process should ignore SIGPIPE.
 */
#ifndef HARBINGER_IO_NET_TLS_H
#define HARBINGER_IO_NET_TLS_H

#include "base/compiler.h"
#include "base/err.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* ---- the end that is connected to ---- */

/* *out is NULL when `certificate` (PEM, with its chain) is NULL or empty: in the clear. `key` is
 * that, too, when it is in the certificate's file. 0; ERR_INVALID or ERR_NOMEM with words that name
 * the file. Free with SSL_CTX_free. */
int tls_listener(const char *certificate, const char *key, SSL_CTX **out, struct err *e) MUST_CHECK;

/* For one connection; NULL when memory is short. */
SSL *tls_accept(SSL_CTX *ctx) MUST_CHECK;

/* ---- the end that connects ---- */

/* All texts are borrowed; NULL is as "", but that no sentence advises to have a certificate then. */
struct tls_trust {
    const char *ca_file;     /* PEM: who may have signed the other end's certificate; "" = the
                                system's authorities */
    const char *server_name; /* who must answer; "" = the host that is connected to */
    const char *certificate; /* PEM, with its chain: ours; "" = none */
    const char *key;         /* PEM; "" = in the certificate's file */
    bool anyone;             /* the other end's certificate is not looked at */
    const char *section;     /* of the configuration: its options ca_file, server_name, certificate,
                                key and verify are what sentences advise */
};

/* Whoever connects keeps one and makes all its connections from it. Zero is one that was finished. */
struct tls_caller {
    struct tls_trust trust;
    SSL_CTX *ctx;
};

/* Reads or rereads the files: new connections use what is in them now. ERR_INVALID or ERR_NOMEM with
 * words that name the file, and then what was read before stays. */
int tls_caller_read(struct tls_caller *c, struct err *e) MUST_CHECK;
void tls_caller_fini(struct tls_caller *c);

/* The other end of one connection, as far as it is in doubt. */
enum { TLS_WHY = 224 };
struct tls_peer {
    const struct tls_trust *trust;
    char name[256];    /* who must answer */
    char why[TLS_WHY]; /* its certificate was refused; "" = it was not */
};

/* For a connection to `host`. `peer` is written to and must live as long as the SSL object. NULL
 * when memory is short. */
SSL *tls_connect(const struct tls_caller *c, const char *host, struct tls_peer *peer) MUST_CHECK;

/* Why a connection has failed: `code` is OpenSSL's latest error, 0 when it had none. */
void tls_explain(const struct tls_peer *peer, unsigned long code, char out[TLS_WHY]);

/* Writes a certificate's alternative name if it is a host name or an IP address, and otherwise "". */
void tls_print_name(const GENERAL_NAME *name, char *out, size_t size);

#endif
