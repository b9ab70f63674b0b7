#include "io/proxy/chan.h"

#include "base/err.h"
#include "io/proxy/declarations.h"
#include "io/proxy/local.h"
#include "io/proxy/move.h"
#include "io/proxy/passed.h"
#include "io/proxy/queue_methods.h"
#include "io/proxy/workers.h"

#include <stdlib.h>
#include <string.h>

/* ---- channels ---- */

struct chan *chan_of(const struct session *s, uint16_t number)
{
    return number < s->n_channels ? s->channels[number] : NULL;
}

struct buf *chan_to_upstream(struct chan *ch)
{
    session_touch(ch->session);
    return content_is_under_way(&ch->content[SIDE_CLIENT]) ? &ch->after_content
                                                           : &ch->session->out[SIDE_UPSTREAM].bytes;
}

static int make_room(struct session *s, uint16_t number)
{
    unsigned n = s->n_channels > 0 ? s->n_channels : 4;
    while (n <= number)
        n *= 2;
    if (n == s->n_channels)
        return 0;
    struct chan **v = realloc(s->channels, n * sizeof(struct chan *));
    if (v == NULL)
        return ERR_NOMEM;
    for (unsigned i = s->n_channels; i < n; i++)
        v[i] = NULL;
    s->channels = v;
    s->n_channels = n;
    return 0;
}

struct chan *chan_new(struct session *s, uint16_t number)
{
    struct chan *ch = make_room(s, number) == 0 ? calloc(1, sizeof *ch) : NULL;
    if (ch == NULL)
        return NULL;
    ch->session = s;
    ch->number = number;
    list_init(&ch->uses);
    list_init(&ch->consumers);
    list_init(&ch->stalled);
    list_init(&ch->returning);
    list_init(&ch->asking);
    list_init(&ch->purging);
    list_init(&ch->declarations);
    list_init(&ch->move.node);
    s->channels[number] = ch;
    s->n_open++;
    return ch;
}

void chan_free(struct chan *ch)
{
    struct list *node;
    while ((node = list_first(&ch->consumers)) != NULL) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        c->unsettled = 0;
        c->awaited = c->joining = false;
        c->trial.stage = TRIAL_NONE;
        c->linger.stage = LINGER_NONE;
        chan_consumer_cancel(c);
    }
    list_remove(&ch->returning);
    list_remove(&ch->asking);
    for (unsigned i = 0; i < ch->n_awaited; i++)
        workers_get_ends(&ch->awaited[ch->awaited_first + i]);
    declarations_fini(ch);
    passed_fini(ch);
    queue_abandon_request(ch);
    move_abandon(ch);
    chan_end_uses(ch);
    tags_fini(&ch->tags);
    barrier_fini(&ch->barrier);
    free(ch->awaited);
    buf_fini(&ch->after_content);
    pacing_free(ch->get_pacing);
    pacing_free_group(ch->group);
    ch->session->channels[ch->number] = NULL;
    ch->session->n_open--;
    free(ch);
}

/* ---- consumers ---- */

struct proxy_consumer *chan_consumer_new(struct chan *ch)
{
    struct proxy_consumer *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->chan = ch;
    list_init(&c->stalled);
    list_init(&c->watched);
    list_init(&c->of_queue);
    list_push_back(&ch->consumers, &c->node);
    ch->session->n_consumers++;
    return c;
}

void chan_consumer_name(struct proxy_consumer *c, struct text tag)
{
    c->n_tag = (uint8_t)tag.n; /* a short text's length */
    if (tag.n > 0)
        memcpy(c->tag, tag.p, c->n_tag);
}

struct text chan_consumer_tag(const struct proxy_consumer *c, enum side side)
{
    bool has_alias = side == SIDE_UPSTREAM && c->alias[0] != '\0';
    return has_alias ? text_of(c->alias) : (struct text){c->tag, c->n_tag};
}

struct proxy_consumer *chan_consumer_find(struct chan *ch, struct text tag, enum side side)
{
    for (struct list *node = ch->consumers.next; node != &ch->consumers; node = node->next) {
        struct proxy_consumer *c = LIST_ENTRY(node, struct proxy_consumer, node);
        bool is_gone = c->over && !c->joining && c->linger.stage == LINGER_NONE;
        if (is_gone || !text_equal(chan_consumer_tag(c, side), tag))
            continue;
        list_remove(node);
        list_push_front(&ch->consumers, node);
        return c;
    }
    return NULL;
}

void chan_consumer_start(struct proxy_consumer *c)
{
    c->active = !c->stopped;
    if (c->queue == NULL)
        return;
    proxy_queue_touch(c->queue);
    if (!c->ours || !c->active)
        return;
    c->chan->session->n_takers++;
    QUEUE_COUNT(c->queue, consumers, 1);
    chan_consumer_wake(c);
}

static void stop_taking(struct proxy_consumer *c)
{
    if (c->active && c->ours) {
        c->chan->session->n_takers--;
        QUEUE_COUNT(c->queue, consumers, -1u);
    }
    list_remove(&c->watched);
    chan_consumer_leave_line(c);
    chan_wake(c->chan);
}

void chan_consumer_set_ours(struct proxy_consumer *c, bool ours)
{
    stop_taking(c);
    c->ours = ours;
    chan_consumer_start(c);
}

void chan_consumer_stop(struct proxy_consumer *c)
{
    local_set(c, false);
    stop_taking(c);
    c->active = false;
    c->stopped = true;
}

void chan_consumer_cancel(struct proxy_consumer *c)
{
    chan_consumer_stop(c);
    c->over = true;
    chan_consumer_release(c);
}

void chan_consumer_release(struct proxy_consumer *c)
{
    if (!c->over || c->awaited || c->joining || c->trial.stage != TRIAL_NONE ||
        c->linger.stage != LINGER_NONE || c->unsettled > 0)
        return;
    if (c->queue != NULL && c->queue->context->shut)
        proxy_queue_touch(c->queue);
    list_remove(&c->node);
    c->chan->session->n_consumers--;
    list_remove(&c->of_queue);
    buf_fini(&c->arguments);
    free(c->linger.acks);
    pacing_free(c->pacing);
    free(c);
}

/* ---- what is awaited ---- */

static int make_room_awaited(struct chan *ch)
{
    if (ch->n_awaited == AWAITED_MAX)
        return ERR_INVALID;
    if (ch->awaited_first > 0) {
        memmove(ch->awaited, ch->awaited + ch->awaited_first, ch->n_awaited * sizeof *ch->awaited);
        ch->awaited_first = 0;
    }
    if (ch->n_awaited < ch->awaited_cap)
        return 0;
    unsigned cap = ch->awaited_cap > 0 ? 2 * ch->awaited_cap : 1;
    struct proxy_awaited *v = realloc(ch->awaited, cap * sizeof *v);
    if (v == NULL)
        return ERR_NOMEM;
    ch->awaited = v;
    ch->awaited_cap = cap;
    return 0;
}

int chan_await(struct chan *ch, const struct proxy_awaited *a)
{
    int r = make_room_awaited(ch);
    if (r < 0)
        return r;
    ch->awaited[ch->n_awaited++] = *a;
    if (a->consumer != NULL)
        a->consumer->awaited = true;
    workers_get_begins(a);
    return 0;
}

bool chan_answered(struct chan *ch, enum awaited_reply reply, struct proxy_awaited *out)
{
    if (ch->n_awaited == 0)
        return false;
    struct proxy_awaited *first = ch->awaited + ch->awaited_first;
    unsigned before = 0; /* of other kinds */
    while (before < ch->n_awaited && first[before].reply != reply)
        before++;
    if (before == ch->n_awaited)
        return false;
    *out = first[before];
    if (before > 0)
        memmove(first + 1, first, before * sizeof *first);
    ch->awaited_first = --ch->n_awaited > 0 ? ch->awaited_first + 1 : 0;
    if (out->consumer != NULL)
        out->consumer->awaited = false;
    workers_get_ends(out);
    return true;
}
