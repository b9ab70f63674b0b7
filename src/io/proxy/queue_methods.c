#include "io/proxy/queue_methods.h"

#include "base/err.h"
#include "base/num.h"
#include "io/proxy/declarations.h"
#include "io/proxy/defer.h"
#include "io/proxy/frames.h"

/* Jobs that RabbitMQ had delivered just before a purge may still be on their way to Harbinger. The client gets its
 * answer when they have had this time to arrive. */
#define PURGE_GRACE (50 * MONO_MS)

/* The service may have ended since the request. */
static uint64_t purge(const struct proxy_queue *q)
{
    return q->service.purge != NULL ? q->service.purge(q->service.ctx) : 0;
}

/* ---- declare ---- */

/* The client may go on before the answer. A declaration without a name makes a new queue. */
int queue_on_declare(struct proxy_call *c)
{
    args_u16(&c->a);
    struct text name = args_short(&c->a);
    if (c->a.cut)
        return FORWARD;
    c->ch->declared = (struct named_queue){QUEUE_OTHER, NULL};
    bool starts_record = declarations_has_arguments(c->a) && chan_has_spare_uses(c->ch);
    if (chan_find_queue(c->ch, name, starts_record, &c->ch->declared) < 0)
        return ERR_NOMEM;
    if (c->ch->declared.kind == QUEUE_INTAKE)
        c->ch->own_at_declare = proxy_queue_describe(c->ch->declared.use->queue).own_consumers;
    return declarations_note(c, c->ch->declared);
}

/* Takes the service's subscriptions out of RabbitMQ's count. If they have changed since the request, RabbitMQ may have
 * counted before or after that. The result is then the possible number that is nearest to the last one. */
static uint32_t count_elsewhere(const struct chan *ch, const struct proxy_queue *q, uint32_t all)
{
    struct subscriptions_count now = proxy_queue_describe(q).own_consumers;
    bool was_noted = ch->declared.kind == QUEUE_INTAKE && ch->declared.use->queue == q;
    struct subscriptions_count before = was_noted ? ch->own_at_declare : now;
    uint32_t least = without(all, maximum(before.most, now.most));
    uint32_t most = without(all, minimum(before.least, now.least));
    return q->n_elsewhere < least ? least : q->n_elsewhere > most ? most : q->n_elsewhere;
}

int queue_on_declare_ok(struct proxy_call *c)
{
    struct text name = args_short(&c->a);
    char *messages = args_take(&c->a, 4), *consumers = args_take(&c->a, 4);
    struct named_queue named;
    if (declarations_accept(c->ch) == SWALLOW)
        return SWALLOW;
    if (c->a.cut || name.n == 0 || c->ch->state == CHAN_LEAVING)
        return FORWARD;
    if (chan_find_queue(c->ch, name, false, &named) < 0)
        return ERR_NOMEM;
    if (named.kind == QUEUE_OTHER)
        return FORWARD;
    struct proxy_queue *q = named.use->queue;
    wire_put32(messages, clamped(wire_get32(messages) + proxy_queue_waiting(q)));
    if (named.kind == QUEUE_INTAKE) {
        q->n_elsewhere = count_elsewhere(c->ch, q, wire_get32(consumers));
        wire_put32(consumers, clamped((uint64_t)q->n_elsewhere + q->n_local));
    }
    return FORWARD;
}

/* ---- requests whose answers the proxy acts on ----
 *
 * Only RabbitMQ's answer shows that the client had the permission. The channel's later frames wait, and earlier
 * requests of the same kind are counted, so the last answer is the right one. */

static bool will_be_answered(const struct proxy_call *c)
{
    return !c->a.cut && c->ch->state == CHAN_OPEN && session_state(c->s) == SESSION_OPEN;
}

/* Makes RabbitMQ answer, even if the client has asked for no answer. */
static int await_answer(struct proxy_call *c, struct proxy_queue *q, enum queue_request what,
                        char *bits, int nowait)
{
    if (!defer_is_free(c->s))
        return defer_frame(c->s, c->f);
    c->ch->request = what;
    c->ch->request_for = q;
    c->ch->request_is_quiet = (*bits & nowait) != 0;
    c->ch->request_count = 0;
    c->ch->n_requests[what]++;
    *bits = (char)(*bits & ~nowait);
    defer_begin(c->ch);
    return FORWARD;
}

static int let_pass(struct proxy_call *c, enum queue_request what, bool nowait)
{
    c->ch->n_requests[what] += !nowait;
    return FORWARD;
}

static bool is_awaited_answer(struct chan *ch, enum queue_request what)
{
    return ch->n_requests[what] > 0 && --ch->n_requests[what] == 0 && ch->request == what;
}

void queue_abandon_request(struct chan *ch)
{
    if (ch->request == REQUEST_NONE)
        return;
    ch->request = REQUEST_NONE;
    list_remove(&ch->purging);
    defer_end(ch->session);
}

/* ---- purge ---- */

int queue_on_purge(struct proxy_call *c)
{
    enum { NOWAIT = 1 };
    args_u16(&c->a);
    struct text name = args_short(&c->a);
    char *bits = args_take(&c->a, 1);
    if (!will_be_answered(c))
        return FORWARD;
    struct named_queue named;
    if (chan_find_queue(c->ch, name, false, &named) < 0)
        return ERR_NOMEM;
    if (named.kind == QUEUE_OTHER || named.use->queue->service.purge == NULL)
        return let_pass(c, REQUEST_PURGE, (*bits & NOWAIT) != 0);
    return await_answer(c, named.use->queue, REQUEST_PURGE, bits, NOWAIT);
}

/* A client that has not waited for the answer may be publishing again by now, so it gets no grace. */
int queue_on_purge_ok(struct proxy_call *c)
{
    struct proxy_context *w = c->s->context;
    struct chan *ch = c->ch;
    uint32_t count = args_u32(&c->a);
    if (!is_awaited_answer(ch, REQUEST_PURGE))
        return FORWARD;
    ch->request_count = count + purge(ch->request_for);
    if (ch->request_is_quiet) {
        queue_abandon_request(ch);
    } else {
        ch->purge_ends_at = w->now + PURGE_GRACE;
        list_push_back(&w->purging, &ch->purging);
    }
    return SWALLOW;
}

static bool answer_purge(struct chan *ch)
{
    struct session *s = ch->session;
    if (content_is_under_way(&ch->content[SIDE_UPSTREAM]))
        return false;
    ch->request_count += purge(ch->request_for);
    return session_state(s) != SESSION_OPEN ||
           frames_put_purge_ok(&s->out[SIDE_CLIENT].bytes, ch->number,
                               clamped(ch->request_count)) == 0;
}

mono_t proxy_context_end_purges(struct proxy_context *w)
{
    struct list *node;
    while ((node = list_first(&w->purging)) != NULL) {
        struct chan *ch = LIST_ENTRY(node, struct chan, purging);
        if (ch->purge_ends_at > w->now)
            return ch->purge_ends_at;
        if (!answer_purge(ch))
            return w->now + PURGE_GRACE;
        queue_abandon_request(ch);
    }
    return MONO_NEVER;
}

/* ---- delete ---- */

int queue_on_delete(struct proxy_call *c)
{
    enum { IF_UNUSED = 1, IF_EMPTY = 2, NOWAIT = 4 };
    args_u16(&c->a);
    struct text name = args_short(&c->a);
    char *bits = args_take(&c->a, 1);
    if (!will_be_answered(c))
        return FORWARD;
    struct named_queue named;
    if (chan_find_queue(c->ch, name, false, &named) < 0)
        return ERR_NOMEM;
    if (named.kind != QUEUE_INTAKE || !named.use->queue->is_served)
        return let_pass(c, REQUEST_DELETE, (*bits & NOWAIT) != 0);
    struct proxy_queue *q = named.use->queue;
    uint64_t waiting = proxy_queue_waiting(q);
    if ((*bits & IF_EMPTY) != 0 && waiting > 0)
        return chan_refuse(c->ch, q, EVICT_NOT_EMPTY);
    if ((*bits & IF_UNUSED) != 0 && q->n_local > 0)
        return chan_refuse(c->ch, q, EVICT_IN_USE);
    int r = await_answer(c, q, REQUEST_DELETE, bits, NOWAIT);
    if (r == FORWARD)
        c->ch->request_count = waiting;
    return r;
}

int queue_on_delete_ok(struct proxy_call *c)
{
    char *count = args_take(&c->a, 4);
    if (!is_awaited_answer(c->ch, REQUEST_DELETE))
        return FORWARD;
    if (!c->a.cut)
        wire_put32(count, clamped(wire_get32(count) + c->ch->request_count));
    queue_abandon_request(c->ch);
    const struct proxy_service *service = &c->ch->request_for->service;
    if (service->deleted != NULL)
        service->deleted(service->ctx);
    return c->ch->request_is_quiet ? SWALLOW : FORWARD;
}
