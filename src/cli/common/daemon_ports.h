/*
 * Where the configuration (config_file.h) says that harbingerd listens, and what a client needs there. An address on the
 * command line or in the environment comes first; http_get.h and grpc.h ask this module only if there is none.
 *
 * No password file is opened, so the commands that only ask the daemon work for any user who can read the configuration.
 */
#ifndef HARBINGER_CLI_COMMON_DAEMON_PORTS_H
#define HARBINGER_CLI_COMMON_DAEMON_PORTS_H

#include "cli/common/config_file.h"

/* Where the systemd unit has admin.socket. Whoever may open it needs no token. */
#define DAEMON_USUAL_SOCKET "/run/harbinger/admin.sock"

/* The paths borrow from the configuration. */
struct daemon_port {
    char address[256]; /* HOST:PORT or unix:PATH; "" if the port is off or has no fixed number */
    const char *token_file;  /* NULL without a token */
    const char *certificate; /* the server's own; NULL without TLS */
    char server_name[256];   /* a name that this certificate has, or "" */
};

/* All zero until daemon_find. */
struct daemon_ports {
    bool is_known;
    struct err problem; /* why the configuration could not be loaded; its code is 0 if it was */
    struct conf conf;   /* all zero in that case */
    struct daemon_port http, grpc;
    bool keeps_to_http;     /* the default address is not tried in place of `http` */
    bool uses_default_http; /* the default address has answered in place of `http` */
};

/* Loads the configuration on the first call, and returns w->daemon. Returns NULL, with *e set, if that fails with -c or
 * --set. Otherwise a default file that cannot be loaded has no ports. */
struct daemon_ports *daemon_find(const struct args *w, struct err *e);
void daemon_ports_fini(struct daemon_ports *d);

/* The configuration's name for messages. */
const char *daemon_conf_name(const struct args *w);

/* The gRPC port of a configuration that the caller has loaded. */
void daemon_grpc_port(const struct args *w, const struct conf *c, struct daemon_port *out);

#endif
