/* The daemon's two connections and what must exist behind them. */
#include "config/to_tls.h"
#include "daemon/daemon_internal.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/os/secret.h"

#include <stdio.h>
#include <string.h>

/* One event per line of a report. */
static void log_lines(struct daemon *d, enum log_level level, const char *event, const char *lines)
{
    while (*lines != '\0') {
        size_t n = strcspn(lines, "\n");
        log_event(&d->log.sink, level, event, "text=" LOG_QN, (int)n, lines);
        lines += n + (lines[n] == '\n');
    }
}

/* No answer: a link that is still up would never come up again by itself, and the start would wait
 * for ever. */
static void ask_again(struct daemon *d)
{
    static const struct loss why = {.kind = LOSS_TIMEOUT, .text = "no answer about the topology"};
    if (d->sm.state == DAEMON_STARTING && link_is_up(d->consume))
        link_abort(d->consume, &why);
}

/* Found while running it stops nothing, but it does not go away by itself: it stays in sight. */
static void keep_problem(struct daemon *d, const char *problems)
{
    snprintf(d->topology_problem, sizeof d->topology_problem, "%.*s", (int)strcspn(problems, "\n"),
             problems);
}

/* Why jobs cannot go through the fanout exchange, up to the first newline; "" when they can. */
static const char *route_obstacle(const struct daemon *d, const struct topology_report *report)
{
    const char *obstacle = route_obstacle_in(&d->conf);
    if (obstacle[0] != '\0')
        return obstacle;
    /* `check` cannot see a binding. If the queue exists and jobs come back, there is none. */
    if (d->conf.amqp.topology == CONF_TOPOLOGY_CHECK && report->result == TOPOLOGY_OK &&
        backend_rabbitmq_fanout_returns(d->rabbitmq))
        return "the exchange is not bound to work.queue";
    return report->unmet;
}

static void choose_route(struct daemon *d, const struct topology_report *report)
{
    if (!route_is_wanted(&d->conf))
        return;
    const char *obstacle = route_obstacle(d, report);
    backend_rabbitmq_use_fanout(d->rabbitmq, obstacle[0] == '\0' ? d->objects.route_exchange : "");
    if (obstacle[0] == '\0')
        return;
    log_event(&d->log.sink, LOG_WARN, "work.routing_key",
              "queue=" LOG_Q " reason=" LOG_QN " effect=" LOG_Q " fix=" LOG_Q, d->conf.work.queue,
              (int)strcspn(obstacle, "\n"), obstacle, ROUTE_EFFECT, ROUTE_FIX);
}

static void on_topology(void *ctx, const struct topology_report *report)
{
    struct daemon *d = ctx;
    topology_free(d->topology);
    d->topology = NULL;
    if (report->result == TOPOLOGY_LOST) {
        ask_again(d);
        return;
    }
    log_lines(d, LOG_WARN, "topology.warning", report->warnings);
    d->topology_warned = report->warnings[0] != '\0';
    log_lines(d, LOG_INFO, "topology.note", report->notes);
    bool first = d->sm.state == DAEMON_STARTING;
    bool refused = first && report->result == TOPOLOGY_PROBLEMS; /* what is away is waited for */
    log_lines(d, refused ? LOG_ERROR : LOG_WARN, "topology.problem", report->problems);
    keep_problem(d, report->problems);
    if (!refused)
        choose_route(d, report);
    if (!first) {
        daemon_intake_is(d, d->objects.facts[0].type);
        return;
    }
    if (refused) {
        log_event(&d->log.sink, LOG_ERROR, "topology.refused", "fix=" LOG_Q,
                  "what is refused needs the rights in harbingerd(8); what differs or is missing, "
                  "'harbinger check' with the same options says how to mend");
        daemon_fail(d, ERR_CONFIG);
        return;
    }
    int r = daemon_start_running(d);
    if (r < 0)
        daemon_fail(d, r);
    else
        daemon_intake_is(d, d->objects.facts[0].type);
}

static enum topology_mode topology_mode(const struct conf *c)
{
    switch (c->amqp.topology) {
    case CONF_TOPOLOGY_CHECK: return TOPOLOGY_CHECK;
    case CONF_TOPOLOGY_OFF: return TOPOLOGY_OFF;
    case CONF_TOPOLOGY_DECLARE: break;
    }
    return TOPOLOGY_DECLARE;
}

/* Each time the link is up, and when something fails: what was there may be gone. */
void daemon_ask_topology(struct daemon *d)
{
    d->asked_at = clock_now();
    struct topology_job job = {
        .mode = topology_mode(&d->conf),
        .objects = d->objects.objects,
        .n_objects = d->objects.n,
        .facts = d->objects.facts,
        .done = on_topology,
        .ctx = d,
    };
    topology_free(d->topology);
    d->topology = NULL;
    if (topology_run(d->consume, &job, &d->topology) < 0)
        ask_again(d);
}

static void on_consume_up(void *ctx)
{
    struct daemon *d = ctx;
    d->lost[LINK_CONSUME][0] = '\0';
    daemon_ask_topology(d);
}

static void on_publish_up(void *ctx)
{
    struct daemon *d = ctx;
    d->lost[LINK_PUBLISH][0] = '\0';
}

static void tell_lost(struct daemon *d, int which, const struct link *l, const struct loss *why)
{
    char words[320];
    loss_format(why, words, sizeof words);
    snprintf(d->lost[which], sizeof d->lost[which], "no %s connection to %.150s: %s", link_name(l),
             link_peer(l), words);
}

static void on_consume_down(void *ctx, const struct loss *why)
{
    struct daemon *d = ctx;
    tell_lost(d, LINK_CONSUME, d->consume, why);
}

static void on_publish_down(void *ctx, const struct loss *why)
{
    struct daemon *d = ctx;
    tell_lost(d, LINK_PUBLISH, d->publish, why);
}

/* The secret file is read at every login, so that a rotated password needs no restart. */
static int read_password(void *ctx, struct buf *out)
{
    struct daemon *d = ctx;
    struct err err = {0};
    int r = secret_read(d->conf.amqp.password_file, out, &err);
    if (r < 0)
        log_event(&d->log.sink, LOG_ERROR, "password_file", "reason=" LOG_Q, err.msg);
    return r;
}

static void on_stopped(void *ctx)
{
    daemon_link_stopped(ctx);
}

void daemon_renew_tls(struct daemon *d)
{
    struct err err = {0};
    if (d->tls.ctx != NULL && tls_caller_read(&d->tls, &err) < 0)
        log_event(&d->log.sink, LOG_ERROR, "tls.reload", "reason=" LOG_Q " effect=" LOG_Q, err.msg,
                  "the old files stay");
}

int daemon_make_links(struct daemon *d, struct err *err)
{
    const struct conf *c = &d->conf;
    int r = trust_read(c, &d->tls, err);
    if (r < 0)
        return r;
    if (d->tls.ctx != NULL && d->tls.trust.anyone)
        log_event(&d->log.sink, LOG_WARN, "tls.unverified", "option=amqp.verify effect=" LOG_Q,
                  "whoever answers is taken for RabbitMQ");
    struct link_options o = {
        .name = "consume",
        .instance = d->instance,
        .uris = (const char *const *)c->amqp.uri.v,
        .n_uris = c->amqp.uri.n,
        .connect_timeout_for = c->amqp.connect_timeout,
        .backoff_min_for = c->amqp.reconnect_min,
        .backoff_max_for = c->amqp.reconnect_max,
        .heartbeat_s = (int)((c->amqp.heartbeat + MONO_S - 1) / MONO_S),
        .frame_max = (uint32_t)c->amqp.frame_max,
        .seed = random_seed(),
        .tls = &d->tls,
        .password = c->amqp.password_file[0] != '\0' ? read_password : NULL,
        .on_up = on_consume_up,
        .on_down = on_consume_down,
        .on_stopped = on_stopped,
        .ctx = d,
    };
    r = link_new(d->base, &d->log.sink, &o, &d->consume, err);
    if (r < 0)
        return r;
    o.name = "publish";
    o.beside = d->consume;
    o.seed = random_seed();
    o.on_up = on_publish_up;
    o.on_down = on_publish_down;
    return link_new(d->base, &d->log.sink, &o, &d->publish, err);
}
