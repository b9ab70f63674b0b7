/* The next steps that `harbinger init` prints. */
#include "cli/ops/init.h"

#include "cli/ops/init_writer.h"
#include "config/kept.h"
#include "config/queues.h"
#include "core/forward/worker_queues.h"

#include <stdio.h>
#include <string.h>

/* Writes `text`, which ends with a command, and the option that makes the command read the new file. Every command finds the
 * service's file by itself. */
static void put_command(struct init_writer *w, const struct init_plan *plan, const char *prefix,
                        const char *text)
{
    init_put(w, "%s  %s", prefix, text);
    if (plan->place != INIT_FOR_SERVICE) {
        init_put(w, " -c ");
        init_put_shell_word(w, plan->path);
    }
    init_put(w, "\n");
}

static void put_start(struct init_writer *w, const struct init_plan *plan, const char *prefix)
{
    if (plan->place == INIT_FOR_SERVICE) {
        init_put(w, "%s  2. Start the service: sudo systemctl enable --now harbingerd\n", prefix);
        if (plan->request->old != NULL)
            init_put(w, "%s     If it is running already: sudo systemctl restart harbingerd\n",
                     prefix);
        return;
    }
    put_command(w, plan, prefix, "2. Start the daemon: harbingerd");
    if (plan->place == INIT_IN_ETC)
        init_put(w,
                 "%s     The systemd service reads only " CONF_USUAL_PATH
                 ". To use it, give --out that path.\n",
                 prefix);
}

static void put_proxy_steps(struct init_writer *w, const struct init_plan *plan, const char *prefix)
{
    init_put(
        w, "%s  3. Point your workers at %.100s instead of RabbitMQ. Producers stay as they are.\n",
        prefix, plan->request->conf->proxy.listen);
    init_put(w,
             "%s     So that they fall back to RabbitMQ and return (see docs/proxy.md):\n"
             "%s       Celery: add RabbitMQ as a second address, and -I harbinger_celery "
             "(pip install the wheel)\n"
             "%s       others: connect through HAProxy (examples/haproxy)\n",
             prefix, prefix, prefix);
    init_put(w,
             "%s     Start Celery with -E: Harbinger learns the durations from its task events.\n",
             prefix);
}

struct worker_names worker_names_of(struct init_writer *w, const struct init_plan *plan,
                                    const struct found_queue *q)
{
    const struct conf *c = plan->request->conf, *old = plan->request->old;
    struct worker_names names = {0};
    struct kept top = {0}, own = {0};
    struct buf derived = {0};
    init_writer_check(w, kept_at_top(old, &top));
    init_writer_check(w, kept_for_queue(old, q->vhost, q->name, &own));
    const char *base = top.value[KEPT_WORK_QUEUE], *work = own.value[KEPT_WORK_QUEUE];
    const char *reports = own.value[KEPT_REPORTS_EXCHANGE];
    if (reports == NULL)
        reports = top.value[KEPT_REPORTS_EXCHANGE];
    if (init_writer_check(
            w, conf_derived_name(base != NULL ? base : c->work.queue, q->name, &derived))) {
        snprintf(names.work, sizeof names.work, "%s", work != NULL ? work : derived.p);
        snprintf(names.reports, sizeof names.reports, "%s",
                 reports != NULL ? reports : c->reports.exchange);
        names.is_usual = worker_queues_is_default(q->name, names.work);
    }
    buf_fini(&derived);
    kept_fini(&own);
    kept_fini(&top);
    return names;
}

/* Returns the listed queues one by one, in the order of the command line if that names them, and
 * then NULL. *at begins with 0. */
static const struct found_queue *next_queue(const struct init_plan *plan, size_t *at)
{
    const struct found_queues *found = plan->found;
    while (*at < found->n) {
        const struct found_queue *q = &found->v[*at];
        for (size_t i = 0; plan->request->n_names > 0 && i < found->n; i++)
            if (found->v[i].position == *at)
                q = &found->v[i];
        ++*at;
        if (q->left_out == NULL)
            return q;
    }
    return NULL;
}

static void put_celery_calls(struct init_writer *w, const struct init_plan *plan,
                             const char *prefix)
{
    static const char start[] = "       harbinger_celery.use_work_queue(app, queue=";
    const struct found_queue *q;
    size_t n_usual = 0;
    init_put(w, "%s     Instead, a Celery application can import harbinger_celery and call:\n",
             prefix);
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;) {
        struct worker_names names = worker_names_of(w, plan, q);
        if (names.is_usual)
            continue;
        init_put(w, "%s%s", prefix, start);
        init_put_name(w, q->name);
        init_put(w, ", work=");
        init_put_name(w, names.work);
        init_put(w, ")\n");
    }
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;) {
        if (!worker_names_of(w, plan, q).is_usual)
            continue;
        if (n_usual++ == 0)
            init_put(w, "%s%s[", prefix, start);
        else
            init_put(w, ", ");
        init_put_name(w, q->name);
    }
    if (n_usual > 0)
        init_put(w, "])\n");
}

/* One set of variables serves the queues that have the same vhost and reports exchange. */
static bool share_variables(struct init_writer *w, const struct init_plan *plan,
                            const struct found_queue *a, const struct found_queue *b)
{
    return a == b ||
           (strcmp(a->vhost, b->vhost) == 0 &&
            strcmp(worker_names_of(w, plan, a).reports, worker_names_of(w, plan, b).reports) == 0);
}

static bool is_first_of_its_set(struct init_writer *w, const struct init_plan *plan,
                                const struct found_queue *queue)
{
    const struct found_queue *q;
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL && q != queue;)
        if (share_variables(w, plan, q, queue))
            return false;
    return true;
}

static bool has_other_vhost(const struct init_plan *plan, const char *vhost)
{
    const struct found_queue *q;
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;)
        if (strcmp(q->vhost, vhost) != 0)
            return true;
    return false;
}

/* Writes the variables for `first` and the queues that share them. */
static void put_export(struct init_writer *w, const struct init_plan *plan, const char *prefix,
                       const struct found_queue *first)
{
    const struct found_queue *q;
    struct buf list = {0};
    char entry[WORKER_QUEUES_ENTRY_BYTES];
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;)
        if (share_variables(w, plan, first, q) &&
            worker_queues_entry(q->name, worker_names_of(w, plan, q).work, entry))
            init_writer_check(w, buf_printf(&list, "%s%s", list.p != NULL ? "," : "", entry));
    if (w->result == 0 && list.p != NULL) {
        struct worker_names names = worker_names_of(w, plan, first);
        init_put(w, "%s       export " WORKER_QUEUES_VARIABLE "=", prefix);
        init_put_shell_word(w, list.p);
        if (strcmp(names.reports, plan->request->conf->reports.exchange) != 0) {
            init_put(w, " HARBINGER_WORKER_REPORTS=");
            init_put_shell_word(w, names.reports);
        }
        if (has_other_vhost(plan, first->vhost)) {
            init_put(w, " # in vhost ");
            init_put_name(w, first->vhost);
        }
        init_put(w, "\n");
    }
    buf_fini(&list);
}

static void put_variables(struct init_writer *w, const struct init_plan *plan, const char *prefix)
{
    const struct found_queue *q;
    char entry[WORKER_QUEUES_ENTRY_BYTES];
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;) {
        if (is_first_of_its_set(w, plan, q))
            put_export(w, plan, prefix, q);
        if (worker_queues_entry(q->name, worker_names_of(w, plan, q).work, entry))
            continue;
        init_put(w, "%s       " WORKER_QUEUES_VARIABLE " cannot hold ", prefix);
        init_put_name(w, q->name);
        init_put(w,
                 ": its name or its work queue's has a comma,\n"
                 "%s       an equals sign, or a space at one end. Use Celery's line below, "
                 "or the proxy.\n",
                 prefix);
    }
}

static void put_packages(struct init_writer *w, const char *prefix)
{
    static const char *const lines[] = {
        "3. Add a package to your workers. scripts/package builds them (see docs/workers.md).",
        "     Celery, pika, aio-pika: pip install the wheel",
        "     amqplib: npm install the tarball, and run: node --require harbinger-worker/register",
        "     Java: add the jar, and use new harbinger.worker.HarbingerConnectionFactory()",
        "   Restart the workers with this in their environment:",
    };
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        init_put(w, "%s  %s\n", prefix, lines[i]);
}

static void put_sidecar_steps(struct init_writer *w, const struct init_plan *plan,
                              const char *prefix)
{
    put_packages(w, prefix);
    put_variables(w, plan, prefix);
    put_celery_calls(w, plan, prefix);
    init_put(w,
             "%s     The backlog then waits in the work queue. An autoscaler, an alert or a "
             "producer\n%s     that reads your queue's length must count both queues.\n",
             prefix, prefix);
}

static void put_quorum_choices(struct init_writer *w, const struct init_plan *plan,
                               const char *prefix)
{
    struct server_version version = plan->found->version;
    const struct found_queue *q;
    bool has_quorum = false;
    for (size_t at = 0; (q = next_queue(plan, &at)) != NULL;)
        has_quorum = has_quorum || q->is_quorum;
    if (!has_quorum || server_version_at_least(version, 4, 3))
        return;
    init_put(w,
             "%s     A quorum queue gets a quorum work queue, which gains %s.\n"
             "%s     For the full gain, use the proxy, or set work.type: classic (not replicated) "
             "before step 2.\n",
             prefix,
             server_version_at_least(version, 4, 0)
                 ? "less before RabbitMQ 4.3"
                 : "nothing on RabbitMQ 3, so Harbinger leaves it alone",
             prefix);
}

int init_next_steps(const struct init_plan *plan, const char *prefix, struct buf *out)
{
    struct init_writer w = {.out = out};
    bool is_service = plan->place == INIT_FOR_SERVICE;
    init_put(&w, "%sNext steps:\n", prefix);
    put_command(&w, plan, prefix,
                is_service
                    ? "1. Review the list of queues, and check the setup: sudo harbinger check"
                    : "1. Review the list of queues, and check the setup: harbinger check");
    if (plan->request->conf->backend == CONF_BACKEND_SIDECAR)
        put_quorum_choices(&w, plan, prefix);
    put_start(&w, plan, prefix);
    if (plan->request->conf->backend == CONF_BACKEND_SIDECAR)
        put_sidecar_steps(&w, plan, prefix);
    else
        put_proxy_steps(&w, plan, prefix);
    if (plan->found->n_celery_signs > 0 && plan->request->conf->backend == CONF_BACKEND_PROXY)
        init_put(&w,
                 "%s     Celery uses this RabbitMQ. Instead of -E, you can uncomment "
                 "celery.enable_events in the file.\n",
                 prefix);
    put_command(&w, plan, prefix, "4. After a busy period, see the durations: harbinger keys");
    put_command(&w, plan, prefix, "   and the forecast: harbinger gain");
    init_put(&w, "%s     The page at http://%.100s/ shows the forecast, and what waits.\n", prefix,
             plan->request->conf->http.listen);
    init_put(&w, "%s  5. Set mode: predictive%s\n", prefix,
             is_service
                 ? ", so that short jobs go first, and reload: sudo systemctl reload harbingerd"
                 : " and send SIGHUP, so that short jobs go first.");
    return w.result;
}
