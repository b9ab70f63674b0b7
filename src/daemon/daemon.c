#include "daemon/daemon.h"

#include "config/to_pipeline.h"
#include "config/validate.h"
#include "daemon/daemon_internal.h"
#include "io/os/clock.h"
#include "io/os/systemd.h"

#include <harbinger/version.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TICK       (1 * MONO_S)
#define HEAL_EVERY (5 * MONO_S)
#define LOOK_EVERY (60 * MONO_S) /* at what is wrong and stops nothing: it may have been mended */

/* Some senders signal a process and its group in one go: that is one order to stop, not two. */
#define SAME_SIGNAL (100 * MONO_MS)

static const struct sm_state states[] = {
    [DAEMON_STARTING] = {"starting", SM_TO(DAEMON_RUNNING) | SM_TO(DAEMON_CLOSING)},
    [DAEMON_RUNNING] = {"running", SM_TO(DAEMON_DRAINING)},
    [DAEMON_DRAINING] = {"draining", SM_TO(DAEMON_CLOSING) | SM_TO(DAEMON_STOPPED)},
    [DAEMON_CLOSING] = {"closing", SM_TO(DAEMON_STOPPED)},
    [DAEMON_STOPPED] = {"stopped", 0},
};

static const struct log_sink *log_of(struct daemon *d)
{
    return &d->log.sink;
}

/* ---- stopping ---- */

static void start_closing(struct daemon *d)
{
    sm_move(&d->sm, DAEMON_CLOSING);
    if (d->workers != NULL)
        workers_shut(d->workers);
    if (d->amqp_workers != NULL)
        amqp_workers_shut(d->amqp_workers);
    snapshots_save(d->snapshots);
    link_stop(d->publish);
    link_stop(d->consume);
}

void daemon_link_stopped(struct daemon *d)
{
    if (d->sm.state == DAEMON_CLOSING && link_is_stopped(d->consume) &&
        link_is_stopped(d->publish)) {
        sm_move(&d->sm, DAEMON_STOPPED);
        event_base_loopbreak(d->base);
    }
}

static void start_draining(struct daemon *d, const char *why)
{
    sd_notify_state("STOPPING=1");
    log_event(log_of(d), LOG_INFO, "stopping", "reason=%s held=%zu", why,
              d->intake != NULL ? intake_stats(d->intake)->held : 0);
    struct timeval limit = mono_timeval(d->conf.shutdown.timeout);
    event_add(d->deadline, &limit);
    if (d->sm.state == DAEMON_STARTING) {
        start_closing(d);
        return;
    }
    sm_move(&d->sm, DAEMON_DRAINING);
    if (d->workers != NULL)
        workers_draining(d->workers);
    if (d->amqp_workers != NULL)
        amqp_workers_shut(d->amqp_workers);
    if (d->harbinger != NULL)
        backend_harbinger_drain(d->harbinger);
    else
        backend_rabbitmq_drain(d->rabbitmq);
    intake_drain(d->intake);
}

/* All that was held is settled, and the acks are written. */
static void on_idle_turn(evutil_socket_t fd, short what, void *ctx)
{
    struct daemon *d = ctx;
    if (d->sm.state == DAEMON_DRAINING)
        start_closing(d);
}

static void on_deadline(evutil_socket_t fd, short what, void *ctx)
{
    struct daemon *d = ctx;
    log_event(log_of(d), LOG_WARN, "stopping.late", "held=%zu reason=" LOG_Q,
              d->intake != NULL ? intake_stats(d->intake)->held : 0,
              "shutdown.timeout passed; RabbitMQ delivers these again");
    if (d->sm.state == DAEMON_DRAINING)
        snapshots_save(d->snapshots);
    sm_move(&d->sm, DAEMON_STOPPED);
    event_base_loopbreak(d->base);
}

static void on_stop_signal(evutil_socket_t signal, short what, void *ctx)
{
    struct daemon *d = ctx;
    if (d->sm.state == DAEMON_STARTING || d->sm.state == DAEMON_RUNNING) {
        d->stop_told_at = clock_now();
        start_draining(d, signal == SIGTERM ? "SIGTERM" : "SIGINT");
        return;
    }
    if (clock_now() - d->stop_told_at < SAME_SIGNAL)
        return;
    log_event(log_of(d), LOG_WARN, "stopped.at_once", "reason=" LOG_Q, "second signal");
    _exit(EXIT_FAILURE);
}

static void on_hangup_signal(evutil_socket_t signal, short what, void *ctx)
{
    daemon_reload(ctx);
}

void daemon_fail(struct daemon *d, int code)
{
    d->result = code;
    event_base_loopbreak(d->base);
}

/* ---- starting ---- */

int daemon_start_running(struct daemon *d)
{
    int r = daemon_start_intake(d);
    if (r == 0)
        r = reports_new(d->consume, d->conf.reports.queue, d->flow, &d->reports);
    if (r < 0)
        return r;
    sm_move(&d->sm, DAEMON_RUNNING);
    daemon_size_intake(d);
    if (d->held_off)
        intake_drain(d->intake);
    log_event(log_of(d), LOG_INFO, "ready", "instance=" LOG_Q " intake=" LOG_Q " work=" LOG_Q,
              d->instance, d->conf.intake.queue, d->harbinger != NULL ? "" : d->conf.work.queue);
    sd_notify_state("READY=1");
    return 0;
}

/* ---- once a second ---- */

/* Messages that could not be parked. */
static size_t n_stuck(const struct daemon *d)
{
    if (d->harbinger != NULL) {
        struct backend_harbinger_stats s;
        backend_harbinger_stats(d->harbinger, &s);
        return s.parking.n_stuck;
    }
    struct backend_rabbitmq_stats s;
    backend_rabbitmq_stats(d->rabbitmq, &s);
    return s.n_stuck;
}

/* Something is missing at RabbitMQ: under `declare` it is made again, but not in a race with
 * whoever deletes it. */
static bool backend_in_trouble(const struct daemon *d)
{
    return n_stuck(d) > 0 ||
           (d->rabbitmq != NULL && backend_rabbitmq_reason(d->rabbitmq)[0] != '\0');
}

static void heal(struct daemon *d)
{
    bool in_trouble =
        !intake_is_up(d->intake) || !reports_is_up(d->reports) || backend_in_trouble(d);
    bool wrong = in_trouble || d->topology_problem[0] != '\0';
    if (wrong && link_is_up(d->consume) && d->topology == NULL &&
        clock_now() - d->asked_at >= (in_trouble ? HEAL_EVERY : LOOK_EVERY))
        daemon_ask_topology(d);
}

static void on_tick(evutil_socket_t fd, short what, void *ctx)
{
    struct daemon *d = ctx;
    if (d->sm.state == DAEMON_RUNNING) {
        daemon_look_at_intake(d);
        heal(d);
    }
    if (sd_watchdog_for() > 0)
        sd_notify_state("WATCHDOG=1");
    if (d->backlog != NULL)
        backlog_look(d->backlog, clock_now());
    advice_look(d, clock_now());
}

/* ---- life ---- */

/* Nothing else is held, and nothing more comes. */
static bool is_full_of_stuck(const struct daemon *d)
{
    size_t stuck = n_stuck(d);
    return stuck > 0 && stuck == intake_stats(d->intake)->held && intake_is_full(d->intake);
}

const char *daemon_obstacle(const struct daemon *d)
{
    bool publishes = d->rabbitmq != NULL; /* the other backend only parks over that link */
    if (d->lost[LINK_CONSUME][0] != '\0')
        return d->lost[LINK_CONSUME];
    if (publishes && d->lost[LINK_PUBLISH][0] != '\0')
        return d->lost[LINK_PUBLISH];
    if (d->sm.state != DAEMON_RUNNING)
        return sm_name(&d->sm);
    if (publishes && !link_is_up(d->publish))
        return "the publishing connection is not up yet";
    if (publishes && link_is_blocked(d->publish))
        return "RabbitMQ has blocked publishing (memory or disk alarm)";
    if (!intake_is_up(d->intake))
        return publishes && d->intake_advice[0] != '\0' ? d->intake_advice
                                                        : "the intake queue is not consumed";
    if (is_full_of_stuck(d))
        return "messages that cannot be parked fill the intake's window";
    return publishes ? backend_rabbitmq_reason(d->rabbitmq) : "";
}

static int make_events(struct daemon *d)
{
    static const int numbers[N_SIGNALS] = {
        [ON_TERM] = SIGTERM, [ON_INT] = SIGINT, [ON_HUP] = SIGHUP};
    for (int i = 0; i < N_SIGNALS; i++) {
        d->signals[i] =
            evsignal_new(d->base, numbers[i], i == ON_HUP ? on_hangup_signal : on_stop_signal, d);
        if (d->signals[i] == NULL || event_add(d->signals[i], NULL) < 0)
            return ERR_NOMEM;
    }
    mono_t watchdog = sd_watchdog_for();
    struct timeval second = mono_timeval(watchdog > 0 && watchdog < TICK ? watchdog : TICK);
    d->tick = event_new(d->base, -1, EV_PERSIST, on_tick, d);
    d->idle = event_new(d->base, -1, 0, on_idle_turn, d);
    d->deadline = evtimer_new(d->base, on_deadline, d);
    if (d->tick == NULL || d->idle == NULL || d->deadline == NULL ||
        event_add(d->tick, &second) < 0)
        return ERR_NOMEM;
    signal(SIGPIPE, SIG_IGN);
    return 0;
}

static void name_instance(struct daemon *d)
{
    if (d->conf.instance[0] != '\0')
        snprintf(d->instance, sizeof d->instance, "%s", d->conf.instance);
    else if (gethostname(d->instance, sizeof d->instance - 1) != 0 || d->instance[0] == '\0')
        snprintf(d->instance, sizeof d->instance, "harbinger");
}

static int make_parts(struct daemon *d, struct err *err)
{
    struct flow_options flow;
    rules_flow_options(&d->conf, &flow);
    if (d->conf.journal.path[0] != '\0' &&
        journal_new(d->base, d->conf.journal.path, log_of(d), &d->journal, err) < 0)
        return err->code;
    flow.witness = journal_witness(d->journal);
    d->flow = flow_new(&flow, err);
    if (d->flow == NULL)
        return err->code;
    int r = daemon_make_links(d, err);
    if (r < 0)
        return r;
    r = daemon_make_backend(d, err);
    if (r < 0)
        return r;
    r = snapshots_new(d->base, log_of(d), &d->conf, d->flow, &d->snapshots);
    return r < 0 ? err_set(err, r, "snapshots: %s", err_name(r)) : 0;
}

struct daemon *daemon_new(const struct conf_from *from, struct conf *conf, struct err *err)
{
    struct daemon *d = calloc(1, sizeof *d);
    if (d == NULL) {
        conf_fini(conf);
        err_set(err, ERR_NOMEM, "%s", err_name(ERR_NOMEM));
        return NULL;
    }
    d->from = *from;
    d->from.check =
        checks_addresses; /* a reload keeps the files that it cannot read as they were */
    d->conf = *conf;
    *conf = (struct conf){0};
    d->started_at = clock_now();
    d->started_on = time(NULL);
    logfile_init(&d->log, STDERR_FILENO);
    daemon_set_log(d);
    sm_init(&d->sm, states, DAEMON_STARTING);
    name_instance(d);
    topology_of(&d->conf, &d->objects);
    d->base = event_base_new();
    int r = d->base != NULL ? make_events(d) : ERR_NOMEM;
    if (r < 0)
        err_set(err, r, "event loop: %s", err_name(r));
    else
        r = make_parts(d, err);
    if (r == 0)
        return d;
    daemon_free(d);
    return NULL;
}

/* There is nothing to reload any more, and a signal would end the wait for the last snapshot. */
static void block_hangup(void)
{
    sigset_t hangup;
    sigemptyset(&hangup);
    sigaddset(&hangup, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &hangup, NULL);
}

int daemon_run(struct daemon *d)
{
    log_event(log_of(d), LOG_INFO, "starting", "instance=" LOG_Q " version=%s config=" LOG_Q,
              d->instance, HARBINGER_VERSION,
              d->from.path != NULL ? d->from.path : "built-in defaults");
    const char *variable;
    for (size_t at = 0; (variable = conf_stray_variable(d->from.environment, &at)) != NULL;)
        log_event(log_of(d), LOG_WARN, "variable.unknown", "name=%.*s effect=" LOG_Q,
                  (int)strcspn(variable, "="), variable, "no option has it; it changes nothing");
    link_start(d->consume);
    link_start(d->publish);
    if (event_base_dispatch(d->base) < 0)
        d->result = ERR_SYSTEM;
    block_hangup();
    log_event(log_of(d), d->result == 0 ? LOG_INFO : LOG_ERROR, "stopped", "result=" LOG_Q,
              err_name(d->result));
    return d->result;
}

void daemon_free(struct daemon *d)
{
    if (d == NULL)
        return;
    topology_free(d->topology);
    workers_free(d->workers);
    amqp_workers_free(d->amqp_workers);
    backend_rabbitmq_free(d->rabbitmq);
    backend_harbinger_free(d->harbinger);
    reports_free(d->reports);
    intake_free(d->intake);
    backlog_free(d->backlog);
    backlog_free(d->intake_backlog);
    link_free(d->publish);
    link_free(d->consume);
    tls_caller_fini(&d->tls);
    snapshots_free(d->snapshots);
    flow_free(d->flow);
    journal_free(d->journal);
    struct event *const events[] = {
        d->tick, d->idle, d->deadline, d->signals[ON_TERM], d->signals[ON_INT], d->signals[ON_HUP]};
    for (size_t i = 0; i < ARRAY_SIZE(events); i++)
        if (events[i] != NULL)
            event_free(events[i]);
    if (d->base != NULL)
        event_base_free(d->base);
    buf_fini(&d->restart_keys);
    conf_fini(&d->conf);
    free(d);
}
