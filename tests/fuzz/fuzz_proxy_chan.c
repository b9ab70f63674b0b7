/*
 * Exercises the files of src/io/proxy without sockets: a session between a client and a RabbitMQ that
 * both say anything. The service must get each delivery back exactly once, with whatever either side
 * does, and all memory must be free at the end.
 *
 * Input: records of what (side in bit 0, kind in bits 1 and 2, method above), length, that many
 * bytes. Kinds: a method of the list with these bytes as channel and arguments; a content frame;
 * bytes as they are; and others (messages come, time passes, the client reads, the intake's state
 * changes, or a side sends a well-formed method about the intake, with the first bytes as its channel and bits).
 * A third byte makes that method name another queue: one whose service comes and goes, or one that never has a service.
 */
#include "base/err.h"
#include "fuzz/target.h"
#include "io/proxy/local.h"
#include "io/proxy/workers.h"
#include "io/proxy/permission.h"
#include "lib/proxy_world.h"

#include <string.h>

static const uint32_t methods[] = {
    AMQP_BASIC_ACK_METHOD,           AMQP_BASIC_NACK_METHOD,
    AMQP_BASIC_REJECT_METHOD,        AMQP_BASIC_CONSUME_METHOD,
    AMQP_BASIC_CONSUME_OK_METHOD,    AMQP_BASIC_DELIVER_METHOD,
    AMQP_BASIC_GET_METHOD,           AMQP_BASIC_GET_OK_METHOD,
    AMQP_BASIC_GET_EMPTY_METHOD,     AMQP_BASIC_QOS_METHOD,
    AMQP_BASIC_CANCEL_METHOD,        AMQP_BASIC_CANCEL_OK_METHOD,
    AMQP_BASIC_RECOVER_METHOD,       AMQP_BASIC_RECOVER_OK_METHOD,
    AMQP_BASIC_PUBLISH_METHOD,       AMQP_BASIC_RETURN_METHOD,
    AMQP_CHANNEL_OPEN_METHOD,        AMQP_CHANNEL_CLOSE_METHOD,
    AMQP_CHANNEL_CLOSE_OK_METHOD,    AMQP_CHANNEL_FLOW_METHOD,
    AMQP_CHANNEL_FLOW_OK_METHOD,     AMQP_QUEUE_DECLARE_METHOD,
    AMQP_QUEUE_DECLARE_OK_METHOD,    AMQP_TX_SELECT_METHOD,
    AMQP_CONNECTION_TUNE_METHOD,     AMQP_CONNECTION_TUNE_OK_METHOD,
    AMQP_CONNECTION_OPEN_METHOD,     AMQP_CONNECTION_CLOSE_METHOD,
    AMQP_CONNECTION_CLOSE_OK_METHOD, AMQP_CONNECTION_START_OK_METHOD,
    AMQP_CONNECTION_OPEN_OK_METHOD,
};

static const char *const queues[] = {"intake", "second", "other", "unserved"};

enum { METHOD, CONTENT, BYTES, OTHER };

struct input {
    const uint8_t *p;
    size_t n;
};

static void put_frame(struct buf *b, uint8_t type, struct input in, const uint32_t *method)
{
    uint8_t channel = in.n > 0 ? in.p[0] % 4 : 0;
    size_t n_args = in.n > 0 ? in.n - 1 : 0, n = n_args + (method != NULL ? 4 : 0);
    char head[11] = {(char)type, 0, (char)channel, 0, 0, (char)(n >> 8), (char)n};
    if (method != NULL)
        for (int i = 0; i < 4; i++)
            head[7 + i] = (char)(*method >> (24 - 8 * i));
    MUST(buf_append(b, head, method != NULL ? 11 : 7) == 0);
    MUST(buf_append(b, n_args > 0 ? in.p + 1 : NULL, n_args) == 0);
    MUST(buf_append(b, "\xce", 1) == 0);
}

/* A whole delivery, which may be a copy. */
static void put_delivery(struct buf *b, uint16_t ch, const char *tag, unsigned bits)
{
    struct buf props = {0};
    put_copy_props(&props, (struct copy_history){.generation = bits & 1,
                                                 .received_ms = 1,
                                                 .is_fresh = (bits & 2) != 0,
                                                 .is_rejected = (bits & 4) != 0});
    if ((bits & 8) != 0)
        put_method(b, ch, AMQP_BASIC_GET_OK_METHOD, "qbssl", (uint64_t)bits, 0U, COPIES, "", 0U);
    else
        put_method(b, ch, AMQP_BASIC_DELIVER_METHOD, "sqbss", tag, (uint64_t)bits, 0U, COPIES, "");
    put_content_with(b, ch, (struct text){props.p, props.n}, text_of("body"), 3);
    buf_fini(&props);
}

/* Random bytes rarely name the intake, or answer a trial or a sync. */
static void put_for_intake(const struct proxy_world *w, struct buf *b, uint8_t what,
                           struct input in)
{
    uint16_t ch = in.n > 0 ? 1 + in.p[0] % 3 : 1;
    unsigned bits = in.n > 1 ? in.p[1] : 0;
    const char *tag = (bits & 0x80) != 0 ? "" : (bits & 0x40) != 0 ? "d" : "c";
    if ((bits & 0xc0) == 0xc0)
        tag = proxy_world_trial(w, ch);
    const char *queue = queues[in.n > 2 ? in.p[2] % ARRAY_SIZE(queues) : 0];
    switch (what % 18) {
    case 0: put_method(b, ch, AMQP_BASIC_CONSUME_METHOD, "wssbt", 0U, queue, tag, bits); break;
    case 1: put_method(b, ch, AMQP_BASIC_GET_METHOD, "wsb", 0U, queue, bits); break;
    case 2: put_method(b, ch, AMQP_QUEUE_PURGE_METHOD, "wsb", 0U, queue, bits); break;
    case 3: put_method(b, ch, AMQP_QUEUE_DELETE_METHOD, "wsb", 0U, queue, bits); break;
    case 4: put_method(b, ch, AMQP_QUEUE_PURGE_OK_METHOD, "l", bits); break;
    case 5: put_method(b, ch, AMQP_QUEUE_DELETE_OK_METHOD, "l", bits); break;
    case 6: put_method(b, ch, AMQP_TX_COMMIT_METHOD, ""); break;
    case 7: put_method(b, ch, AMQP_TX_COMMIT_OK_METHOD, ""); break;
    case 8: put_method(b, ch, AMQP_TX_ROLLBACK_METHOD, ""); break;
    case 9:
        put_method(b, ch, (bits & 1) != 0 ? AMQP_BASIC_CANCEL_METHOD : AMQP_BASIC_CANCEL_OK_METHOD,
                   "sb", tag, bits >> 1);
        break;
    case 10: put_method(b, 0, UPDATE_SECRET_METHOD, "ls", 0U, ""); break;
    case 11: put_method(b, ch, AMQP_CHANNEL_CLOSE_METHOD, "wsww", 406U, "", 0U, 0U); break;
    case 12: put_method(b, ch, AMQP_BASIC_NACK_METHOD, "qb", (uint64_t)(bits >> 2), bits); break;
    case 13: put_sync_ok(b, ch); break;
    case 14: put_delivery(b, ch, tag, bits); break;
    case 15: put_method(b, ch, AMQP_BASIC_CONSUME_OK_METHOD, "s", tag); break;
    case 16: put_method(b, ch, AMQP_QUEUE_DECLARE_METHOD, "wsbp", 0U, queue, bits, 1U); break;
    default: put_method(b, ch, AMQP_QUEUE_DECLARE_OK_METHOD, "sll", queue, 0U, 0U); break;
    }
}

enum { N_EVENTS = 8 };

static void toggle_second(struct proxy_world *w, bool may_return)
{
    if (w->second == NULL)
        MUST(proxy_world_serve_second(w) == 0);
    else if (proxy_queue_stats(w->second)->in_flight == 0)
        proxy_world_end_second(w, may_return);
}

/* An event with an argument concerns the second queue. */
static void other_for_second(struct proxy_world *w, uint8_t what, uint8_t argument)
{
    switch (what % 4) {
    case 0: proxy_world_put_second(w, w->n_messages < 1000 ? 3 : 0); break;
    case 1: toggle_second(w, argument % 2 == 1); break;
    case 2: proxy_context_end_turn(&w->context); break;
    default:
        if (w->second != NULL)
            (argument % 2 == 1 ? proxy_queue_cancel_consumers : proxy_queue_review)(w->second);
        break;
    }
}

static void other(struct proxy_world *w, uint8_t what)
{
    struct frame f;
    switch (what) {
    case 0: proxy_world_put(w, w->n_messages < 1000 ? 3 : 0); break;
    case 1:
        w->context.now += 10 * MONO_MS;
        pacing_tick(&w->context);
        MUST(proxy_context_end_returns(&w->context) > w->context.now);
        MUST(proxy_context_end_purges(&w->context) > w->context.now);
        break;
    case 2:
        while (proxy_world_take(w, SIDE_CLIENT, &f))
            continue;
        (void)session_drained(&w->session);
        break;
    case 3:
        w->draining = !w->draining;
        if (w->n_messages > 30 && !w->context.shut)
            proxy_context_shut(&w->context);
        break;
    case 4:
        w->intake.passes = !w->intake.passes;
        w->intake.is_quorum = w->n_messages % 4 >= 2;
        w->queue->times_consumers = w->n_messages % 2 != 0;
        break;
    case 5: local_review(w->queue); break;
    case 6: local_cancel_all(w->queue); break;
    default: session_enforce_timeout(&w->session, 15 * MONO_MS); break;
    }
}

/* False when the session is over. */
static bool run(struct proxy_world *w, uint8_t what, struct input in)
{
    struct buf b = {0};
    int r = 0;
    switch (what >> 1 & 3) {
    case METHOD:
        put_frame(&b, AMQP_FRAME_METHOD, in, &methods[(what >> 3) % ARRAY_SIZE(methods)]);
        break;
    case CONTENT:
        put_frame(&b, (what & 8) != 0 ? AMQP_FRAME_HEADER : AMQP_FRAME_BODY, in, NULL);
        break;
    case BYTES: MUST(buf_append(&b, in.p, in.n) == 0); break;
    default:
        if (what >> 3 < N_EVENTS && in.n > 0)
            other_for_second(w, what >> 3, in.p[0]);
        else if (what >> 3 < N_EVENTS)
            other(w, what >> 3);
        else
            put_for_intake(w, &b, (what >> 3) - N_EVENTS, in);
        break;
    }
    if (b.n > 0)
        r = proxy_world_feed(w, (what & 1) != 0 ? SIDE_UPSTREAM : SIDE_CLIENT, &b);
    else
        r = proxy_world_resume(w);
    MUST(r == 0 || r == ERR_PROTOCOL);
    MUST(r == 0 || w->session.why != NULL);
    buf_fini(&b);
    return r == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct proxy_world w;
    const struct proxy_options o = {.max_channels = 100,
                                    .max_consumers = 20,
                                    .max_connection_bytes = 2000,
                                    .unlimited_window = 5,
                                    .max_window = size % 3,
                                    .infer = size % 6 == 0};
    proxy_world_init(&w, &o);
    w.intake.own_consumers.least = 1;
    w.session.rechecks_consumers = true;
    w.intake.ack_timeout = 15 * MONO_MS;
    proxy_queue_review(w.queue);
    proxy_world_hear_offers(&w);
    toggle_second(&w, false);
    w.n_kept = size % 7;
    while (size >= 2) {
        size_t n = data[1] < size - 2 ? data[1] : size - 2;
        if (!run(&w, data[0], (struct input){data + 2, n}))
            break;
        MUST(proxy_context_move(&w.context) > w.context.now);
        (void)proxy_context_pump(&w.context);
        (void)session_window(&w.session);
        (void)proxy_queue_workers(w.queue);
        (void)workers_is_busy(&w.session);
        data += 2 + n;
        size -= 2 + n;
    }
    proxy_world_fini(&w);
    return 0;
}
