/* How a command reaches harbingerd's HTTP port: the address, TLS and the token. */
#ifndef HARBINGER_CLI_COMMON_HTTP_TARGET_H
#define HARBINGER_CLI_COMMON_HTTP_TARGET_H

#include "base/buf.h"
#include "cli/common/daemon_ports.h"
#include "io/net/tls.h"

struct http_target {
    char address[320];        /* HOST:PORT */
    struct tls_caller tls;    /* tls.ctx is NULL without TLS */
    struct buf authorization; /* the header's value; empty without a token */
    struct err
        token_problem; /* why the configuration's token could not be read; its code is 0 otherwise */
};

/* Reads the files that --token-file and --ca-file name. TLS is used if `given` begins with https://, or if it has no
 * scheme and --ca-file is given. `port`, which may be NULL and is borrowed, has the token and the certificate that apply
 * where the command line names none. Returns 0, or a negative code with *e set. Call http_target_fini in either case. */
int http_target_init(struct http_target *t, const struct args *w, const char *given,
                     const struct daemon_port *port, struct err *e) MUST_CHECK;
void http_target_fini(struct http_target *t);

/* Puts the reason for a failed TLS handshake into *e, with advice for the command line. Returns ERR_LOST. */
int http_target_refused(const struct http_target *t, const char *why, struct err *e);

#endif
