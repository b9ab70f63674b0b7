/*
 * Tells a client beyond proxy.max_connections why it cannot connect, without a connection to RabbitMQ.
 *
 * Clients expect connection.close only after the handshake has begun. So the proxy plays the handshake itself,
 * ignores the credentials, and answers connection.open with connection.close, as RabbitMQ does at its own
 * connection limits. Each step is answered once, so the output is a few hundred bytes whatever the client sends.
 */
#ifndef HARBINGER_IO_PROXY_REFUSAL_H
#define HARBINGER_IO_PROXY_REFUSAL_H

#include "base/buf.h"
#include "base/compiler.h"
#include "io/proxy/split.h"

#include <stddef.h>

enum { REFUSAL_MORE = 1 };

/* The frame that the client must send next. */
enum refusal_step {
    REFUSAL_GREETING,
    REFUSAL_START_OK,
    REFUSAL_TUNE_OK,
    REFUSAL_OPEN,
    REFUSAL_CLOSE_OK,
};

struct refusal {
    enum refusal_step step;
    unsigned max_connections; /* named in the reply text */
    struct split *in;         /* splits the client's bytes; borrowed */
    struct buf *out;          /* bytes for the client; borrowed */
};

/* Handles bytes from the client. Returns REFUSAL_MORE while the dialogue goes on, 0 when it is complete, and
 * ERR_PROTOCOL or ERR_NOMEM if it cannot go on. */
int refusal_input(struct refusal *r, char *bytes, size_t n) MUST_CHECK;

#endif
