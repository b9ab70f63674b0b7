/* The HTTP server's token, certificate and key, as read from their files. */
#ifndef HARBINGER_IO_HTTP_CREDENTIALS_H
#define HARBINGER_IO_HTTP_CREDENTIALS_H

#include "base/buf.h"
#include "io/http/http.h"

/* A buffer is empty if its file is not configured. */
struct http_credentials {
    struct buf token, certificate, key;
};

/* Returns 0, or a negative code with the option and the file in *e. Call http_credentials_fini in either case. */
int http_credentials_read(const struct http_options *o, struct http_credentials *out,
                          struct err *e) MUST_CHECK;
/* Wipes and frees the buffers. */
void http_credentials_fini(struct http_credentials *c);

bool http_credentials_same_tls(const struct http_credentials *a, const struct http_credentials *b);

#endif
