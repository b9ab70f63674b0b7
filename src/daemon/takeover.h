/*
 * Hands the listening sockets to a new process while the old one finishes its jobs.
 *
 * The two talk over a Unix socket. On SIGUSR2 the old process starts the new one and gives it one end of a
 * pair. A process that is started with --takeover connects to shutdown.takeover_socket instead.
 *
 *   old                                             new
 *   saves its snapshots
 *   "ports", with the descriptors          ─►       loads the snapshots, and connects to RabbitMQ
 *                                          ◄─       "ready PID", and accepts connections
 *   closes its ports and this connection,
 *   stops writing files, and drains
 *
 * The old process serves as usual until "ready", so a new one that fails to start does no harm. If another
 * takeover begins before that, the old process sends "abort", and the first new process stops.
 *
 * Different releases talk to each other here, so the messages must stay as they are. Each is one packet of
 * text. "ports" is followed by a NUL, and by one NUL-terminated name for each descriptor.
 *
 * The new process inherits the sockets, so no connection is refused. With SO_REUSEPORT instead, a daemon that was started by mistake would
 * silently get half of the workers, and closing a listener would reset the connections in its backlog.
 */
#ifndef HARBINGER_DAEMON_TAKEOVER_H
#define HARBINGER_DAEMON_TAKEOVER_H

#include "base/log.h"
#include "base/mono.h"
#include "io/net/ports.h"

/* From the command line. */
struct takeover_plan {
    bool is_wanted; /* --takeover */
    int fd;         /* --takeover-fd, or 0 */
    /* What SIGUSR2 starts. The arguments include --takeover-fd. */
    const char *program;
    char *const *arguments;
};

/* All of it is borrowed. */
struct takeover_options {
    struct event_base *base;
    const struct log_sink *log;
    const struct takeover_plan *plan;
    const char *socket; /* shutdown.takeover_socket */

    void (*save)(void *ctx); /* begins to save the snapshots */
    bool (*is_saving)(void *ctx);
    void (*on_replaced)(void *ctx);   /* a new process has the ports and the files */
    void (*on_aborted)(void *ctx);    /* the old process has chosen another successor */
    void (*on_taken_over)(void *ctx); /* the old process has let go of the files */
    void *ctx;
};

struct takeover {
    struct takeover_options options;
    struct ports ports;
    struct evconnlistener *listener; /* NULL without a socket */
    struct event *predecessor;       /* reads from the old process; NULL if there is none */
    struct event *successor;         /* reads from the new process; NULL if there is none */
    struct event *poll;              /* until the snapshots are saved */
    mono_t saves_until;
    bool is_spawned; /* the successor was started by SIGUSR2 */
    bool is_replaced;
};

/* Gets the ports of the old process if the plan says so, and waits for it meanwhile. Call it before any
 * listener is opened or any snapshot is loaded. Returns 0, or a negative code with `err` set. Call
 * takeover_fini in either case. */
int takeover_init(struct takeover *t, const struct takeover_options *o, struct err *err) MUST_CHECK;
/* Call it after all other listeners are closed. A zeroed struct needs nothing. */
void takeover_fini(struct takeover *t);

/* This process serves now. An old one is told to leave. */
void takeover_ready(struct takeover *t);
/* Starts a successor. A failure is logged. */
void takeover_spawn(struct takeover *t);

#endif
