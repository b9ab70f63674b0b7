/*
 * The listening sockets of a process, so that another process can take them over. Both then have the same
 * socket, and a client that connects in between waits in its backlog instead of being refused.
 *
 * A server opens and closes its listeners here, and knows nothing about a takeover. A port is named by its
 * ADDRESS:PORT, or by the path of its Unix socket. A server that has no struct ports passes NULL.
 */
#ifndef HARBINGER_IO_NET_PORTS_H
#define HARBINGER_IO_NET_PORTS_H

#include "base/compiler.h"
#include "base/err.h"

#include <event2/listener.h>
#include <stddef.h>

enum { PORTS_MAX = 8, PORT_NAME_BYTES = 112 };

#define PORT_IN_USE_FIX                                                                            \
    ": stop the process that uses it, or set another port; to replace a running harbingerd, send " \
    "it SIGUSR2 or "                                                                               \
    "use --takeover"

struct port {
    char name[PORT_NAME_BYTES];
    int fd;
    struct evconnlistener *listener; /* NULL while an inherited socket has no server */
    evconnlistener_cb accepted;
    void *ctx;
};

/* Zero it before the first use. */
struct ports {
    struct port v[PORTS_MAX];
    size_t n;
    bool is_paused; /* inherited sockets accept nothing until ports_resume */
    bool is_shared; /* another process may have them, so the paths of Unix sockets must stay */
};

struct port_events {
    struct event_base *base;
    evconnlistener_cb accepted;
    evconnlistener_errorcb failed; /* no descriptor was left: without a pause the loop would spin */
    void *ctx;
    struct ports *ports; /* may be NULL */
};

/* Listens on the inherited socket of that name. Returns 0 with *out NULL if there is none, or ERR_NOMEM. */
int port_adopt(const char *name, const struct port_events *events,
               struct evconnlistener **out) MUST_CHECK;
/* Listens on `fd`, which is a listening socket. It is closed on failure. Returns 0 or ERR_NOMEM. */
int port_open(const char *name, int fd, const struct port_events *events,
              struct evconnlistener **out) MUST_CHECK;
/* Listens on a Unix socket with these permissions. It replaces a socket that a dead process has left.
 * Returns 0, or a negative code with `e` set. */
int port_open_path(const char *path, int type, unsigned mode, const struct port_events *events,
                   struct evconnlistener **out, struct err *e) MUST_CHECK;
/* Frees the listener and removes the path of a Unix socket. NULL does nothing. */
void port_close(struct ports *p, struct evconnlistener *l);

/* ---- the process that takes over ---- */

/* Takes the descriptor, and pauses. */
void ports_inherit(struct ports *p, const char *name, int fd);
/* Accepts connections on the inherited sockets. */
void ports_resume(struct ports *p);
/* Closes the inherited sockets that no server has asked for. */
void ports_drop_unused(struct ports *p);

/* ---- the process that is taken over ---- */

/* Closes all sockets. Their listeners stay valid, and never accept again. */
void ports_release(struct ports *p);

#endif
