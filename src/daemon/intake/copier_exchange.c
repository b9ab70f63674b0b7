/* The fanout exchange through which a copy keeps its routing key, and which proves the route that it names. */
#include "daemon/intake/copier_internal.h"
#include "io/amqp/lib.h"

#define FALLBACK_FOR (60 * MONO_S) /* then the exchange is tried again */

bool copier_uses_exchange(const struct copier *r, const struct delivery *d, mono_t now)
{
    return r->exchange[0] != '\0' && now >= r->fallback_until &&
           copy_changes_route(&d->message, text_of(r->o.queue));
}

/* Whatever the answer was, an administrator may have made the exchange. The first copy will show. */
static void end_setup(struct copier *r)
{
    channel_free(r->setup);
    r->setup = NULL;
    r->exchange_state = EXCHANGE_UNTRIED;
    run_in(r, 0);
}

static void on_bound(void *ctx, const amqp_method_t *reply)
{
    end_setup(ctx);
}

static void on_setup_closed(void *ctx, const struct loss *why)
{
    struct copier *r = ctx;
    end_setup(r);
    if (why->kind != LOSS_CHANNEL)
        r->exchange_state = EXCHANGE_UNKNOWN;
}

/* The exchange is auto-delete, so it disappears with the queue. */
void copier_declare_exchange(struct copier *r)
{
    struct channel_options options = {.on_closed = on_setup_closed, .ctx = r};
    amqp_exchange_declare_t declare = {
        .exchange = lib_bytes(text_of(r->exchange)),
        .type = lib_bytes(text_of("fanout")),
        .durable = true,
        .auto_delete = true,
    };
    amqp_queue_bind_t bind = {.queue = lib_bytes(text_of(r->o.queue)),
                              .exchange = declare.exchange};
    r->exchange_state = EXCHANGE_DECLARING;
    if (!r->o.may_declare || channel_new(link_conn(r->o.link), &options, &r->setup) < 0 ||
        channel_call(r->setup, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL) < 0 ||
        channel_call(r->setup, AMQP_QUEUE_BIND_METHOD, &bind, on_bound) < 0)
        end_setup(r);
}

static void fall_back(struct copier *r, const char *why)
{
    r->fallback_until = clock_now() + FALLBACK_FOR;
    r->exchange_state = EXCHANGE_UNKNOWN;
    log_event(
        link_log(r->o.link), LOG_WARN, "intake.copies_misrouted",
        "queue=" LOG_Q " exchange=" LOG_Q " reason=" LOG_Q " effect=" LOG_Q " fix=" LOG_Q,
        r->o.queue, r->exchange, why,
        r->o.keeps_route ? "jobs that go back to the queue are marked as redelivered"
                         : "copies have the queue's name as their routing key; one that a worker "
                           "rejects is also parked",
        "bind this fanout exchange to the queue and let Harbinger write to it; see harbingerd(8)");
}

void copier_exchange_failed(struct copier *r, const char *why)
{
    if (r->exchange_state == EXCHANGE_WORKS)
        r->exchange_state = EXCHANGE_UNKNOWN; /* it may have been deleted: declare it again */
    else if (r->exchange_state == EXCHANGE_UNTRIED)
        fall_back(r, why);
}
