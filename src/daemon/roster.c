#include "config/queues.h"
#include "daemon/memory_shares.h"
#include "daemon/roster_internal.h"
#include "daemon/serve/listeners.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <event2/event.h>
#include <stdlib.h>
#include <sys/prctl.h>

/* The daemon counts as started when no further queue has tried to start for this long. */
#define AWAIT_STRAGGLERS_FOR (3 * MONO_S)

static struct vhost *vhost_at(struct list *node)
{
    return LIST_ENTRY(node, struct vhost, node);
}

/* ---- starting ---- */

static void tell_started(struct roster *r, int result)
{
    r->state = ROSTER_RUNNING;
    r->options.on_started(r->options.ctx, result);
}

static bool all_have_tried(const struct roster *r)
{
    FOR_EACH_MEMBER (m, r)
        if (!m->queue->has_tried && !m->queue->options.is_matched)
            return false;
    return true;
}

void roster_note_try(struct roster *r, int result)
{
    r->tried_at = clock_now();
    if (r->state == ROSTER_STARTING && all_have_tried(r))
        tell_started(r, result);
}

void roster_start(struct roster *r)
{
    r->state = ROSTER_STARTING;
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        vhost_start(vhost_at(node));
    if (r->n_members == 0)
        tell_started(r, 0);
}

/* ---- queues and vhosts that are done ---- */

static void free_those_that_left(struct roster *r)
{
    size_t before = r->n_members;
    for (struct list *node = r->members.next, *next; node != &r->members; node = next) {
        struct member *m = member_at(r, node);
        next = node->next;
        if (!m->queue->is_leaving || !member_is_done(m))
            continue;
        if (!m->is_saved && m->queue->intake != NULL)
            snapshots_save(m->queue->snapshots);
        m->is_saved = true;
        if (!queue_tidy(m->queue))
            continue;
        if (snapshots_is_saving(m->queue->snapshots))
            continue; /* freeing it now would make all queues wait for the disk */
        log_event(&m->log.sink, LOG_INFO, "queue.removed", "%s", "");
        member_free(m);
    }
    if (r->n_members < before && r->lacks_members && r->state < ROSTER_DRAINING)
        roster_add_named(r, NULL);
}

static void end_unused_vhosts(struct roster *r)
{
    for (struct list *node = r->vhosts.next, *next; node != &r->vhosts; node = next) {
        struct vhost *v = vhost_at(node);
        next = node->next;
        vhost_sweep(v);
        if (v->n_channels == 0 && vhost_is_closed(v))
            vhost_free(v);
        else if (v->n_channels == 0)
            vhost_close(v);
    }
}

static bool all_are_done(const struct roster *r)
{
    FOR_EACH_MEMBER (m, r)
        if (!member_is_done(m))
            return false;
    return true;
}

static bool all_are_closed(const struct roster *r)
{
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        if (!vhost_is_closed(vhost_at(node)))
            return false;
    return true;
}

/* A queue becomes idle in the middle of a settlement. This runs at the end of the turn, when the acks have been
 * written. */
static void on_review(evutil_socket_t fd, short what, void *ctx)
{
    struct roster *r = ctx;
    free_those_that_left(r);
    end_unused_vhosts(r);
    if (r->state == ROSTER_DRAINING && all_are_done(r)) {
        r->options.on_idle(r->options.ctx);
    } else if (r->state == ROSTER_CLOSING && all_are_closed(r)) {
        r->state = ROSTER_CLOSED;
        r->options.on_closed(r->options.ctx);
    }
}

void roster_review_soon(struct roster *r)
{
    timer_soon(r->review);
}

/* ---- running ---- */

/* If memory is too short for the calculation, the shares stay as they are. */
void roster_divide_memory(struct roster *r)
{
    size_t i = 0;
    if (!conf_has_queues(r->options.conf) || r->n_members == 0)
        return;
    struct memory_claim *claims = calloc(r->n_members, sizeof *claims);
    if (claims == NULL)
        return;
    FOR_EACH_MEMBER (m, r) {
        claims[i++] = (struct memory_claim){.held = queue_counted_bytes(m->queue),
                                            .most = m->conf.intake.window_bytes};
    }
    memory_divide(claims, r->n_members, r->options.conf->memory.limit);
    i = 0;
    FOR_EACH_MEMBER (m, r)
        queue_set_window_bytes(m->queue, claims[i++].share);
    free(claims);
}

void roster_tick(struct roster *r, mono_t now)
{
    roster_divide_memory(r);
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        vhost_renew_logins(vhost_at(node));
    FOR_EACH_MEMBER (m, r) {
        queue_tick(m->queue, now);
        queue_tick_meter(m->queue, r->n_members, &r->meters, now);
        if (m->queue->sm.state == QUEUE_RUNNING)
            vhost_tick(m->vhost, now);
        if (m->queue->options.is_matched)
            roster_review_matched(m, now);
    }
    if (r->state == ROSTER_STARTING &&
        (all_have_tried(r) || (r->tried_at != 0 && now - r->tried_at >= AWAIT_STRAGGLERS_FOR)))
        tell_started(r, 0);
    roster_review_soon(r);
}

void roster_retry_now(struct roster *r)
{
    FOR_EACH_MEMBER (m, r) {
        journal_reopen(m->queue->journal);
        celery_events_retry_now(m->queue->celery_events);
    }
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        vhost_retry_now(vhost_at(node));
}

size_t roster_unacked(const struct roster *r)
{
    size_t n = 0;
    FOR_EACH_MEMBER (m, r)
        n += queue_unacked(m->queue);
    return n;
}

/* The workers of a missing queue must be able to reach the proxy, because they may be the ones that declare it. */
static bool awaits_its_workers(const struct member *m)
{
    return m->conf.is_listed && m->queue->was_missing && link_is_up(m->vhost->consume) &&
           job_source_proxy_stats(m->queue->backend->source) != NULL;
}

/* A worker can bring up a queue that a glob matches, so such a queue's own troubles must not make the daemon unready. */
static const char *matched_not_ready(const struct roster *r)
{
    const char *reason = "";
    FOR_EACH_MEMBER (m, r) {
        reason = link_down_reason(m->vhost->consume);
        if (reason[0] == '\0' || link_is_refused(m->vhost->consume) || queue_is_a_wire(m->queue))
            return "";
    }
    return reason;
}

const char *roster_not_ready(const struct roster *r)
{
    const char *first = NULL;
    FOR_EACH_MEMBER (m, r) {
        if (m->queue->options.is_matched || m->queue->is_leaving)
            continue;
        const char *reason = member_not_ready(m);
        if (reason[0] == '\0' || awaits_its_workers(m))
            return "";
        first = first != NULL ? first : reason;
    }
    return first != NULL ? first : matched_not_ready(r);
}

/* ---- stopping ---- */

void roster_stop_intakes(struct roster *r)
{
    r->intakes_stopped = true;
    FOR_EACH_MEMBER (m, r)
        queue_stop_intake(m->queue);
}

void roster_drain(struct roster *r, bool has_successor)
{
    r->state = ROSTER_DRAINING;
    FOR_EACH_MEMBER (m, r)
        if (m->queue->sm.state != QUEUE_STOPPING)
            queue_drain(m->queue, has_successor);
    roster_review_soon(r);
}

void roster_save(struct roster *r)
{
    FOR_EACH_MEMBER (m, r)
        snapshots_save(m->queue->snapshots);
}

void roster_close(struct roster *r)
{
    r->state = ROSTER_CLOSING;
    for (struct list *node = r->vhosts.next; node != &r->vhosts; node = node->next)
        vhost_close(vhost_at(node));
    roster_review_soon(r);
}

/* ---- life cycle ---- */

/* Each queue reserves tables of about 3 MiB, and writes to few of their pages. A kernel that uses transparent huge
 * pages everywhere would make all of them resident. A failure only costs memory. */
static void use_small_pages(void)
{
    (void)prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL);
}

int roster_init(struct roster *r, const struct roster_options *o, struct err *err)
{
    *r = (struct roster){.options = *o};
    list_init(&r->members);
    list_init(&r->meters);
    list_init(&r->vhosts);
    r->review = timer_new(o->base, on_review, r);
    if (r->review == NULL)
        return err_plain(err, ERR_NOMEM);
    if (conf_has_queues(o->conf)) {
        use_small_pages();
        return roster_add_named(r, err);
    }
    int result = member_add(r, NULL, NULL, NULL, err);
    roster_choose_default(r);
    return result;
}

void roster_fini(struct roster *r)
{
    if (r->review == NULL)
        return;
    for (struct list *node = r->members.next, *next; node != &r->members; node = next) {
        next = node->next;
        member_free(member_at(r, node));
    }
    for (struct list *node = r->vhosts.prev, *earlier; node != &r->vhosts; node = earlier) {
        earlier = node->prev;
        vhost_free(vhost_at(node));
    }
    event_free(r->review);
    r->review = NULL;
}
