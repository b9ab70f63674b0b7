/*
 * One client: its socket, the one to RabbitMQ that is made for it, and the session between them.
 * What comes in is handled at once; what goes out is written at the end of the loop's turn, all
 * together. A connection is freed only there, or when a new one takes its place.
 */
#ifndef HARBINGER_IO_PROXY_CONN_H
#define HARBINGER_IO_PROXY_CONN_H

#include "base/compiler.h"
#include "base/list.h"
#include "base/log.h"
#include "io/net/address.h"
#include "io/net/connector.h"
#include "io/proxy/preamble.h"
#include "io/proxy/refusal.h"
#include "io/proxy/server.h"
#include "io/proxy/session.h"
#include "io/proxy/stream.h"

#include <event2/event.h>
#include <event2/listener.h>
#include <openssl/ssl.h>
#include <stdint.h>

struct proxy_conn {
    struct list node; /* the server's */
    struct proxy_server *server;
    struct session session;
    struct stream stream[2];     /* by side */
    struct connector *connector; /* RabbitMQ is being connected to */
    struct event *deadline;      /* of the handshake; then of the end */
    struct event *beat;          /* twice per heartbeat */
    unsigned n_silent[2];        /* beats without a byte from that side */
    bool wrote_upstream;         /* since the last beat */
    bool was_open, ending;
    bool lingering;    /* the client has its close-ok, and is left to close the socket */
    bool preamble_due; /* the PROXY protocol header is not complete yet */
    struct preamble preamble;
    bool excess; /* beyond max_connections: `refusal` answers instead of the session */
    struct refusal refusal;
    char peer[ADDRESS_BYTES];
    size_t host;     /* the upstream's, in the server's list */
    mono_t asked_at; /* when it was connected to; 0: it has said something since */
    struct tls_peer upstream;
};

/* Takes the descriptor, and closes it if memory is short. An `excess` connection is only told that the proxy is
 * full. */
void proxy_conn_new(struct proxy_server *s, int fd, const union address *peer, bool excess);
/* Takes a connected descriptor, and `ssl` (may be NULL): RabbitMQ is at its other end. 0 or ERR_NOMEM. */
int proxy_conn_join(struct proxy_conn *c, int fd, SSL *ssl) MUST_CHECK;
/* Cuts it; what was in flight is put back. */
void proxy_conn_free(struct proxy_conn *c);

/* Begins the handling of an event: reads the clock, and has the connection flushed at the end of the turn. */
void proxy_conn_touch(struct proxy_conn *c);
/* The end of a turn: sends what can be sent, goes on with an end. The connection may be gone. */
void proxy_conn_flush(struct proxy_conn *c);
/* The server is shut: says goodbye to a client with nothing in flight, and to one that only publishes when nobody has
 * anything. */
void proxy_conn_shut(struct proxy_conn *c);

/* ---- the server, as its connections see it ---- */

#define PROXY_READ_BYTES (64 << 10)

struct proxy_server {
    struct event_base *base;
    struct evdns_base *dns;     /* NULL: all hosts are numbers */
    struct evdns_base *old_dns; /* until those who asked it have their answers; or NULL */
    mono_t dns_until;           /* then a new one is made for who comes next */
    struct proxy_context context;
    struct connector_host hosts[PROXY_UPSTREAMS_MAX];
    size_t first_host;       /* clients begin there, */
    mono_t first_until;      /* until then; later at hosts[0] again */
    struct connector *check; /* of hosts_check, while it is under way */
    mono_t check_at;
    char unreachable[400];
    struct evconnlistener *listener; /* NULL: shut */
    struct event *end_of_turn, *due, *resume;
    struct list conns;  /* proxy_conn.node, the oldest first */
    struct list excess; /* proxy_conn.node of the connections that are being refused */
    unsigned n_excess;
    SSL_CTX *tls;               /* of clients; NULL: in the clear */
    struct tls_caller upstream; /* read when a host has TLS */
    mono_t logged_at;           /* the current second of log lines */
    unsigned n_logged, n_unlogged;
    char address[ADDRESS_BYTES];
    char bytes[PROXY_READ_BYTES]; /* what is being read: each read is handled before the next */
};

/* The time of this turn. */
void proxy_server_read_clock(struct proxy_server *s);
/* Before a name is asked for: as the system's files say by now. */
void proxy_server_renew_resolver(struct proxy_server *s);

/* One line about a client, unless there were too many in this second: others have caused them, and
 * they are counted. */
bool proxy_server_may_log(struct proxy_server *s);
#define PROXY_LOG(c, level, event, ...)                                             \
    do {                                                                            \
        if (proxy_server_may_log((c)->server))                                      \
            log_event((c)->server->context.options.log, level, event, __VA_ARGS__); \
    } while (0)

#endif
