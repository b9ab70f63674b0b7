/* A RabbitMQ worker that tells Harbinger how long each job took, with librabbitmq's blocking calls:
 *
 *     worker [AMQP-URI [QUEUE [WORK-QUEUE]]]
 *
 * By default, QUEUE is `jobs` and WORK-QUEUE is harbinger.work.QUEUE. It takes jobs from QUEUE only
 * while Harbinger does not. A lost connection or a missing QUEUE ends it, and its supervisor starts
 * it again. While WORK-QUEUE is missing or its node is down, it goes on with QUEUE: it asks on a
 * separate channel without waiting for the answer, and asks again 2 s after each refusal. */
#include "harbinger_prefetch.h"
#include "harbinger_report.h"

#if __has_include(<rabbitmq-c/tcp_socket.h>)
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp_tcp_socket.h>
#endif

#include <ctype.h>
#include <err.h>
#include <math.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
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

/* Returns the field's value if it has this kind. `table` may be NULL. */
static const amqp_field_value_t *field(const amqp_table_t *table, const char *name, uint8_t kind)
{
    for (int i = 0; table != NULL && i < table->num_entries; i++) {
        const amqp_table_entry_t *e = &table->entries[i];
        if (e->key.len == strlen(name) && memcmp(e->key.bytes, name, e->key.len) == 0)
            return e->value.kind == kind ? &e->value : NULL;
    }
    return NULL;
}

static bool begins_with(amqp_bytes_t text, const char *prefix)
{
    return text.len >= strlen(prefix) && memcmp(text.bytes, prefix, strlen(prefix)) == 0;
}

static bool is(amqp_bytes_t text, const char *word)
{
    return text.len == strlen(word) && begins_with(text, word);
}

/* Whether the job has expired or was rejected in the work queue, and has come back to `queue` to be rejected there
 * (deploy/clients/CONTRACT.md, rule C). The work queue's limits end no job, and a replayed dead letter has died elsewhere. */
static bool is_dead(const amqp_envelope_t *job, const char *queue)
{
    static const char back[] = "harbinger.back.";
    const amqp_basic_properties_t *p = &job->message.properties;
    const amqp_field_value_t *deaths = field(
        p->_flags & AMQP_BASIC_HEADERS_FLAG ? &p->headers : NULL, "x-death", AMQP_FIELD_KIND_ARRAY);
    if (!begins_with(job->exchange, back) || deaths == NULL ||
        deaths->value.array.num_entries == 0 ||
        deaths->value.array.entries[0].kind != AMQP_FIELD_KIND_TABLE)
        return false;
    const amqp_table_t *latest = &deaths->value.array.entries[0].value.table;
    const amqp_field_value_t *died_in = field(latest, "queue", AMQP_FIELD_KIND_UTF8),
                             *reason = field(latest, "reason", AMQP_FIELD_KIND_UTF8);
    return died_in != NULL && reason != NULL && !is(died_in->value.bytes, queue) &&
           !begins_with(died_in->value.bytes, back) && !is(reason->value.bytes, "maxlen") &&
           !is(reason->value.bytes, "delivery_limit");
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

static struct harbinger_prefetch prefetch = {.count = 1};

struct consumer {
    const char *queue;
    amqp_channel_t channel;
    unsigned n_extras;     /* so far; each extra consumer has its number as its tag */
    int prefetch;          /* of both consumers together, or 0 if that is unknown */
    unsigned n_unanswered; /* requests to consume */
};

/* Does not wait for the answers, because RabbitMQ can take a minute to refuse a queue whose node is down. */
static void consume(amqp_connection_state_t c, struct consumer *k, const char *tag, int count,
                    int priority)
{
    amqp_table_entry_t argument = {amqp_cstring_bytes("x-priority"),
                                   {AMQP_FIELD_KIND_I32, {.i32 = priority}}};
    amqp_basic_qos_t qos = {.prefetch_count = (uint16_t)count};
    amqp_basic_consume_t request = {.queue = amqp_cstring_bytes(k->queue),
                                    .consumer_tag = amqp_cstring_bytes(tag),
                                    .arguments = {priority != 0, &argument}};
    MUST(!amqp_send_method(c, k->channel, AMQP_BASIC_QOS_METHOD, &qos));
    MUST(!amqp_send_method(c, k->channel, AMQP_BASIC_CONSUME_METHOD, &request));
    k->n_unanswered++;
}

/* A consumer's prefetch is fixed, and replacing a single active consumer would cost it its place.
 * So an extra consumer provides any prefetch above 1. RabbitMQ ignores the cancel of an unknown
 * tag, but its channel can crash at the cancel of a consumer that it has not yet confirmed. */
static void follow_prefetch(amqp_connection_state_t c, struct consumer *k)
{
    if (k->prefetch == prefetch.count || k->n_unanswered > 0)
        return;
    k->prefetch = prefetch.count;
    char tag[16];
    snprintf(tag, sizeof tag, "%u", k->n_extras);
    amqp_basic_cancel_t cancel = {.consumer_tag = amqp_cstring_bytes(tag)};
    MUST(!amqp_send_method(c, k->channel, AMQP_BASIC_CANCEL_METHOD, &cancel));
    snprintf(tag, sizeof tag, "%u", ++k->n_extras);
    if (prefetch.count > 1)
        consume(c, k, tag, prefetch.count - 1, -1);
}

static void subscribe(amqp_connection_state_t c, struct consumer *k)
{
    consume(c, k, "worker", 1, 0);
    k->prefetch = 0;
}

static bool is_of_extra(const amqp_basic_cancel_t *cancel)
{
    return isdigit(*(const unsigned char *)cancel->consumer_tag.bytes);
}

static void time_round_trips(amqp_connection_state_t c)
{
    for (int i = 0; i < 3; i++) {
        double asked = harbinger_now_ms();
        MUST(amqp_basic_qos(c, 1, 0, 1, 0));
        harbinger_prefetch_trip(&prefetch, harbinger_now_ms() - asked);
    }
}

/* Handles a frame that is not a job. Returns whether RabbitMQ has closed the work queue's channel. */
static bool read_notice(amqp_connection_state_t c, struct consumer *of_queue,
                        struct consumer *of_work_queue)
{
    amqp_frame_t frame;
    MUST(!amqp_simple_wait_frame(c, &frame));
    amqp_method_number_t id = frame.payload.method.id;
    if (id == AMQP_CONNECTION_CLOSE_METHOD) {
        const amqp_connection_close_t *why = frame.payload.method.decoded;
        errx(1, "RabbitMQ has closed the connection: %.*s", (int)why->reply_text.len,
             (const char *)why->reply_text.bytes);
    }
    if (frame.channel == 1 && id == AMQP_BASIC_CANCEL_METHOD)
        errx(1, "RabbitMQ has ended the subscription to '%s'", of_queue->queue);
    if (frame.channel == 1 && id == AMQP_CHANNEL_CLOSE_METHOD)
        errx(1, "queue '%s' cannot be consumed: has your application declared it?",
             of_queue->queue);
    if (id == AMQP_BASIC_CONSUME_OK_METHOD)
        (frame.channel == 1 ? of_queue : of_work_queue)->n_unanswered--;
    if (id == AMQP_BASIC_CANCEL_METHOD && !is_of_extra(frame.payload.method.decoded))
        subscribe(c, of_work_queue);
    if (id != AMQP_CHANNEL_CLOSE_METHOD)
        return false;
    of_work_queue->n_unanswered = 0;
    const amqp_channel_close_t *why = frame.payload.method.decoded;
    warnx("%.*s; trying again soon", (int)why->reply_text.len, (const char *)why->reply_text.bytes);
    MUST(!amqp_send_method(c, WORK_CHANNEL, AMQP_CHANNEL_CLOSE_OK_METHOD,
                           &(amqp_channel_close_ok_t){0}));
    return true;
}

int main(int argc, char **argv)
{
    const char *uri = argc > 1 ? argv[1] : "amqp://guest:guest@127.0.0.1:5672/%2f";
    const char *queue = argc > 2 ? argv[2] : "jobs";
    char usual_work_queue[256];
    MUST(argc > 3 || snprintf(usual_work_queue, sizeof usual_work_queue, "harbinger.work.%s",
                              queue) < (int)sizeof usual_work_queue);
    struct consumer of_queue = {queue, 1};
    struct consumer of_work_queue = {argc > 3 ? argv[3] : usual_work_queue, WORK_CHANNEL};
    amqp_connection_state_t work = open_link(uri), reports = open_link(uri);
    static struct harbinger_reporter reporter;
    MUST(!harbinger_reporter_start(&reporter, reports));
    signal(SIGTERM, on_term);
    time_round_trips(work);
    subscribe(work, &of_queue);
    double ask_at = 0;
    while (!stop) {
        if (harbinger_now_ms() >= ask_at) {
            MUST(!amqp_send_method(work, WORK_CHANNEL, AMQP_CHANNEL_OPEN_METHOD,
                                   &(amqp_channel_open_t){0}));
            subscribe(work, &of_work_queue);
            ask_at = HUGE_VAL;
        }
        follow_prefetch(work, &of_queue);
        if (ask_at == HUGE_VAL)
            follow_prefetch(work, &of_work_queue);
        amqp_envelope_t job;
        amqp_maybe_release_buffers(work);
        amqp_rpc_reply_t r = amqp_consume_message(work, &job, &(struct timeval){0, 500000}, 0);
        if (r.library_error == AMQP_STATUS_TIMEOUT)
            continue;
        if (r.library_error == AMQP_STATUS_UNEXPECTED_STATE) {
            if (read_notice(work, &of_queue, &of_work_queue))
                ask_at = harbinger_now_ms() + RETRY_MS;
            continue;
        }
        MUST(r.reply_type == AMQP_RESPONSE_NORMAL);
        if (job.channel == of_queue.channel && is_dead(&job, queue)) {
            MUST(!amqp_basic_reject(work, job.channel, job.delivery_tag, 0));
            amqp_destroy_envelope(&job);
            continue;
        }
        double started = harbinger_now_ms();
        const char *end = handle(job.message.body);
        double ended = harbinger_now_ms();
        MUST(!harbinger_reporter_add(&reporter, &job.message.properties.headers, ended - started,
                                     end));
        harbinger_prefetch_job(&prefetch, ended - started, ended);
        /* A rejected job is dead-lettered. */
        MUST(!(*end == 'o' ? amqp_basic_ack(work, job.channel, job.delivery_tag, 0)
                           : amqp_basic_reject(work, job.channel, job.delivery_tag, 0)));
        amqp_destroy_envelope(&job);
    }
    amqp_connection_close(work, AMQP_REPLY_SUCCESS);
    harbinger_reporter_stop(&reporter);
    MUST(!amqp_destroy_connection(work) && !amqp_destroy_connection(reports));
}
