/* What tls.c (contexts) and why.c (sentences) share. */
#ifndef HARBINGER_IO_NET_TLS_INTERNAL_H
#define HARBINGER_IO_NET_TLS_INTERNAL_H

#include <openssl/x509.h>

/* OpenSSL's question about each certificate of the other end; keeps what is wrong in its peer. */
int tls_on_verify(int fine, X509_STORE_CTX *store);

#endif
