#include "io/proxy/permission.h"

#include "io/amqp/header.h"
#include "io/amqp/server_version.h"
#include "io/proxy/trial.h"

#define FORGOTTEN_WHEN_IDLE_FOR (1 * MONO_S)
#define VERDICT_LASTS           (10 * MONO_S)

void permission_granted(struct chan *ch, const struct proxy_queue *q)
{
    struct queue_use *use = chan_find_use(ch, q);
    mono_t now = ch->session->context->now;
    use->verdict = (struct read_verdict){.ends_at = now + VERDICT_LASTS,
                                         .idle_at = now + FORGOTTEN_WHEN_IDLE_FOR};
}

void permission_owe_get(struct chan *ch, const struct proxy_queue *q)
{
    chan_find_use(ch, q)->verdict.owes_get = true;
}

bool permission_covers_consume(const struct chan *ch, const struct queue_use *use)
{
    return ch->session->context->now < mono_min(use->verdict.ends_at, use->verdict.idle_at);
}

bool permission_covers_get(const struct chan *ch, struct queue_use *use)
{
    bool is_fresh = permission_covers_consume(ch, use), was_owed = use->verdict.owes_get;
    if (is_fresh)
        use->verdict.idle_at = ch->session->context->now + FORGOTTEN_WHEN_IDLE_FOR;
    use->verdict.owes_get = false;
    return is_fresh || was_owed;
}

/* ---- new credentials ---- */

int permission_on_start(struct proxy_call *c)
{
    struct header h;
    args_u16(&c->a);
    struct text properties = args_long(&c->a);
    for (size_t at = 0; !c->a.cut && header_next(properties, true, &at, &h) == 0;) {
        if (h.type != 'S' || !text_is(h.name, "version"))
            continue;
        struct server_version v = server_version_parse(h.value);
        c->s->may_ignore_global = server_version_at_least(v, 4, 3);
        c->s->rechecks_consumers =
            server_version_at_least(v, 4, 3) || (server_version_at_least(v, 4, 2) && v.patch >= 6);
    }
    return FORWARD;
}

/* RabbitMQ cancels a trial that the new credentials do not permit, as it would cancel the consumer itself. It tells only a
 * client with the capability, so for any other the trial follows the new credentials, and a refusal closes the channel. */
static int recheck(struct chan *ch)
{
    for (struct list *node = ch->uses.next; node != &ch->uses; node = node->next)
        LIST_ENTRY(node, struct queue_use, node)->verdict = (struct read_verdict){0};
    int r = 0;
    for (struct list *node = ch->consumers.next;
         r == 0 && ch->session->rechecks_consumers && node != &ch->consumers; node = node->next)
        r = trial_repeat(LIST_ENTRY(node, struct proxy_consumer, node), ch->session->hears_cancel);
    return r;
}

int permission_on_update_secret(struct proxy_call *c)
{
    int r = 0;
    for (unsigned i = 0; r == 0 && i < c->s->n_channels; i++)
        if (c->s->channels[i] != NULL)
            r = recheck(c->s->channels[i]);
    return r < 0 ? r : FORWARD;
}
