#include "cli/ops/caller.h"

#include "cli/ops/ask.h"
#include "io/amqp/channel.h"
#include "io/os/clock.h"
#include "io/os/random.h"
#include "io/amqp/uri.h"
#include "cli/common/cli.h"

#include <inttypes.h>
#include <stdlib.h>

enum { QUEUE_MAX_BYTES = 64 << 20 };

#define OPEN_WITHIN   (10 * MONO_S)
#define ANSWER_WITHIN (3 * MONO_S)
/* When no daemon is known, one with a reports queue of its own may still answer. */
#define UNKNOWN_WITHIN (1 * MONO_S)

static_assert(ANSWER_WITHIN > PEER_QUERY_OBEY_WITHIN,
              "an order expires before the caller gives up");

static bool have_all_answered(const struct caller *c)
{
    for (size_t i = 0; i < c->call.n_to; i++)
        if (peer_answers_find(&c->answers, c->call.to[i].id) == NULL)
            return false;
    return c->call.n_to > 0 ||
           (c->answers.n_answers > 0 && peer_answers_n_silent(&c->answers) == 0);
}

static void on_message(void *ctx, const struct message *m)
{
    struct caller *c = ctx;
    struct peer_answer answer;
    if (peer_answer_read(message_body(m), &answer)) {
        answer.heard_at = clock_now();
        peer_answers_add(&c->answers, &answer);
    }
    c->is_done = have_all_answered(c);
}

static void give_up(struct caller *c, const char *reason)
{
    (void)snprintf(c->problem, sizeof c->problem,
                   "the command cannot use the replicas' exchange (%.300s); it needs configure, "
                   "write and read on names that begin with '%.100s', and room for one temporary "
                   "queue",
                   reason, c->exchange);
    c->is_done = true;
}

static void on_closed(void *ctx, const struct loss *why)
{
    give_up(ctx, why->text[0] != '\0' ? why->text : loss_name(why->kind));
}

static void on_returned(void *ctx)
{
    give_up(ctx, "it was deleted");
}

static void on_open(void *ctx)
{
    struct caller *c = ctx;
    c->is_done = true;
}

/* The queue also gets the calls. So none is unroutable when no daemon runs, which RabbitMQ would count. */
static void start_listening(struct caller *c)
{
    struct inbox_options o = {
        .link = c->rabbit->link,
        .prefix = c->exchange,
        .exchange = c->exchange,
        .keys = {c->key, PEER_QUERY_KEY},
        .declares_exchange = true,
        .max_message_bytes = PEER_QUERY_MAX_BYTES,
        .max_queue_bytes = QUEUE_MAX_BYTES,
        .on_message = on_message,
        .on_open = on_open,
        .on_closed = on_closed,
        .on_returned = on_returned,
        .ctx = c,
    };
    (void)snprintf(c->key, sizeof c->key, "%016" PRIx64, c->id);
    c->is_done = false;
    inbox_init(&c->inbox, &o);
    if (link_is_up(o.link))
        inbox_bind(&c->inbox);
    if (!rabbit_run(c->rabbit, &c->is_done, OPEN_WITHIN))
        give_up(c, c->rabbit->why.msg);
}

/* An order with addressees has the property user_id, so that the replicas know who gives it. */
static struct text properties_of(const struct caller *c, char out[3 + 256])
{
    uri_login(c->rabbit->conf->amqp.uri.v[0], out + 3);
    size_t n = c->call.n_to > 0 ? strlen(out + 3) : 0;
    out[0] = 0;
    out[1] = n > 0 ? AMQP_BASIC_USER_ID_FLAG : 0;
    out[2] = (char)n;
    return (struct text){out, n > 0 ? 3 + n : 2};
}

static int send_call(struct caller *c, enum peer_query_expectation expects)
{
    char properties[3 + 256];
    struct peer_query call = c->call;
    struct buf bytes = {0};
    call.caller = c->id;
    call.round = c->answers.round;
    call.expects = expects;
    (void)snprintf(call.queue, sizeof call.queue, "%s", c->rabbit->conf->intake.queue);
    int r = peer_query_put(&bytes, &call);
    struct codec_content content = {properties_of(c, properties), {bytes.p, bytes.n}};
    if (r == 0)
        r = channel_publish(c->inbox.channel, text_of(c->exchange), text_of(PEER_QUERY_KEY),
                            &content);
    buf_fini(&bytes);
    return r;
}

bool caller_count(struct caller *c)
{
    struct queue_count reports;
    c->answers.round++;
    c->answers.n_answers = 0;
    if (!ask_count(c->rabbit, c->answers.reports_queue, &reports))
        return false;
    c->answers.n_consumers = reports.consumers;
    return true;
}

bool caller_call(struct caller *c, enum peer_query_expectation expects)
{
    if (c->problem[0] == '\0' && c->inbox.channel == NULL)
        start_listening(c);
    int r = c->problem[0] == '\0' ? send_call(c, expects) : 0;
    if (r < 0)
        give_up(c, err_name(r));
    c->is_done = c->problem[0] != '\0';
    if (!rabbit_run(c->rabbit, &c->is_done,
                    c->answers.n_consumers > 0 || c->call.n_to > 0 ? ANSWER_WITHIN
                                                                   : UNKNOWN_WITHIN))
        c->is_done = true; /* the roll shows who is silent */
    if (link_is_blocked(c->rabbit->link))
        (void)snprintf(c->problem, sizeof c->problem,
                       "RabbitMQ has a resource alarm and takes no message; end the alarm first");
    return !c->rabbit->lost;
}

bool caller_round(struct caller *c)
{
    return caller_count(c) && caller_call(c, PEER_QUERY_EXPECTS_NOTHING);
}

bool caller_order(struct caller *c, enum peer_query_order order, uint64_t only)
{
    c->call.order = order;
    c->call.n_to = 0;
    for (size_t i = 0; i < c->answers.n_answers; i++)
        if (only == 0 || c->answers.answers[i].sender == only)
            peer_query_address(&c->call, &c->answers.answers[i], clock_now());
    return caller_round(c);
}

struct caller *caller_new(struct rabbit *r, const struct conf *daemon_conf)
{
    struct caller *c = calloc(1, sizeof *c);
    const char *off = conf_replicas_off(daemon_conf);
    if (c == NULL)
        return NULL;
    c->rabbit = r;
    c->id = random_seed() | 1;
    c->answers.reports_queue = r->conf->reports.queue;
    conf_replicas_exchange(daemon_conf, c->exchange);
    if (off != NULL)
        (void)snprintf(c->problem, sizeof c->problem,
                       "%s, so the command cannot reach a running daemon; use reports.share: true "
                       "and amqp.topology: declare",
                       off);
    return c;
}

int caller_open(struct rabbit *r, const struct conf *daemon_conf, const struct conf *own,
                struct caller **out)
{
    if (rabbit_open(r, own) < 0)
        return ask_failed(r);
    *out = caller_new(r, daemon_conf);
    return *out != NULL ? CLI_OK : cli_no_memory();
}

void caller_free(struct caller *c)
{
    if (c == NULL)
        return;
    inbox_fini(&c->inbox);
    free(c);
}
