#include "cli/ops/parked_rotate.h"

#include "cli/common/cli.h"
#include "cli/ops/parked_copy.h"
#include "cli/ops/sender.h"
#include "io/amqp/channel.h"
#include "base/num.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define BATCH_BYTES  ((size_t)256 << 20)
#define TAKE_AT_ONCE 64

struct taken {
    struct message *message;
    uint64_t tag;
    enum sent copy;
    bool removed; /* the caller has put it elsewhere */
};

struct rotation {
    struct parked *p;
    struct channel *ch;
    struct sender sender;
    struct buf props;

    struct taken *batch; /* room for PARKED_MAX */
    size_t n, n_wanted, bytes;
    size_t group, group_end; /* the part of the batch that is being put back */
    uint32_t serial;         /* of the batch, for delivery ids */
    uint64_t n_taken;        /* in all batches */
    bool arrived, answered;  /* what the loop is run for */
    bool exhausted;          /* the queue had fewer messages than were wanted */

    char overflow[256];
    uint64_t n_overflowed, n_returned;
    struct err why_returned;
};

/* ---- taking ---- */

static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct rotation *r = ctx;
    if (r->n == PARKED_MAX) { /* only if the server ignores the prefetch */
        message_free(m);
        return;
    }
    r->batch[r->n++] = (struct taken){.message = m, .tag = tag};
    r->n_taken++;
    r->bytes += message_bytes(m);
    r->arrived = true;
}

static void on_closed(void *ctx, const struct loss *why)
{
    struct rotation *r = ctx;
    err_set(&r->p->rabbit.why, why->kind == LOSS_CHANNEL ? ERR_REFUSED : ERR_LOST, "%s", why->text);
    r->p->rabbit.lost = true;
}

static void on_cancel(void *ctx)
{
    on_closed(ctx, &(struct loss){.kind = LOSS_CHANNEL, .text = "the parked queue was deleted"});
}

static void on_answer(void *ctx, const amqp_method_t *reply)
{
    struct rotation *r = ctx;
    r->answered = true;
}

/* Takes exactly `count` messages if there are so many: the consumer is cancelled with its prefetch full, before
 * an ack could make room for another. False when RabbitMQ failed. */
static bool take(struct rotation *r, uint16_t count)
{
    struct rabbit *rabbit = &r->p->rabbit;
    char tag[40];
    snprintf(tag, sizeof tag, "parked-%" PRIu64, r->n_taken);
    amqp_basic_qos_t qos = {.prefetch_count = count};
    amqp_basic_consume_t consume = {.queue = lib_string(r->p->conf.parked.queue),
                                    .consumer_tag = lib_string(tag)};
    amqp_basic_cancel_t cancel = {.consumer_tag = consume.consumer_tag};
    r->n_wanted = r->n + count;
    if (channel_call(r->ch, AMQP_BASIC_QOS_METHOD, &qos, NULL) < 0 ||
        channel_call(r->ch, AMQP_BASIC_CONSUME_METHOD, &consume, NULL) < 0)
        return false;
    while (r->n < r->n_wanted && !r->exhausted) {
        r->arrived = false;
        r->exhausted = !rabbit_run(rabbit, &r->arrived, ASK_SILENCE_FOR);
    }
    r->answered = false;
    return !rabbit->lost &&
           channel_call(r->ch, AMQP_BASIC_CANCEL_METHOD, &cancel, on_answer) == 0 &&
           rabbit_run(rabbit, &r->answered, r->p->conf.amqp.confirm_timeout);
}

static bool has_more(const struct rotation *r)
{
    return !r->exhausted && r->n_taken < r->p->n_there;
}

static bool take_batch(struct rotation *r)
{
    while (has_more(r) && r->bytes < BATCH_BYTES && r->n + TAKE_AT_ONCE <= PARKED_MAX) {
        uint64_t left = r->p->n_there - r->n_taken;
        if (!take(r, (uint16_t)minimum(left, TAKE_AT_ONCE)))
            return false;
    }
    /* Without a count, a second batch could not tell the copies from the rest. */
    if (r->p->n_there == PARKED_UNCOUNTED)
        r->p->n_there = r->n_taken;
    return true;
}

/* ---- putting back ---- */

static bool is_safe(const struct taken *t)
{
    return t->removed || t->copy == SENT_CONFIRMED;
}

static size_t count_unsafe(const struct rotation *r)
{
    size_t n = 0;
    for (size_t i = r->group; i < r->group_end; i++)
        n += !is_safe(&r->batch[i]);
    return n;
}

static void send_copy(struct rotation *r, struct taken *t, const char *queue)
{
    int code = PUBLISHER_TOO_BIG;
    for (int form = 0; form < PARKED_COPY_N_FORMS && code == PUBLISHER_TOO_BIG; form++) {
        buf_reset(&r->props);
        /* The overflow queue is classic, so a restart would drop a transient job there. */
        bool persist = strcmp(queue, r->overflow) == 0;
        if (parked_copy_props(t->message, (enum parked_copy_form)form, persist, &r->props) < 0)
            return;
        struct publish copy = {.routing_key = text_of(queue),
                               .props = {r->props.p, r->props.n},
                               .body = message_body(t->message)};
        code = sender_send(&r->sender, &copy, &t->copy);
    }
}

/* Copies the group's messages that still need it, and returns how many do afterwards. Each call has a channel of
 * its own, because a quorum queue that has refused a channel goes on doing so until it has shrunk by a fifth. */
static size_t copy_group(struct rotation *r, const char *queue)
{
    if (count_unsafe(r) == 0)
        return 0;
    if (sender_open(&r->sender, &r->p->rabbit, PARKED_GROUP)) {
        for (size_t i = r->group; i < r->group_end; i++)
            if (!is_safe(&r->batch[i]))
                send_copy(r, &r->batch[i], queue);
        sender_wait(&r->sender);
    }
    if (r->sender.why.code != 0)
        r->why_returned = r->sender.why;
    sender_close(&r->sender);
    return count_unsafe(r);
}

static bool was_nacked(const struct rotation *r)
{
    for (size_t i = r->group; i < r->group_end; i++)
        if (r->batch[i].copy == SENT_NACKED)
            return true;
    return false;
}

static bool declare_overflow(struct rotation *r)
{
    amqp_table_entry_t type = {
        .key = lib_string("x-queue-type"),
        .value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = lib_string("classic")}};
    amqp_queue_declare_t declare = {
        .queue = lib_string(r->overflow), .durable = true, .arguments = {1, &type}};
    return rabbit_call(&r->p->rabbit, AMQP_QUEUE_DECLARE_METHOD, &declare, NULL, NULL);
}

/* One ack covers a group where it can: a quorum queue holds back many single acks, and forgets them when the
 * channel closes. */
static void acknowledge_group(struct rotation *r)
{
    bool at_once = r->n_returned == 0;
    for (size_t i = at_once ? r->group_end - 1 : r->group; i < r->group_end; i++) {
        amqp_basic_ack_t ack = {.delivery_tag = r->batch[i].tag, .multiple = at_once};
        if (is_safe(&r->batch[i]) && channel_send(r->ch, AMQP_BASIC_ACK_METHOD, &ack) < 0)
            return;
    }
}

static void put_group_back(struct rotation *r)
{
    const char *queue = r->p->conf.parked.queue;
    size_t left = copy_group(r, queue);
    if (was_nacked(r))
        left = copy_group(r, queue);
    if (was_nacked(r) && declare_overflow(r)) {
        size_t before = left;
        left = copy_group(r, r->overflow);
        r->n_overflowed += before - left;
    }
    r->n_returned += left;
    acknowledge_group(r);
}

/* ---- the walk ---- */

static void show(struct rotation *r, size_t from, size_t to)
{
    struct parked *p = r->p;
    for (size_t i = from; i < to && p->n_seen < p->last; i++)
        p->each(p->ctx, ++p->n_seen, (struct delivery_id){.slot = (uint32_t)i, .serial = r->serial},
                r->batch[i].message);
}

bool parked_rotate_remove(struct rotation *r, struct delivery_id id)
{
    if (id.serial != r->serial || id.slot < r->group || id.slot >= r->group_end)
        return false;
    r->batch[id.slot].removed = true;
    return true;
}

static void put_batch_back(struct rotation *r, bool removes)
{
    struct parked *p = r->p;
    for (r->group = 0; r->group < r->n && !p->rabbit.lost; r->group = r->group_end) {
        r->group_end = minimum(r->group + PARKED_GROUP, r->n);
        if (removes && p->n_seen < p->last) {
            show(r, r->group, r->group_end);
            parked_await_pending(p);
            if (p->n_pending > 0)
                p->last = p->n_seen;
        }
        /* During an alarm each further group would only wait for its timeout. */
        if (r->n_returned > 0 && link_is_blocked(p->rabbit.link))
            r->n_returned += count_unsafe(r);
        else
            put_group_back(r);
    }
}

/* Acks are written at the end of a turn of the loop, and have arrived when a later call is answered. */
static bool flush_acks(struct rotation *r)
{
    amqp_basic_qos_t qos = {.prefetch_count = 1};
    r->answered = false;
    return channel_call(r->ch, AMQP_BASIC_QOS_METHOD, &qos, on_answer) == 0 &&
           rabbit_run(&r->p->rabbit, &r->answered, r->p->conf.amqp.confirm_timeout);
}

/* Signals wait while messages are held, for an exit would return them. False when RabbitMQ failed. */
static bool rotate_batch(struct rotation *r, bool removes)
{
    static const int deferred[] = {SIGINT, SIGTERM, SIGHUP, SIGTSTP};
    sigset_t blocked, before;
    sigemptyset(&blocked);
    for (size_t i = 0; i < ARRAY_SIZE(deferred); i++)
        sigaddset(&blocked, deferred[i]);
    sigprocmask(SIG_BLOCK, &blocked, &before);
    bool done = take_batch(r);
    put_batch_back(r, removes);
    done = done && (link_is_blocked(r->p->rabbit.link) || flush_acks(r));
    sigprocmask(SIG_SETMASK, &before, NULL);

    if (done && !removes)
        show(r, 0, r->n);
    for (size_t i = 0; i < r->n; i++)
        message_free(r->batch[i].message);
    r->n = r->bytes = r->group = r->group_end = 0;
    r->serial++;
    return done;
}

static int report(const struct rotation *r)
{
    const char *queue = r->p->conf.parked.queue;
    if (r->n_overflowed > 0)
        fprintf(stderr,
                "harbinger: '%s' is over its length limit, so its newest %" PRIu64
                " messages are now in '%s'; reach them with --set parked.queue=%s\n",
                queue, r->n_overflowed, r->overflow, r->overflow);
    if (r->n_returned == 0)
        return CLI_OK;
    fprintf(stderr,
            "harbinger: %" PRIu64 " messages could not be published to '%s' again: %s. They were "
            "returned, which counts against the queue's delivery limit; fix that before you look "
            "again\n",
            r->n_returned, queue, r->why_returned.msg);
    return CLI_FAILED;
}

int parked_rotate(struct parked *p, bool removes)
{
    struct rotation r = {.p = p, .batch = calloc(PARKED_MAX, sizeof *r.batch)};
    struct channel_options o = {.max_message_bytes = PARKED_MAX_BYTES,
                                .on_closed = on_closed,
                                .on_delivery = on_delivery,
                                .on_cancel = on_cancel,
                                .ctx = &r};
    struct conn *conn = link_conn(p->rabbit.link);
    if (r.batch == NULL)
        return cli_no_memory();
    snprintf(r.overflow, sizeof r.overflow, "%.246s.overflow", p->conf.parked.queue);
    p->rotation = &r;
    bool done = conn != NULL && channel_new(conn, &o, &r.ch) == 0;
    while (done && has_more(&r) && r.n_returned == 0)
        done = rotate_batch(&r, removes);
    p->rotation = NULL;
    channel_free(r.ch);
    buf_fini(&r.props);
    free(r.batch);
    int code = report(&r);
    return done ? code : ask_failed(&p->rabbit);
}
