#include "daemon/admin/overview.h"

#include "daemon/admin/stats.h"
#include "daemon/admin/stats_parts.h"
#include "io/http/json.h"
#include "io/os/clock.h"

#include <stdio.h>
#include <string.h>

enum { MAX_WARNINGS = 50, MAX_CLIENTS = 10000, MAX_WORKERS = 200 };

/* ---- warnings ---- */

struct warnings {
    json_t *list;
    const struct stats *of; /* the queue that they are about, or NULL for the daemon */
    size_t n_omitted;
};

static bool has_text(const json_t *object, const char *member, const char *text)
{
    const char *value = json_string_value(json_object_get(object, member));
    return value != NULL && strcmp(value, text) == 0;
}

/* A warning that several queues share is listed once, with the first of them and their number. */
static void warn(struct warnings *w, const char *what, const char *fix)
{
    for (size_t i = 0; i < json_array_size(w->list); i++) {
        const json_t *one = json_array_get(w->list, i);
        if (has_text(one, "what", what) && has_text(one, "fix", fix)) {
            json_t *n = json_object_get(one, "queues");
            (void)json_integer_set(n, json_integer_value(n) + 1);
            return;
        }
    }
    if (json_array_size(w->list) == MAX_WARNINGS) {
        w->n_omitted++;
        return;
    }
    (void)json_array_append_new(
        w->list,
        json_pack("{s:o, s:o, s:o?, s:o?, s:i}", "what", text_json(what), "fix", text_json(fix),
                  "vhost", w->of != NULL ? text_json(w->of->vhost) : NULL, "queue",
                  w->of != NULL ? text_json(w->of->conf.intake.queue) : NULL, "queues", 1));
}

/* Advice has the form "PROBLEM: FIX". */
static void warn_advice(struct warnings *w, const char *advice)
{
    char what[1024];
    const char *colon = strstr(advice, ": ");
    snprintf(what, sizeof what, "%.*s",
             (int)(colon != NULL ? (size_t)(colon - advice) : sizeof what - 1), advice);
    warn(w, what, colon != NULL ? colon + 2 : "");
}

/* A queue that is not ready has a warning for that. */
static bool warns_of_order(const struct stats *s)
{
    return s->hold.unordered && s->queue_ready;
}

/* The reason has the form "PROBLEM; FIX". */
static void warn_unordered(struct warnings *w, const char *reason)
{
    char what[1024];
    const char *rest = strstr(reason, "; ");
    snprintf(what, sizeof what, "jobs are not reordered: %.*s",
             (int)(rest != NULL ? (size_t)(rest - reason) : strlen(reason)), reason);
    warn(w, what, rest != NULL ? rest + 2 : "");
}

static void warn_finding(struct warnings *w, json_t *finding)
{
    char text[1024];
    const char *where, *what, *fix;
    if (json_unpack(finding, "{s:s, s:s, s:s}", "where", &where, "what", &what, "fix", &fix) < 0)
        return;
    snprintf(text, sizeof text, "%s: %s", where, what);
    warn(w, text, fix);
}

static void warn_queue(struct warnings *w, const struct member *m, const struct stats *s)
{
    static const char ask_check[] = "run `harbinger check` for the details";
    w->of = s;
    if (!s->queue_ready && strcmp(s->queue_not_ready, m->queue->survey.problem) != 0)
        warn(
            w, s->queue_not_ready,
            m->queue->was_missing
                ? "start the application that declares it, or correct its name in the configuration"
                : "see the daemon's log, and run `harbinger check`");
    if (warns_of_order(s))
        warn_unordered(w, s->hold.reason);
    for (size_t i = 0; i < s->n_advice; i++) {
        if (s->advice[i] == m->queue->survey.problem) /* its colons do not introduce a fix */
            warn(w, s->advice[i], ask_check);
        else
            warn_advice(w, s->advice[i]);
    }
    for (size_t i = 0; i < s->check.n_findings; i++)
        warn_finding(w, json_array_get(s->check.verdict->findings, i));
    if (s->backend.parking.n_stuck > 0)
        warn(w, "some jobs cannot be parked and stay unacknowledged",
             "make sure that parked.queue exists and has room; the log event parking.failed gives "
             "the reason");
    w->of = NULL;
}

static void warn_daemon(struct warnings *w, const struct stats *s)
{
    char text[1024];
    if (s->reload.error[0] != '\0') {
        snprintf(text, sizeof text, "the last reload was refused: %s", s->reload.error);
        warn(w, text, "correct the configuration, and send SIGHUP again");
    }
    if (s->reload.waits_for_restart[0] != '\0') {
        snprintf(text, sizeof text, "changed options are not in effect yet: %s",
                 s->reload.waits_for_restart);
        warn(w, text, "restart harbingerd");
    }
}

/* ---- the chosen queue ---- */

struct workers {
    const struct stats *of;
    json_t *list;
};

static bool consumes(const struct proxy_consumer_row *c, const struct stats *s)
{
    return !s->conf.is_listed ||
           (strcmp(c->vhost, s->vhost) == 0 && (strcmp(c->queue, s->conf.intake.queue) == 0 ||
                                                strcmp(c->queue, s->conf.work.queue) == 0));
}

static void add_worker(void *ctx, const struct proxy_client_row *client)
{
    struct workers *w = ctx;
    for (unsigned i = 0; i < client->n_consumer_rows && json_array_size(w->list) < MAX_WORKERS;
         i++) {
        const struct proxy_consumer_row *c = &client->consumer_rows[i];
        if (consumes(c, w->of))
            (void)json_array_append_new(
                w->list,
                json_pack("{s:o, s:o, s:o, s:I, s:I, s:I, s:I, s:s}", "peer",
                          text_json(client->peer), "user", text_json(client->user), "product",
                          text_json(client->product), "prefetch", (json_int_t)c->prefetch,
                          "concurrency", (json_int_t)c->concurrency, "in_flight",
                          (json_int_t)c->in_flight, "delivered", (json_int_t)client->delivered,
                          "acks", c->acks));
    }
}

static json_t *parked_json(const struct member *m, const struct stats *s)
{
    const struct parking_stats *p = &s->backend.parking;
    json_t *reasons = json_array();
    for (size_t i = 0; i < p->n_reasons; i++)
        (void)json_array_append_new(reasons,
                                    json_pack("{s:o, s:I}", "reason", text_json(p->reasons[i].text),
                                              "jobs", (json_int_t)p->reasons[i].jobs));
    uint32_t depth;
    bool known = queue_count_parked(m->queue, clock_now(), &depth);
    return json_pack("{s:o, s:o?, s:I, s:o}", "queue", text_json(s->conf.parked.queue), "depth",
                     known ? json_integer(depth) : NULL, "jobs", (json_int_t)p->parked, "reasons",
                     reasons);
}

static json_t *detail_json(const struct member *m, const struct stats *s)
{
    struct workers workers = {s, json_array()};
    bool is_embedded = s->backend.broker.present;
    if (is_embedded)
        listeners_proxy_clients(s->proxy_clients, MAX_CLIENTS, add_worker, &workers);
    return json_pack(
        "{s:s, s:o?, s:I, s:o, s:o, s:o, s:o}", "policy", s->policy.name, "in_flight",
        is_embedded ? json_integer((json_int_t)s->backend.broker.totals.in_flight) : NULL,
        "grpc_connections", (json_int_t)s->listeners.grpc.connections, "workers", workers.list,
        "parked", parked_json(m, s), "tenants", stats_tenants(s), "limits", stats_limits(s));
}

/* ---- all queues ---- */

static json_t *row_json(const struct stats *s)
{
    const struct backend_stats *b = &s->backend;
    uint64_t workers =
        b->broker.present ? s->served.consumers + s->hold.passed_workers : b->work.depth.consumers;
    uint64_t received = s->intake.totals.received + s->hold.passed_deliveries;
    size_t n_warnings = (s->n_advice > 0 || s->queue_ready ? s->n_advice : 1) +
                        s->check.n_findings + warns_of_order(s);
    return json_pack("{s:o, s:o, s:s, s:s, s:b, s:b, s:I, s:I, s:I, s:I, s:I, s:o}", "vhost",
                     text_json(s->vhost), "queue", text_json(s->conf.intake.queue), "backend",
                     s->backend_name, "mode", s->mode, "ready", (int)s->queue_ready,
                     "passed_through", (int)s->intake.passes, "received", (json_int_t)received,
                     "backlog", (json_int_t)s->backlog, "workers", (json_int_t)workers, "parked",
                     (json_int_t)b->parking.parked, "warnings", (json_int_t)n_warnings, "hold",
                     stats_hold(s));
}

static json_t *rows_json(const struct daemon *d, const struct member *chosen, struct warnings *w)
{
    json_t *rows = json_array();
    FOR_EACH_MEMBER (m, &d->roster) {
        struct stats s;
        stats_collect_queue(m, &s);
        (void)json_array_append_new(rows, row_json(&s));
        if (m != chosen)
            warn_queue(w, m, &s);
    }
    return rows;
}

json_t *overview_json(const struct daemon *d, const struct member *chosen)
{
    struct stats s;
    struct warnings w = {.list = json_array()};
    stats_collect(d, chosen, &s);
    warn_daemon(&w, &s);
    if (chosen != NULL) /* first, so that the limit does not drop its warnings */
        warn_queue(&w, chosen, &s);
    json_t *detail = chosen != NULL ? detail_json(chosen, &s) : json_null();
    json_t *rows = rows_json(d, chosen, &w);
    return json_pack("{s:s, s:o, s:f, s:b, s:o, s:o, s:I, s:o}", "version", s.version, "instance",
                     text_json(s.instance), "uptime_s", s.uptime_s, "ready", (int)s.ready, "queues",
                     rows, "warnings", w.list, "omitted_warnings", (json_int_t)w.n_omitted,
                     "detail", detail);
}
