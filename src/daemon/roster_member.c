#include "config/queues.h"
#include "daemon/roster_internal.h"
#include "daemon/serve/listeners.h"
#include "io/os/clock.h"

#include <stdlib.h>
#include <string.h>

/* ---- its vhost ---- */

static void on_connected(void *ctx, struct vhost *v)
{
    const struct roster *r = ctx;
    FOR_EACH_MEMBER (m, r)
        if (m->vhost == v)
            queue_connected(m->queue);
}

static void on_closed(void *ctx)
{
    roster_review_soon(ctx);
}

struct wanted_queue {
    const struct conf_entry *entry;
    const char *vhost, *name;
};

static int resolve(const struct roster *r, const struct wanted_queue *w, struct conf *out,
                   struct err *err)
{
    struct conf_errors errors = {0};
    int result = conf_for_queue(r->options.conf, w->entry, w->vhost, w->name, out, &errors);
    return result < 0 ? err_set(err, result, "%s", errors.line[0]) : 0;
}

static struct vhost *first_pair(const struct roster *r, const char *name)
{
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next) {
        struct vhost *v = LIST_ENTRY(node, struct vhost, node);
        if (!v->is_closing && strcmp(v->conf.vhost, name) == 0)
            return v;
    }
    return NULL;
}

static int join_vhost(struct member *m, const struct wanted_queue *w, struct err *err)
{
    struct roster *r = m->roster;
    for (struct list *node = r->vhosts.next; m->vhost == NULL && node != &r->vhosts;
         node = node->next)
        if (vhost_has_room_for(LIST_ENTRY(node, struct vhost, node), &m->conf))
            m->vhost = LIST_ENTRY(node, struct vhost, node);
    if (m->vhost == NULL) {
        struct conf conf;
        struct vhost_options o = {.base = r->options.base,
                                  .log = r->options.log,
                                  .instance = r->options.instance,
                                  .daemon_conf = r->options.conf,
                                  .first = first_pair(r, m->conf.vhost),
                                  .on_connected = on_connected,
                                  .on_closed = on_closed,
                                  .ctx = r};
        if (resolve(r, w, &conf, err) < 0 || vhost_new(&o, &conf, &m->vhost, err) < 0)
            return err->code;
        list_push_back(&r->vhosts, &m->vhost->node);
    }
    vhost_enter(m->vhost, &m->conf);
    m->publish = m->vhost->publish;
    bool publishes_much =
        m->conf.backend == CONF_BACKEND_RABBITMQ || m->conf.rpc.durable || m->conf.spill.enabled;
    if (!m->conf.is_listed || !publishes_much)
        return 0;
    return vhost_open_link(m->vhost, w->name, &m->publish, err);
}

/* ---- its queue ---- */

static void on_started(void *ctx, int result)
{
    const struct member *m = ctx;
    roster_note_try(m->roster, m->conf.is_listed ? 0 : result);
}

static void on_idle(void *ctx)
{
    struct member *m = ctx;
    m->is_idle = true;
    roster_review_soon(m->roster);
}

static int make_queue(struct member *m, bool is_matched, struct err *err)
{
    struct queue_options o = {
        .conf = &m->conf,
        .log = &m->log.sink,
        .consume = m->vhost->consume,
        .publish = m->publish,
        .listeners = m->roster->options.listeners,
        .management = m->vhost->management,
        .replicas = m->vhost->replicas,
        .bypasses = m->vhost->bypasses,
        .recorder = m->roster->options.recorder,
        .is_matched = is_matched,
        .on_started = on_started,
        .on_idle = on_idle,
        .ctx = m,
    };
    return queue_new(&o, &m->queue, err);
}

static void start(struct member *m)
{
    if (m->roster->intakes_stopped)
        queue_stop_intake(m->queue);
    if (m->roster->state == ROSTER_NEW)
        return;
    log_event(&m->log.sink, LOG_INFO, "queue.added", "by=%s",
              m->queue->options.is_matched ? "match" : "name");
    vhost_start(m->vhost);
    if (link_is_up(m->vhost->consume))
        queue_connected(m->queue);
}

int member_add(struct roster *r, const struct conf_entry *entry, const char *vhost,
               const char *name, struct err *err)
{
    struct wanted_queue wanted = {entry, vhost, name};
    struct member *m = calloc(1, sizeof *m);
    if (m == NULL)
        return err_plain(err, ERR_NOMEM);
    m->roster = r;
    m->used_at = clock_now();
    list_push_back(&r->members, &m->node);
    r->n_members++;
    named_log_init(&m->log, r->options.log, entry != NULL ? vhost : NULL, name);
    if (resolve(r, &wanted, &m->conf, err) < 0 || join_vhost(m, &wanted, err) < 0 ||
        make_queue(m, entry != NULL && entry->match != NULL, err) < 0) {
        member_free(m);
        return err->code;
    }
    start(m);
    return 0;
}

/* ---- its end ---- */

void member_leave(struct member *m, const char *reason)
{
    if (m->queue->sm.state == QUEUE_STOPPING)
        return;
    log_event(&m->log.sink, LOG_INFO, "queue.leaving", "reason=" LOG_Q " held=%zu", reason,
              queue_unacked(m->queue));
    if (m->queue->backend->source != NULL)
        m->queue->backend->source->may_return = !m->queue->is_unfit;
    queue_leave(m->queue);
    roster_review_soon(m->roster);
}

/* Jobs that were submitted over gRPC have no delivery, so the intake does not wait for them. */
bool member_is_done(const struct member *m)
{
    struct backend_stats backend;
    const struct queue *q = m->queue;
    /* A stop closes the connections of passed workers, so it waits for their jobs too. */
    if (q->sm.state != QUEUE_STOPPING || job_source_unanswered(q->backend->source) > 0 ||
        (!q->is_leaving && job_source_workers(q->backend->source).passed_jobs > 0) ||
        (q->intake != NULL && (!m->is_idle || queue_unacked(q) > 0)))
        return false;
    const struct proxy_stats *proxy = job_source_proxy_stats(q->backend->source);
    queue_backend_stats(q, &backend);
    return !q->is_leaving ||
           (backend.broker.totals.in_flight == 0 && (proxy == NULL || proxy->in_flight == 0));
}

void member_free(struct member *m)
{
    list_remove(&m->node);
    m->roster->n_members--;
    queue_free(m->queue);
    if (m->vhost != NULL) {
        vhost_close_link(m->vhost, m->publish);
        vhost_exit(m->vhost, &m->conf);
    }
    conf_fini(&m->conf);
    free(m);
}

const char *member_not_ready(const struct member *m)
{
    const char *down = link_down_reason(m->vhost->consume);
    if (queue_is_a_wire(m->queue))
        return "";
    return down[0] != '\0' ? down : queue_not_ready(m->queue);
}
