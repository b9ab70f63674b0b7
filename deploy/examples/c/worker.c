/* A RabbitMQ worker that tells Harbinger how long each job took, with librabbitmq's blocking calls:
 *
 *     worker [AMQP-URI [QUEUE [WORK-QUEUE]]]
 *
 * Given both queues, it takes jobs from QUEUE only while Harbinger does not. A lost connection or a
 * missing QUEUE ends it, and its supervisor starts it again. While WORK-QUEUE is missing or its node
 * is down, it goes on with QUEUE. With the file that `harbinger init` writes, WORK-QUEUE is
 * harbinger.work.QUEUE. */
#include "harbinger_report.h"

#if __has_include(<rabbitmq-c/tcp_socket.h>)
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp_tcp_socket.h>
#endif

#include <err.h>
#include <math.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/time.h>
#define MUST(x) ((x) ? (void)0 : errx(1, "failed: %s", #x))
enum {
    WORK_CHANNEL = 2,
    RETRY_MS = 2000
};                                 /* a refusal closes the channel, so QUEUE has channel 1 */
static volatile sig_atomic_t stop; /* the current job is finished first */
static void on_term(int sig)
{
    stop = sig;
}

/* The work itself: yours goes here. These jobs carry the milliseconds to sleep. */
static const char *handle(amqp_bytes_t body)
{
    double ms;
    char text[64];
    snprintf(text, sizeof text, "%.*s", (int)body.len, (const char *)body.bytes);
    if (sscanf(text, " { \"ms\" : %lf", &ms) != 1)
        return "error";
    struct timespec t = {(time_t)(ms / 1e3), (long)(ms * 1e6) % 1000000000};
    while (nanosleep(&t, &t) != 0)
        continue;
    return "ok";
}

static amqp_connection_state_t open_link(const char *uri)
{
    /* Else RabbitMQ does not say when the queue is gone, or the node that has it. */
    amqp_table_entry_t notify = {amqp_cstring_bytes("consumer_cancel_notify"),
                                 {AMQP_FIELD_KIND_BOOLEAN, {.boolean = 1}}};
    amqp_table_entry_t able = {amqp_cstring_bytes("capabilities"),
                               {AMQP_FIELD_KIND_TABLE, {.table = {1, &notify}}}};
    struct amqp_connection_info to;
    amqp_connection_state_t c = amqp_new_connection();
    char copy[500]; /* `to` points into it */
    MUST(snprintf(copy, sizeof copy, "%s", uri) < (int)sizeof copy && !amqp_parse_url(copy, &to));
    amqp_rpc_reply_t r = {0};
    if (amqp_socket_open(amqp_tcp_socket_new(c), to.host, to.port) == 0)
        r = amqp_login_with_properties(c, to.vhost, 0, 131072, 0, &(amqp_table_t){1, &able},
                                       AMQP_SASL_METHOD_PLAIN, to.user, to.password);
    if (r.reply_type != AMQP_RESPONSE_NORMAL)
        errx(1, "%s port %d: no login as %s to '%s'", to.host, to.port, to.user, to.vhost);
    MUST(amqp_channel_open(c, 1));
    return c;
}

static void subscribe(amqp_connection_state_t c, const char *queue, int priority)
{
    amqp_table_entry_t argument = {amqp_cstring_bytes("x-priority"),
                                   {AMQP_FIELD_KIND_I32, {.i32 = priority}}};
    if (!amqp_basic_consume(c, 1, amqp_cstring_bytes(queue), amqp_empty_bytes, 0, 0, 0,
                            (amqp_table_t){priority != 0, &argument}))
        errx(1, "queue '%s' cannot be consumed: has harbingerd made it?", queue);
}

/* Does not wait for the answers, because RabbitMQ can take a minute to refuse a queue whose node is down. */
static void ask_for_work_queue(amqp_connection_state_t c, const char *queue)
{
    amqp_basic_qos_t qos = {.prefetch_count = 1};
    amqp_basic_consume_t consume = {.queue = amqp_cstring_bytes(queue)};
    MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_CHANNEL_OPEN_METHOD, &(amqp_channel_open_t){0}));
    MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_BASIC_QOS_METHOD, &qos));
    MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_BASIC_CONSUME_METHOD, &consume));
}

/* Handles a frame that is not a job. Returns whether RabbitMQ has closed the work queue's channel. */
static bool read_notice(amqp_connection_state_t c, const char *work_queue)
{
    amqp_frame_t frame;
    MUST(!amqp_simple_wait_frame(c, &frame));
    if (frame.channel != WORK_CHANNEL)
        errx(1, "RabbitMQ has ended the subscription or the connection");
    amqp_basic_consume_t again = {.queue = amqp_cstring_bytes(work_queue)};
    if (frame.payload.method.id == AMQP_BASIC_CANCEL_METHOD)
        MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_BASIC_CONSUME_METHOD, &again));
    if (frame.payload.method.id != AMQP_CHANNEL_CLOSE_METHOD)
        return false;
    const amqp_channel_close_t *why = frame.payload.method.decoded;
    warnx("%.*s; trying again soon", (int)why->reply_text.len, (const char *)why->reply_text.bytes);
    MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_CHANNEL_CLOSE_OK_METHOD,
                           &(amqp_channel_close_ok_t){0}));
    return true;
}

int main(int argc, char **argv)
{
    const char *uri = argc > 1 ? argv[1] : "amqp://guest:guest@127.0.0.1:5672/%2f";
    const char *queue = argc > 2 ? argv[2] : "harbinger.work";
    const char *work_queue = argc > 3 ? argv[3] : "";
    amqp_connection_state_t work = open_link(uri), reports = open_link(uri);
    static struct harbinger_reporter reporter;
    MUST(!harbinger_reporter_start(&reporter, reports));
    signal(SIGTERM, on_term);
    MUST(amqp_basic_qos(work, 1, 0, 1, 0));    /* what a worker holds can no longer be overtaken */
    subscribe(work, queue, argc > 3 ? -1 : 0); /* below Harbinger's consumer */
    double ask_at = argc > 3 ? 0 : HUGE_VAL;
    while (!stop) {
        if (harbinger_now_ms() >= ask_at) {
            ask_for_work_queue(work, work_queue);
            ask_at = HUGE_VAL;
        }
        amqp_envelope_t job;
        amqp_maybe_release_buffers(work);
        amqp_rpc_reply_t r = amqp_consume_message(work, &job, &(struct timeval){0, 500000}, 0);
        if (r.library_error == AMQP_STATUS_TIMEOUT)
            continue;
        if (r.library_error == AMQP_STATUS_UNEXPECTED_STATE) {
            if (read_notice(work, work_queue))
                ask_at = harbinger_now_ms() + RETRY_MS;
            continue;
        }
        MUST(r.reply_type == AMQP_RESPONSE_NORMAL);
        double started = harbinger_now_ms();
        const char *end = handle(job.message.body);
        MUST(!harbinger_reporter_add(&reporter, &job.message.properties.headers,
                                     harbinger_now_ms() - started, end));
        /* A rejected job is dead-lettered. */
        MUST(!(*end == 'o' ? amqp_basic_ack(work, job.channel, job.delivery_tag, 0)
                           : amqp_basic_reject(work, job.channel, job.delivery_tag, 0)));
        amqp_destroy_envelope(&job);
    }
    amqp_connection_close(work, AMQP_REPLY_SUCCESS);
    harbinger_reporter_stop(&reporter);
    MUST(!amqp_destroy_connection(work) && !amqp_destroy_connection(reports));
}
