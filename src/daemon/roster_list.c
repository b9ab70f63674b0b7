#include "config/queues.h"
#include "daemon/roster_internal.h"
#include "daemon/serve/listeners.h"

#include <string.h>
#include <stdio.h>

/* A matched queue stays this long without a worker, so that it keeps what it has learned across a deployment. */
#define KEEP_UNUSED_FOR (600 * MONO_S)

static bool fits(const char *wanted, const char *name)
{
    return wanted == NULL || strcmp(wanted, name) == 0;
}

size_t roster_find(const struct roster *r, const char *vhost, const char *name, struct member **out)
{
    size_t n = 0;
    *out = NULL;
    FOR_EACH_MEMBER (m, r)
        if (fits(name, m->conf.intake.queue) && fits(vhost, m->conf.vhost) && n++ == 0)
            *out = m;
    return vhost == NULL && name == NULL ? n > 0 : n;
}

/* ---- named queues ---- */

static void log_failure(const struct roster *r, const char *vhost, const char *name,
                        const struct err *err)
{
    log_event(r->options.log, LOG_ERROR, "queue.failed",
              "vhost=" LOG_Q " queue=" LOG_Q " reason=" LOG_Q, vhost, name, err->msg);
}

int roster_add_named(struct roster *r, struct err *err)
{
    const struct conf_entries *entries = &r->options.conf->queues;
    r->lacks_members = false;
    for (size_t i = 0; i < entries->n; i++) {
        const struct conf_entry *e = &entries->v[i];
        struct member *m;
        struct err own = {0};
        if (e->name == NULL)
            continue;
        if (roster_find(r, e->vhost, e->name, &m) > 0) {
            r->lacks_members = r->lacks_members || m->queue->is_leaving;
        } else if (member_add(r, e, e->vhost, e->name, err != NULL ? err : &own) < 0) {
            if (err != NULL)
                return err->code;
            log_failure(r, e->vhost, e->name, &own);
        }
    }
    roster_choose_default(r);
    roster_divide_memory(r);
    return 0;
}

static void name_default(struct roster *r)
{
    const struct conf *c = r->options.conf;
    for (size_t i = 0; r->default_queue[0] == '\0' && i < c->queues.n; i++) {
        const struct conf_entry *e = &c->queues.v[i];
        if (e->name == NULL || conf_entry_backend(c, e) != CONF_BACKEND_HARBINGER)
            continue;
        (void)snprintf(r->default_vhost, sizeof r->default_vhost, "%s", e->vhost);
        (void)snprintf(r->default_queue, sizeof r->default_queue, "%s", e->name);
    }
}

/* The default for gRPC is the first named queue that the listeners serve. It stays the same until the daemon ends, or a
 * reload would give connected workers another queue's jobs. */
void roster_choose_default(struct roster *r)
{
    struct member *m;
    name_default(r);
    if (conf_has_queues(r->options.conf))
        roster_find(r, r->default_vhost, r->default_queue, &m);
    else
        roster_find(r, NULL, NULL, &m);
    listeners_set_default(r->options.listeners, m != NULL ? m->queue->backend->source : NULL);
}

/* ---- matched queues ---- */

static bool takes_queues(const struct roster *r)
{
    return r->state == ROSTER_STARTING || r->state == ROSTER_RUNNING;
}

void roster_offer(struct roster *r, const char *vhost, const char *name)
{
    const struct conf_entry *e = conf_entry_for(r->options.conf, vhost, name);
    struct member *m;
    struct err err = {0};
    if (!takes_queues(r) || e == NULL || e->match == NULL || roster_find(r, vhost, name, &m) > 0)
        return;
    if (r->n_members >= CONF_MAX_QUEUES)
        err_set(&err, ERR_INVALID, "the daemon has %d queues already, so RabbitMQ serves this one",
                CONF_MAX_QUEUES);
    if (err.code < 0 || member_add(r, e, vhost, name, &err) < 0)
        log_failure(r, vhost, name, &err);
    else
        roster_divide_memory(r);
}

void roster_review_matched(struct member *m, mono_t now)
{
    const struct job_source *source = m->queue->backend->source;
    struct backend_stats backend;
    queue_backend_stats(m->queue, &backend);
    uint64_t n_uses = backend.broker.totals.pulled + backend.broker.totals.submitted;
    const struct hold *h = &m->queue->steering.hold;
    if (n_uses != m->n_uses || h->worked_at > m->used_at || job_source_has_consumers(source))
        m->used_at = now;
    m->n_uses = n_uses;
    if (m->queue->is_unfit)
        member_leave(m, m->queue->aside);
    else if (m->queue->was_missing)
        member_leave(m, "it has been deleted");
    else if (now - m->used_at >= KEEP_UNUSED_FOR)
        member_leave(m, "it has no workers");
}

/* ---- reloading ---- */

/* The daemon has logged the changes outside the list. conf_reload swaps the values that it takes over, so the same
 * options still differ afterwards. Returns whether one of them waits for a restart. */
static bool log_changes(const struct member *m, const struct conf *fresh, bool taken)
{
    struct conf_change changes[CONF_MAX_OPTIONS];
    size_t n = m->conf.is_listed ? conf_diff(&m->conf, fresh, changes) : 0;
    bool waits = false;
    for (size_t i = 0; i < n; i++) {
        bool now = taken && changes[i].reloadable;
        log_event(&m->log.sink, now ? LOG_INFO : LOG_WARN, "reload.change", "key=%s effect=" LOG_Q,
                  changes[i].key, now ? "now" : "at the next start");
        waits = waits || !now;
    }
    return waits;
}

static bool reload_member(struct member *m, const struct conf_entry *e)
{
    struct conf fresh;
    struct conf_errors errors = {0};
    bool waits = true;
    int r = conf_for_queue(m->roster->options.conf, e, m->conf.vhost, m->conf.intake.queue, &fresh,
                           &errors);
    if (r == 0) {
        r = conf_reload(&m->conf, &fresh, &errors);
        waits = log_changes(m, &fresh, r == 0);
        conf_fini(&fresh);
    }
    if (r < 0)
        log_event(&m->log.sink, LOG_ERROR, "reload.error", "text=" LOG_Q, errors.line[0]);
    queue_reload(m->queue);
    return waits;
}

bool roster_reload(struct roster *r)
{
    bool waits = false;
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        vhost_reload(LIST_ENTRY(node, struct vhost, node));
    FOR_EACH_MEMBER (m, r) {
        const struct conf_entry *e =
            conf_entry_for(r->options.conf, m->conf.vhost, m->conf.intake.queue);
        m->log.sink.level = r->options.log->level;
        if (m->conf.is_listed && e == NULL) {
            member_leave(m, "no entry covers it any more");
        } else if (!m->queue->is_leaving) {
            m->queue->options.is_matched = e != NULL && e->match != NULL;
            waits = reload_member(m, e) || waits;
        }
    }
    if (takes_queues(r)) {
        roster_add_named(r, NULL);
        listeners_offer_again(r->options.listeners);
    }
    return waits;
}
