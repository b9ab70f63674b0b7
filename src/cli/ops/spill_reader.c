#include "cli/ops/spill_reader.h"

#include "cli/ops/unforward.h"
#include "io/amqp/channel.h"

#include <stdlib.h>

struct reader_lane {
    struct spill_reader *reader;
    const char *name;
    struct channel *channel; /* NULL if the queue does not exist */
    struct spilled *jobs;    /* delivered and not acknowledged, the oldest first */
    size_t n_jobs, n_taken;
    uint64_t n_to_come;
    bool awaits_reply;
};

struct spill_reader {
    struct rabbit *rabbit;
    const char *login;
    uint16_t batch;
    bool is_work_queue;
    struct reader_lane lanes[SPILL_QUEUES];
    bool has_news;
    struct err why; /* its code is 0 until something has failed */
};

#define FOR_EACH_LANE(l, s) \
    for (struct reader_lane *l = (s)->lanes; l < (s)->lanes + SPILL_QUEUES; l++)

/* ---- what RabbitMQ says ---- */

static void fail(struct reader_lane *l, int code, const char *why)
{
    if (l->reader->why.code == 0)
        err_set(&l->reader->why, code, "'%.120s': %s", l->name, why);
    l->reader->has_news = true;
}

static void on_closed(void *ctx, const struct loss *why)
{
    fail(ctx, why->kind == LOSS_CHANNEL ? ERR_REFUSED : ERR_LOST, why->text);
}

static void on_cancel(void *ctx)
{
    fail(ctx, ERR_REFUSED, "the queue was deleted, or its node is down");
}

/* What a daemon has not spilled has the lane's name as its routing key. It gets the intake's instead. */
static struct message *readdressed(const struct message *m, const char *intake)
{
    struct message_address address = {text_of(""), text_of(intake)};
    struct props props = message_props(m);

    return message_with_body(0, &address, props_raw(&props), message_body(m));
}

/* Takes `m`. The result has no message if memory is short. */
static struct spilled restore(const struct reader_lane *l, struct message *m)
{
    const struct spill_reader *s = l->reader;
    const struct conf *conf = s->rabbit->conf;
    struct copy_route route = {text_of(l->name), text_of(""), text_of(s->login),
                               .is_spill_queue = true};
    struct copy_restored restored = {0};
    if (s->is_work_queue)
        restored.message =
            unforward_message(m, conf->intake.queue, conf->work.impersonate ? NULL : s->login);
    else if (copy_restore(m, &route, &restored) == 0 && restored.message == NULL)
        restored.message = m;
    struct spilled job = {restored.message, restored.history, .is_plain = s->is_work_queue};
    if (job.message != m)
        message_free(m);
    m = job.message;
    if (m != NULL && text_equal(message_routing_key(m), route.queue)) {
        job.message = readdressed(m, conf->intake.queue);
        job.is_plain = true;
        message_free(m);
    }
    return job;
}

static void on_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    struct reader_lane *l = ctx;
    l->reader->has_news = true;
    if (l->n_to_come == 0 || l->n_jobs == l->reader->batch) {
        l->n_to_come = 0; /* an acknowledgement of several must never cover this one */
        message_free(m);
        return;
    }
    struct spilled job = restore(l, m);
    if (job.message == NULL) {
        l->n_to_come = 0;
        fail(l, ERR_NOMEM, err_name(ERR_NOMEM));
        return;
    }
    job.tag = tag;
    l->n_to_come--;
    l->jobs[l->n_jobs++] = job;
}

static void on_reply(void *ctx, const amqp_method_t *reply)
{
    struct reader_lane *l = ctx;
    l->awaits_reply = false;
    l->reader->has_news = true;
    if (reply->id == AMQP_QUEUE_DECLARE_OK_METHOD &&
        ((const amqp_queue_declare_ok_t *)reply->decoded)->consumer_count > 1)
        fail(l, ERR_REFUSED, "it has another consumer now; stop harbingerd first");
}

/* ---- waiting ---- */

static bool any(struct spill_reader *s, bool (*holds)(const struct reader_lane *l))
{
    FOR_EACH_LANE (l, s)
        if (holds(l))
            return true;
    return false;
}

static bool awaits_reply(const struct reader_lane *l)
{
    return l->awaits_reply;
}

static bool awaits_jobs(const struct reader_lane *l)
{
    return l->n_to_come > 0 && l->n_jobs < l->reader->batch;
}

/* Returns false after a failure, or if RabbitMQ was silent for so long. */
static bool wait_while(struct spill_reader *s, bool (*holds)(const struct reader_lane *l),
                       mono_t silence)
{
    while (s->why.code == 0 && any(s, holds)) {
        s->has_news = false;
        if (!rabbit_run(s->rabbit, &s->has_news, silence))
            return false;
    }
    if (s->why.code != 0)
        s->rabbit->why = s->why;
    return s->why.code == 0;
}

static bool await_replies(struct spill_reader *s)
{
    return wait_while(s, awaits_reply, s->rabbit->conf->amqp.confirm_timeout);
}

/* ---- batches ---- */

bool spill_reader_fill(struct spill_reader *s)
{
    if (!await_replies(s))
        return false;
    if (wait_while(s, awaits_jobs, ASK_SILENCE_FOR))
        return true;
    FOR_EACH_LANE (l, s)
        if (awaits_jobs(l))
            l->n_to_come = 0;
    return s->why.code == 0 && !s->rabbit->lost;
}

static struct reader_lane *oldest_lane(struct spill_reader *s)
{
    struct reader_lane *oldest = NULL;
    FOR_EACH_LANE (l, s)
        if (l->n_taken < l->n_jobs &&
            (oldest == NULL || l->jobs[l->n_taken].history.received_ms <
                                   oldest->jobs[oldest->n_taken].history.received_ms))
            oldest = l;
    return oldest;
}

struct spilled *spill_reader_peek(struct spill_reader *s)
{
    struct reader_lane *l = oldest_lane(s);
    return l != NULL ? &l->jobs[l->n_taken] : NULL;
}

void spill_reader_take(struct spill_reader *s)
{
    oldest_lane(s)->n_taken++;
}

static int send_ack(const struct reader_lane *l, size_t job, bool multiple)
{
    amqp_basic_ack_t ack = {.delivery_tag = l->jobs[job].tag, .multiple = multiple};
    return channel_send(l->channel, AMQP_BASIC_ACK_METHOD, &ack);
}

/* The passive declaration follows the acks on their channel, and also counts the consumers. */
static int acknowledge(struct reader_lane *l)
{
    amqp_queue_declare_t count = {.queue = lib_string(l->name), .passive = true};
    size_t n_in_a_row = 0;
    while (n_in_a_row < l->n_taken && l->jobs[n_in_a_row].is_moved)
        n_in_a_row++;
    int r = n_in_a_row > 0 ? send_ack(l, n_in_a_row - 1, true) : 0;
    for (size_t i = n_in_a_row; r == 0 && i < l->n_taken; i++)
        r = l->jobs[i].is_moved ? send_ack(l, i, false) : 0;
    for (size_t i = 0; i < l->n_taken; i++)
        message_free(l->jobs[i].message);
    l->n_jobs -= l->n_taken;
    memmove(l->jobs, l->jobs + l->n_taken, l->n_jobs * sizeof *l->jobs);
    l->n_taken = 0;
    l->awaits_reply = true;
    return r < 0 ? r : channel_call(l->channel, AMQP_QUEUE_DECLARE_METHOD, &count, on_reply);
}

bool spill_reader_acknowledge(struct spill_reader *s)
{
    FOR_EACH_LANE (l, s) {
        int r = l->n_taken > 0 ? acknowledge(l) : 0;
        if (r < 0)
            fail(l, r, err_name(r));
    }
    return await_replies(s);
}

/* ---- life cycle ---- */

static int subscribe(struct reader_lane *l)
{
    struct channel_options o = {.max_message_bytes = (uint64_t)512 << 20,
                                .on_closed = on_closed,
                                .on_delivery = on_delivery,
                                .on_cancel = on_cancel,
                                .ctx = l};
    amqp_basic_qos_t qos = {.prefetch_count = l->reader->batch};
    amqp_basic_consume_t consume = {.queue = lib_string(l->name),
                                    .consumer_tag = lib_string("harbinger.restore"),
                                    .exclusive = true};
    struct conn *conn = link_conn(l->reader->rabbit->link);
    l->jobs = calloc(l->reader->batch, sizeof *l->jobs);
    l->awaits_reply = true;
    int r = l->jobs == NULL ? ERR_NOMEM
            : conn == NULL  ? ERR_LOST
                            : channel_new(conn, &o, &l->channel);
    if (r == 0)
        r = channel_call(l->channel, AMQP_BASIC_QOS_METHOD, &qos, NULL);
    return r < 0 ? r : channel_call(l->channel, AMQP_BASIC_CONSUME_METHOD, &consume, on_reply);
}

struct spill_reader *spill_reader_new(struct rabbit *r, const struct spill_queues *queues,
                                      const char *login, uint16_t batch)
{
    struct spill_reader *s = malloc(sizeof *s);
    if (s == NULL)
        return NULL;
    *s = (struct spill_reader){
        .rabbit = r, .login = login, .batch = batch, .is_work_queue = queues->is_work_queue};
    for (unsigned i = 0; i < SPILL_QUEUES; i++) {
        struct reader_lane *l = &s->lanes[i];
        *l = (struct reader_lane){
            .reader = s, .name = queues->names[i], .n_to_come = queues->lanes[i].ready};
        int code = queues->lanes[i].exists ? subscribe(l) : 0;
        if (code < 0)
            fail(l, code, err_name(code));
    }
    return s;
}

void spill_reader_free(struct spill_reader *s)
{
    if (s == NULL)
        return;
    FOR_EACH_LANE (l, s) {
        channel_free(l->channel);
        for (size_t i = 0; i < l->n_jobs; i++)
            message_free(l->jobs[i].message);
        free(l->jobs);
    }
    free(s);
}
