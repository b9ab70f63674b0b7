/* mover URI N_JOBS: runs the mover once as a daemon without the management API does, and prints the
 * outcome. It spares test_mover.py the time for which a daemon waits first. */
#include "config/conf.h"
#include "io/amqp/link.h"
#include "io/amqp/queue_facts.h"
#include "io/os/timer.h"
#include "restore/restore.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static struct link *open_link(struct event_base *base, const char *uri)
{
    struct link_options o = {.name = "mover", .uris = &uri, .n_uris = 1};
    struct link *link;
    if (link_new(base, NULL, &o, &link, NULL) < 0)
        abort();
    link_start(link);
    while (!link_is_up(link))
        event_base_loop(base, EVLOOP_ONCE);
    return link;
}

static void on_end(void *ctx)
{
    event_base_loopbreak(ctx);
}

static void on_signal(evutil_socket_t signal, short what, void *ctx)
{
    restore_finish(ctx);
}

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    (void)signal(SIGPIPE, SIG_IGN);
    struct event_base *base = event_base_new();
    struct conf conf = {
        .backend = CONF_BACKEND_SIDECAR,
        .amqp = {.topology = CONF_TOPOLOGY_DECLARE, .confirm_timeout = 30 * MONO_S},
        .intake = {.queue = (char[]){"jobs"}, .window_bytes = 1 << 20},
        .work = {.queue = (char[]){"harbinger.work.jobs"}},
    };
    struct restore_options o = {.conf = &conf,
                                .consume = open_link(base, argv[1]),
                                .publish = open_link(base, argv[1]),
                                .intake = &(struct queue_facts){0},
                                .n_jobs = strtoull(argv[2], NULL, 10),
                                .on_end = on_end,
                                .ctx = base};
    struct restore *mover;
    if (restore_start(&o, &mover) < 0)
        abort();
    struct event *term = evsignal_new(base, SIGTERM, on_signal, mover);
    event_add(term, NULL);
    event_base_dispatch(base);

    struct restore_outcome outcome = restore_outcome(mover);
    printf("%" PRIu64 " %d %s", outcome.n_moved, outcome.met_consumer, outcome.why.msg);
    timer_free(term);
    restore_free(mover);
    link_free(o.consume);
    link_free(o.publish);
    event_base_free(base);
    return 0;
}
