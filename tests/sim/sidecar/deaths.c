/* RabbitMQ's dead-lettering. The queue's exchange leads back to the intake, to the retry loop, or to a queue that keeps the job. */
#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"
#include "io/amqp/wire.h"
#include "io/os/clock.h"
#include "sim/sidecar/site.h"

#include <stdlib.h>
#include <string.h>

#define RETURN_TAKES (200 * MONO_US)

/* ---- x-death ---- */

static void put(struct buf *out, const void *p, size_t n)
{
    if (buf_append(out, p, n) < 0)
        abort();
}

static void put_name(struct buf *out, const char *name)
{
    uint8_t n = (uint8_t)strlen(name);
    put(out, &n, 1);
    put(out, name, n);
}

/* A string, an array and a table all begin with their type and their length. */
static void put_sized(struct buf *out, char type, struct text value)
{
    char head[5] = {type};
    wire_put32(head + 1, (uint32_t)value.n);
    put(out, head, sizeof head);
    put(out, value.p, value.n);
}

static void put_field(struct buf *out, const char *name, char type, struct text value)
{
    put_name(out, name);
    put_sized(out, type, value);
}

static void put_number(struct buf *out, const char *name, char type, uint64_t value)
{
    char field[9] = {type};
    wire_put64(field + 1, value);
    put_name(out, name);
    put(out, field, sizeof field);
}

static void put_death(struct buf *out, const struct content *c, const char *queue, enum cause cause)
{
    static const char *const reasons[] = {[CAUSE_REJECTED] = "rejected",
                                          [CAUSE_EXPIRED] = "expired",
                                          [CAUSE_DELIVERY_LIMIT] = "delivery_limit",
                                          [CAUSE_FULL] = "maxlen"};
    struct buf table = {0}, keys = {0};
    put_sized(&keys, 'S', c->routing_key);
    put_number(&table, "count", 'l', 1);
    put_field(&table, "reason", 'S', text_of(reasons[cause]));
    put_field(&table, "queue", 'S', text_of(queue));
    put_number(&table, "time", 'T', (uint64_t)clock_unix_ms() / 1000);
    put_field(&table, "exchange", 'S', c->exchange);
    put_field(&table, "routing-keys", 'A', buf_text(&keys));
    put_sized(out, 'F', buf_text(&table));
    buf_fini(&keys);
    buf_fini(&table);
}

/* RabbitMQ 4 replaces the x-death that a message was published with, and removes its expiration. */
static const struct content *dead_letter_of(struct world *w, struct entry e, enum cause cause,
                                            const char *exchange)
{
    struct buf death = {0};
    put_death(&death, e.content, e.queue == w->short_queue ? SHORT_NAME : WORK_NAME, cause);
    const struct header h = {text_of(X_DEATH), 'A', buf_text(&death)};
    struct content *out = content_edit(w, e.content,
                                       &(struct props_edit){.priority = -1,
                                                            .drop_expiration = true,
                                                            .strip = &h.name,
                                                            .n_strip = 1,
                                                            .add = &h,
                                                            .n_add = 1});
    out->exchange = text_of(exchange);
    buf_fini(&death);
    return out;
}

bool deaths_is_dead(const struct content *c)
{
    struct props props;
    struct latest_death latest;
    if (!is_back_exchange(c->exchange))
        return false;
    props_parse(&props, c->props);
    return deaths_latest(&props, &latest) && !text_is(latest.queue, QUEUE_NAME) &&
           !deaths_is_by_limit(latest.reason);
}

/* ---- the way of a dead letter ---- */

static void end(struct world *w, const struct entry *e, enum cause cause, const char *exchange)
{
    TRACE(w, "RabbitMQ: job %d ends in: %s", NUMBER(w, tasks, e->task),
          exchange != NULL ? exchange : "nothing");
    e->task->n_messages--;
    e->task->n_dropped++;
    check_end(w, e, cause, exchange);
}

/* A full intake refuses the dead letter without telling anybody. */
static void come_back(struct world *w, const struct action *e)
{
    struct entry entry = {.queue = w->work, .task = e->object, .content = e->content};
    TRACE(w, "RabbitMQ: job %d takes the way back", NUMBER(w, tasks, entry.task));
    if (rabbit_publish(w, &w->rabbit, entry.task, entry.content))
        entry.task->n_messages--;
    else
        end(w, &entry, e->a, NULL);
}

void deaths_on_dead(struct world *w, struct entry e, enum cause cause)
{
    const char *exchange = rules_in_force(w, e.queue).exchange;
    const struct queue_facts *detour = w->site->rules.detour;
    check_death(w, &e, cause);
    if (exchange != NULL && is_back_exchange(text_of(exchange)) && detour != NULL)
        exchange = strcmp(detour->dead_letter_exchange, BACK_EXCHANGE_PREFIX) != 0
                       ? detour->dead_letter_exchange
                       : NULL;
    if (exchange != NULL && is_back_exchange(text_of(exchange)))
        world_at(w, w->now + RETURN_TAKES,
                 (struct action){.run = come_back,
                                 .object = e.task,
                                 .content = dead_letter_of(w, e, cause, exchange),
                                 .a = cause});
    else if (exchange != NULL && strcmp(exchange, RETRY_EXCHANGE) == 0)
        fleet_retry(w, e);
    else
        end(w, &e, cause, exchange);
}

void deaths_on_rejected(struct world *w, const struct checkout *d)
{
    check_rejection(w, d);
    deaths_on_dead(w, d->entry, CAUSE_REJECTED);
}
