/* Opens a connection: name to address, TCP, and TLS on top where it is asked for. */
#ifndef HARBINGER_CLIENT_CONNECT_H
#define HARBINGER_CLIENT_CONNECT_H

#include "base/compiler.h"
#include "base/mono.h"
#include "io/net/wire.h"

#include <harbinger/client.h>

#include <stddef.h>

/* The path of a Unix socket, in gRPC's own way to write one, "unix:PATH"; NULL: it is another address. */
const char *connect_unix_path(const char *address);

/* How long wire_read_patiently waits. */
#define CONNECT_PATIENCE_MS 20

/* 0, or -1 with words in `why`. Resolving a name may take longer than `until`. */
int connect_server(const struct hb_client_options *o, mono_t until, struct wire *out, char *why,
                   size_t size) MUST_CHECK;

#endif
