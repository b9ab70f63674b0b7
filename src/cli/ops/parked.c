#include "cli/ops/parked.h"

#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/ops/parked_rotate.h"
#include "core/pipeline/id.h"
#include "io/amqp/codec.h"
#include "io/amqp/header_names.h"
#include "cli/ops/ask.h"

#include <inttypes.h>
#include <string.h>

#define SMALL_BODY_BYTES 4096

/* The queue does not exist until a job is parked. */
static bool count(struct parked *p)
{
    struct queue_count count;
    if (ask_count(&p->rabbit, p->conf.parked.queue, &count)) {
        p->n_there = count.ready;
        return true;
    }
    /* RabbitMQ 4.2.6 and 4.3.0 answer only users with the configure permission. */
    p->n_there = PARKED_UNCOUNTED;
    return p->rabbit.refused_with == AMQP_ACCESS_REFUSED;
}

int parked_open(struct parked *p, const struct args *w)
{
    int code = queue_load_one(w, true, &p->conf);
    return code == CLI_OK ? parked_connect(p, w) : code;
}

int parked_connect(struct parked *p, const struct args *w)
{
    p->conf.amqp.frame_max =
        CODEC_FRAME_MOST; /* whatever was parked must fit when it is published */
    if (rabbit_open(&p->rabbit, &p->conf) < 0 || !count(p))
        return ask_failed(&p->rabbit);
    return parked_choose_way(p, w);
}

void parked_close(struct parked *p)
{
    if (p->consumer != NULL)
        consumer_flush(p->consumer); /* else what was acknowledged last would go back as well */
    consumer_free(p->consumer);
    p->consumer = NULL;
    rabbit_close(&p->rabbit);
    conf_fini(&p->conf);
}

static void on_delivery(void *ctx, struct delivery_id id, bool redelivered, struct message *m)
{
    struct parked *p = ctx;
    if (p->n_seen >= p->last) {
        message_free(m); /* it goes back */
        return;
    }
    p->each(p->ctx, ++p->n_seen, id, m);
    message_free(m);
    p->over = p->n_seen >= p->last && p->n_pending == 0;
}

bool parked_remove(struct parked *p, struct delivery_id id)
{
    if (p->rotates)
        return p->rotation != NULL && parked_rotate_remove(p->rotation, id);
    return consumer_ack(p->consumer, id) == 0;
}

void parked_await_pending(struct parked *p)
{
    uint64_t before;
    do {
        before = p->n_pending;
        p->settled = p->n_pending == 0;
    } while (!rabbit_run(&p->rabbit, &p->settled, p->conf.amqp.confirm_timeout) &&
             !p->rabbit.lost && p->n_pending != before);
}

void parked_settled(struct parked *p)
{
    p->n_pending--;
    p->settled = p->n_pending == 0;
    p->over = p->n_seen >= p->last && p->n_pending == 0;
}

static void on_consumer_down(void *ctx, const struct loss *why)
{
    struct parked *p = ctx;
    bool refused = why->kind == LOSS_CHANNEL || why->kind == LOSS_CANCEL;
    err_set(&p->rabbit.why, refused ? ERR_REFUSED : ERR_LOST, "%s", why->text);
    p->rabbit.lost = true;
}

/* Until it is over, or nothing moves. */
static void wait(struct parked *p)
{
    uint64_t seen, pending;
    do {
        seen = p->n_seen;
        pending = p->n_pending;
        mono_t limit = pending > 0 ? p->conf.amqp.confirm_timeout : ASK_SILENCE_FOR;
        if (rabbit_run(&p->rabbit, &p->over, limit) || p->rabbit.lost)
            return;
    } while (p->n_seen != seen || p->n_pending != pending);
}

int parked_walk(struct parked *p, const struct parked_walk *w)
{
    struct consumer_options o = {
        .queue = p->conf.parked.queue,
        .prefetch = w->prefetch,
        .max_message_bytes = w->without_bodies ? SMALL_BODY_BYTES : 0,
        .cut_larger = w->without_bodies,
        .on_delivery = on_delivery,
        .on_down = on_consumer_down,
        .ctx = p,
    };
    p->last = minimum(w->last, p->n_there);
    if (p->last == 0)
        return CLI_OK;
    if (p->rotates)
        return parked_rotate(p, w->removes);
    if (p->n_there == PARKED_UNCOUNTED && p->last > PARKED_MAX)
        p->last = PARKED_MAX; /* redriven jobs may be parked again without end */
    if (consumer_new(p->rabbit.link, &o, &p->consumer) < 0)
        return cli_no_memory();
    wait(p);
    if (p->n_there == PARKED_UNCOUNTED)
        p->n_there = p->n_seen;
    return p->rabbit.lost ? ask_failed(&p->rabbit) : CLI_OK;
}

static uint64_t number_of(const char *operand)
{
    uint64_t number;
    return num_parse_u64(operand, strlen(operand), &number) == 0 ? number : 0;
}

struct parked_walk parked_walk_to(const char *operand)
{
    uint64_t number = number_of(operand);
    return (struct parked_walk){.last = number > 0 && number < PARKED_MAX ? number : PARKED_MAX,
                                .prefetch = PARKED_MAX};
}

struct parked_name parked_name_of(const struct message *m)
{
    struct props props = message_props(m);
    struct parked_name name = {.id = props_header_text(&props, text_of(X_HARBINGER_ID))};
    name.key = id_cut_key(&name.id);
    if (name.key.n == 0)
        name.key = props_header_text(&props, text_of(X_HARBINGER_KEY));
    return name;
}

bool parked_is(const char *operand, uint64_t number, const struct message *m)
{
    uint64_t wanted = number_of(operand);
    struct text id = parked_name_of(m).id, wanted_id = text_of(operand);
    (void)id_cut_key(&wanted_id);
    return wanted > 0 ? wanted == number : id.n > 0 && text_equal(id, wanted_id);
}

int parked_none(const struct parked *p, const char *operand)
{
    fprintf(stderr, "harbinger: there is no message '%s' in '%s', which has %" PRIu64 "\n", operand,
            p->conf.parked.queue, p->n_there);
    return CLI_NOT_FOUND;
}
