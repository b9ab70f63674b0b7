#include "io/proxy/declarations.h"

#include "base/err.h"

#include <stdlib.h>
#include <string.h>

enum { PASSIVE = 1, NOWAIT = 16 };
enum { MOST_KEPT_BYTES = 4096 };

struct proxy_declaration {
    struct list node; /* chan.declarations */
    struct proxy_queue *queue;
    uint32_t number; /* chan.n_declares, with this one */
    bool is_unasked;
    size_t n;
    char arguments[];
};

/* What a client declares beyond its memory limit, without reading an answer, is not told. */
static bool is_wanted(const struct session *s, struct named_queue named, struct text arguments)
{
    if (named.kind != QUEUE_INTAKE)
        return false;
    const struct proxy_queue *q = named.use->queue;
    return (q->is_served ? q->service.declared != NULL : arguments.n > 0) &&
           s->declaration_bytes + arguments.n < s->context->options.max_connection_bytes;
}

bool declarations_has_arguments(struct proxy_args a)
{
    return (args_u8(&a) & PASSIVE) == 0 && args_long(&a).n > 0;
}

/* If memory is short, they are not kept. */
static void tell_or_keep(struct proxy_queue *q, struct text arguments)
{
    buf_fini(&q->arguments);
    if (q->service.declared != NULL)
        q->service.declared(q->service.ctx, arguments);
    else if (!q->is_served && arguments.n <= MOST_KEPT_BYTES &&
             buf_append(&q->arguments, arguments.p, arguments.n) < 0)
        buf_fini(&q->arguments);
}

void declarations_catch_up(struct proxy_queue *q)
{
    if (q->arguments.n > 0 && q->service.declared != NULL)
        q->service.declared(q->service.ctx, buf_text(&q->arguments));
    buf_fini(&q->arguments);
}

int declarations_note(struct proxy_call *c, struct named_queue named)
{
    char *bits = args_take(&c->a, 1);
    struct text arguments = args_long(&c->a);
    if (c->a.cut)
        return FORWARD;
    bool is_unasked = (*bits & NOWAIT) != 0;
    if ((*bits & PASSIVE) != 0 || !is_wanted(c->s, named, arguments)) {
        c->ch->n_declares += !is_unasked;
        return FORWARD;
    }
    struct proxy_declaration *d = malloc(sizeof *d + arguments.n);
    if (d == NULL)
        return ERR_NOMEM;
    *d = (struct proxy_declaration){.queue = named.use->queue,
                                    .number = ++c->ch->n_declares,
                                    .is_unasked = is_unasked,
                                    .n = arguments.n};
    if (arguments.n > 0)
        memcpy(d->arguments, arguments.p, arguments.n);
    list_push_back(&c->ch->declarations, &d->node);
    c->s->declaration_bytes += sizeof *d + d->n;
    *bits = (char)(*bits & ~NOWAIT);
    return FORWARD;
}

static void forget(struct chan *ch, struct proxy_declaration *d)
{
    ch->session->declaration_bytes -= sizeof *d + d->n;
    list_remove(&d->node);
    free(d);
}

int declarations_accept(struct chan *ch)
{
    struct list *node = list_first(&ch->declarations);
    struct proxy_declaration *d =
        node != NULL ? LIST_ENTRY(node, struct proxy_declaration, node) : NULL;
    ch->n_declares_answered += ch->n_declares_answered != ch->n_declares;
    if (d == NULL || d->number != ch->n_declares_answered)
        return FORWARD;
    tell_or_keep(d->queue, (struct text){d->arguments, d->n});
    int verdict = d->is_unasked ? SWALLOW : FORWARD;
    forget(ch, d);
    return verdict;
}

void declarations_fini(struct chan *ch)
{
    for (struct list *node = ch->declarations.next, *next; node != &ch->declarations; node = next) {
        next = node->next;
        forget(ch, LIST_ENTRY(node, struct proxy_declaration, node));
    }
}
