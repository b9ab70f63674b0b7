/* Decides how the parked queue can be walked without costing a message (parked.h). Takes none. */
#include "cli/common/cli.h"
#include "cli/ops/parked.h"
#include "cli/ops/sender.h"
#include "io/amqp/channel.h"
#include "io/amqp/topology.h"

#include <string.h>

struct guard_attempt {
    bool done, accepted;
};

static void on_consuming(void *ctx, const amqp_method_t *reply)
{
    struct guard_attempt *attempt = ctx;
    attempt->done = attempt->accepted = true;
}

static void on_trial_closed(void *ctx, const struct loss *why)
{
    struct guard_attempt *attempt = ctx;
    attempt->done = true;
    attempt->accepted = strstr(why->text, "type rabbit_quorum_queue") == NULL;
}

static void on_trial_delivery(void *ctx, uint64_t tag, bool redelivered, struct message *m)
{
    message_free(m);
}

/* Checks the user's word that the queue is classic. Only a stream accepts a consumer with x-stream-offset, and the refusal
 * of another queue ends with its type (RabbitMQ 3.10 to 4.3). Any other refusal is left for the walk to report. */
static bool is_surely_quorum(struct parked *p)
{
    struct guard_attempt attempt = {.accepted = true};
    struct channel_options o = {.max_message_bytes = PARKED_MAX_BYTES,
                                .on_closed = on_trial_closed,
                                .on_delivery = on_trial_delivery,
                                .ctx = &attempt};
    amqp_basic_qos_t qos = {.prefetch_count = 1};
    amqp_table_entry_t offset = {.key = lib_string("x-stream-offset"),
                                 .value.kind = AMQP_FIELD_KIND_I32};
    amqp_basic_consume_t consume = {.queue = lib_string(p->conf.parked.queue),
                                    .arguments = {1, &offset}};
    struct conn *conn = link_conn(p->rabbit.link);
    struct channel *ch = NULL;
    if (conn != NULL && channel_new(conn, &o, &ch) == 0 &&
        channel_call(ch, AMQP_BASIC_QOS_METHOD, &qos, NULL) == 0 &&
        channel_call(ch, AMQP_BASIC_CONSUME_METHOD, &consume, on_consuming) == 0 &&
        !rabbit_run(&p->rabbit, &attempt.done, p->conf.amqp.confirm_timeout))
        attempt.accepted = false;
    channel_free(ch);
    return !attempt.accepted;
}

/* A connection that has published during an alarm is blocked, and the trial's message must be back in its
 * place before the walk begins. A new connection settles both. */
static bool reconnect(struct parked *p)
{
    rabbit_close(&p->rabbit);
    return rabbit_open(&p->rabbit, &p->conf) == 0;
}

static int refuse(const struct parked *p, bool quorum, const struct err *why)
{
    fprintf(stderr,
            "harbinger: '%s' %s, which drops a message that is returned to it too often. Its "
            "messages can only be looked at by publishing them again, and that fails: %s. Nothing "
            "was taken. Grant write permission on amq.default, or wait until the alarm is over%s\n",
            p->conf.parked.queue, quorum ? "is a quorum queue" : "may be a quorum queue", why->msg,
            quorum ? "" : "; if it is a classic queue, add --yes");
    return CLI_FAILED;
}

int parked_choose_way(struct parked *p, const struct args *w)
{
    struct queue_facts facts = {0};
    struct err why = {0};
    if (p->n_there == 0)
        return CLI_OK;
    if (!ask_facts(&p->rabbit, p->conf.parked.queue, &facts))
        return ask_failed(&p->rabbit);
    if (facts.type == TOPOLOGY_CLASSIC || facts.type == TOPOLOGY_STREAM)
        return CLI_OK;
    p->rotates = sender_can_publish(&p->rabbit, p->conf.parked.queue, &why);
    if (p->rotates)
        return CLI_OK;
    if (facts.type == TOPOLOGY_QUORUM || !args_given(w, "yes"))
        return refuse(p, facts.type == TOPOLOGY_QUORUM, &why);
    if (!reconnect(p))
        return ask_failed(&p->rabbit);
    if (is_surely_quorum(p))
        return refuse(p, true, &why);
    return reconnect(p) ? CLI_OK : ask_failed(&p->rabbit);
}
