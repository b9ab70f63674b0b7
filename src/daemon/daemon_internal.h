/* The daemon's parts, for the files of this folder that make them (daemon*.c), show them
 * (face*.c) or change them (reload.c). */
#ifndef HARBINGER_DAEMON_DAEMON_INTERNAL_H
#define HARBINGER_DAEMON_DAEMON_INTERNAL_H

#include "base/sm.h"
#include "config/to_topology.h"
#include "core/pipeline/pipeline.h"
#include "daemon/advice.h"
#include "daemon/backend/embedded.h"
#include "daemon/backend/embedded_prefetch.h"
#include "daemon/backend/queue_depth.h"
#include "daemon/backend/republish.h"
#include "daemon/daemon.h"
#include "daemon/intake/intake.h"
#include "daemon/learn/journal.h"
#include "daemon/learn/reports.h"
#include "daemon/learn/snapshots.h"
#include "daemon/log.h"
#include "daemon/serve/amqp.h"
#include "daemon/serve/grpc.h"
#include "io/amqp/link.h"
#include "io/amqp/topology.h"
#include "io/net/tls.h"

#include <event2/event.h>
#include <time.h>

enum daemon_state {
    DAEMON_STARTING,
    DAEMON_RUNNING,
    DAEMON_DRAINING,
    DAEMON_CLOSING,
    DAEMON_STOPPED
};

enum { LINK_CONSUME, LINK_PUBLISH, N_LINKS };

enum { ON_TERM, ON_INT, ON_HUP, N_SIGNALS };

struct daemon {
    struct conf_from from;
    struct conf conf;
    char instance[256];
    struct sm sm;
    int result; /* of daemon_run */
    mono_t started_at;
    time_t started_on;   /* the same by the calendar */
    mono_t stop_told_at; /* the first SIGTERM or SIGINT */

    struct logfile log;
    struct event_base *base;
    struct event *signals[N_SIGNALS];
    struct event *tick, *idle, *deadline;

    struct tls_caller tls; /* of both links; read when one of their addresses has TLS */
    struct link *consume, *publish;
    struct topology *topology;
    struct topology_of objects;
    struct journal *journal; /* NULL: off */
    struct flow *flow;
    struct backend_rabbitmq *rabbitmq; /* one of these two: `backend` in the configuration */
    struct backend_harbinger *harbinger;
    struct backlog *backlog;           /* NULL: another backend, or work.exchange is set */
    struct workers *workers;           /* NULL: another backend, or rpc.listen is "" */
    struct amqp_workers *amqp_workers; /* NULL: proxy.listen is "" */
    bool held_off;                     /* an operator asked that nothing new be taken in */
    struct intake *intake;             /* NULL until running */
    mono_t worked_at;                  /* the last time that workers had or wanted something */
    mono_t renew_after;                /* of the intake's deliveries; 0: never */
    bool get_in_vain;               /* a basic.get has found nothing since the intake was sized */
    char intake_advice[720];        /* why the intake takes less than it could; "" if it does not */
    uint32_t stalled_depth;         /* of the work queue when it was found full; 0: it is not */
    struct backlog *intake_backlog; /* counts the intake's consumers; NULL: backend rabbitmq */
    int own_consumers;              /* ours among them when RabbitMQ was asked; -1: not known */
    mono_t shared_until;            /* the intake counts as having other consumers until then */
    struct reports *reports;        /* NULL until running */
    struct snapshots *snapshots;

    struct advice advice;       /* of the latest whole minute */
    char lost[N_LINKS][512];    /* why a link is down, for people; "" while it is up */
    char topology_problem[512]; /* what the latest look found, "" when nothing */
    bool topology_warned;       /* it found what may lose messages or their order */
    mono_t asked_at;            /* the latest look at the topology */
    char reload_error[640];     /* the first of the latest refused reload, "" after a good one */
    struct buf restart_keys;    /* options that wait for the next start, space between them */
    uint64_t reloads, failed_reloads;
};

/* daemon_links.c: makes both links, stopped. 0, or a negative code with `err` set. */
int daemon_make_links(struct daemon *d, struct err *err) MUST_CHECK;

/* Reads the files of TLS again; broken ones change nothing. */
void daemon_renew_tls(struct daemon *d);

/* daemon_backend.c: makes the backend, and what its workers connect to. 0, or a negative code with
 * `err` set. */
int daemon_make_backend(struct daemon *d, struct err *err) MUST_CHECK;

/* daemon_intake.c: begins to consume. 0 or a negative code. */
int daemon_start_intake(struct daemon *d) MUST_CHECK;
/* Takes as much as the backend and its workers can use without risk to the jobs. */
void daemon_size_intake(struct daemon *d);
/* Call once a second while running. */
void daemon_look_at_intake(struct daemon *d);
/* The type of the intake queue, and the rest of `objects.facts[0]`, may have become known. */
void daemon_intake_is(struct daemon *d, enum topology_queue_type type);

/* daemon.c: the topology is there; 0 or a negative code. */
int daemon_start_running(struct daemon *d) MUST_CHECK;
/* Ends the loop with this result. */
void daemon_fail(struct daemon *d, int code);
/* One of the links has said goodbye. */
void daemon_link_stopped(struct daemon *d);

/* reload.c: SIGHUP. */
void daemon_reload(struct daemon *d);
/* Section `log`. */
void daemon_set_log(struct daemon *d);

/* Looks at the topology again, under `declare` making what is missing. */
void daemon_ask_topology(struct daemon *d);

/* Why messages do not flow right now, "" when they do. Valid until the next event. */
const char *daemon_obstacle(const struct daemon *d);

/* Words for advice.no_reports: what to do about it. */
const char *daemon_how_to_report(const struct daemon *d);

#endif
