/*
 * crowd PUBLISH-URI CONSUME-URI VHOST-PREFIX PREFIX VHOSTS QUEUES WORKERS [WORK-PREFIX]
 *
 * Thousands of workers on many queues, in one process and on librabbitmq's own client. Queue number
 * i is named PREFIX-i, and is in the vhost VHOST-PREFIX-(i mod VHOSTS). Each queue gets WORKERS
 * connections, which consume with prefetch 1 and ack at once. Each vhost gets one publisher.
 * With WORK-PREFIX the workers are a sidecar's: they consume WORK-PREFIX-i, and report in batches.
 *
 * The program prints a line of JSON when all workers consume. Then it reads lines of the form
 * "BUSY COUNT WINDOW" from standard input. For each line it publishes COUNT persistent messages with
 * confirms to the first BUSY queues in turn, waits until the workers have acked them all, and prints
 * a line of JSON. At most WINDOW messages are unconfirmed, and at most WINDOW are not acked by a
 * worker. It fails if a message arrives twice or at a worker of another queue.
 */
#include "../../deploy/examples/c/harbinger_report.h"

#if __has_include(<rabbitmq-c/tcp_socket.h>)
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp_tcp_socket.h>
#endif

#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <time.h>

#define MUST(x) ((x) ? (void)0 : errx(1, "failed: %s", #x))

enum {
    BODY_BYTES = 256,
    N_CONNECTING = 16, /* threads that open the connections */
    N_TYPES = 3,
    REPORTED_MS = 1,
    IDLE_S = 60,
    NAME_BYTES = 256,
    N_EVENTS = 64
};

struct client {
    amqp_connection_state_t conn;

    /* Of a worker. */
    size_t queue;
    struct harbinger_reporter *reporter; /* or NULL */

    /* Of a publisher. `confirmed` is indexed by the delivery tag minus `first_tag`. */
    bool *confirmed;
    uint64_t first_tag, next_tag, oldest_tag;
};

struct crowd {
    const char *publish_uri, *consume_uri, *vhost_prefix, *prefix, *work_prefix;
    struct harbinger_reporter *reporters; /* one for each queue, or NULL */
    size_t n_vhosts, n_queues, n_clients;
    struct client *clients; /* the publishers, and then the workers */
    atomic_size_t next_client;
    int epoll;
};

struct run {
    size_t n_busy, count, window;
    size_t n_published, n_confirmed, n_acked;
    bool *seen;
};

static double seconds_of(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static amqp_bytes_t queue_name(const char *prefix, size_t queue, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%s-%zu", prefix, queue);
    return amqp_cstring_bytes(name);
}

/* ---- connecting ---- */

static amqp_connection_state_t open_conn(const struct crowd *c, const char *uri, size_t vhost)
{
    struct amqp_connection_info to;
    char name[NAME_BYTES];
    char *copy = strdup(uri); /* `to` points into it */
    amqp_connection_state_t conn = amqp_new_connection();
    MUST(copy != NULL && conn != NULL);
    MUST(amqp_parse_url(copy, &to) == 0);
    MUST(amqp_set_handshake_timeout(conn, &(struct timeval){IDLE_S, 0}) == 0);
    MUST(amqp_socket_open(amqp_tcp_socket_new(conn), to.host, to.port) == 0);
    snprintf(name, sizeof name, "%s-%zu", c->vhost_prefix, vhost);
    amqp_rpc_reply_t r = amqp_login(conn, name, 0, AMQP_DEFAULT_FRAME_SIZE, 0,
                                    AMQP_SASL_METHOD_PLAIN, to.user, to.password);
    MUST(r.reply_type == AMQP_RESPONSE_NORMAL);
    MUST(amqp_channel_open(conn, 1));
    free(copy);
    return conn;
}

static void open_publisher(const struct crowd *c, struct client *p, size_t vhost)
{
    p->conn = open_conn(c, c->publish_uri, vhost);
    p->next_tag = 1;
    MUST(amqp_confirm_select(p->conn, 1));
}

static void open_worker(const struct crowd *c, struct client *w, size_t queue)
{
    char name[NAME_BYTES];
    w->queue = queue;
    w->reporter = c->reporters != NULL ? &c->reporters[queue] : NULL;
    w->conn = open_conn(c, c->consume_uri, queue % c->n_vhosts);
    MUST(amqp_basic_qos(w->conn, 1, 0, 1, 0));
    MUST(amqp_basic_consume(w->conn, 1, queue_name(c->work_prefix, queue, name), amqp_empty_bytes,
                            0, 0, 0, amqp_empty_table));
}

static void *open_clients(void *ctx)
{
    struct crowd *c = ctx;
    for (size_t i; (i = atomic_fetch_add(&c->next_client, 1)) < c->n_clients;) {
        struct epoll_event event = {.events = EPOLLIN, .data.u64 = i};
        if (i < c->n_vhosts)
            open_publisher(c, &c->clients[i], i);
        else
            open_worker(c, &c->clients[i], (i - c->n_vhosts) % c->n_queues);
        MUST(epoll_ctl(c->epoll, EPOLL_CTL_ADD, amqp_get_sockfd(c->clients[i].conn), &event) == 0);
    }
    return NULL;
}

static void *close_clients(void *ctx)
{
    struct crowd *c = ctx;
    for (size_t i; (i = atomic_fetch_add(&c->next_client, 1)) < c->n_clients;) {
        amqp_connection_close(c->clients[i].conn, AMQP_REPLY_SUCCESS);
        MUST(amqp_destroy_connection(c->clients[i].conn) == 0);
    }
    return NULL;
}

/* librabbitmq waits for each reply, so one thread would spend most of its time waiting. */
static void in_threads(struct crowd *c, void *(*work)(void *ctx))
{
    pthread_t threads[N_CONNECTING];
    atomic_store(&c->next_client, 0);
    for (size_t i = 0; i < N_CONNECTING; i++)
        MUST(pthread_create(&threads[i], NULL, work, c) == 0);
    for (size_t i = 0; i < N_CONNECTING; i++)
        MUST(pthread_join(threads[i], NULL) == 0);
}

static void start_reporters(struct crowd *c)
{
    c->reporters = calloc(c->n_queues, sizeof *c->reporters);
    MUST(c->reporters != NULL);
    for (size_t i = 0; i < c->n_queues; i++) {
        amqp_connection_state_t conn = open_conn(c, c->consume_uri, i % c->n_vhosts);
        MUST(harbinger_reporter_start(&c->reporters[i], conn) == 0);
    }
}

static void stop_reporters(struct crowd *c)
{
    for (size_t i = 0; c->reporters != NULL && i < c->n_queues; i++) {
        harbinger_reporter_stop(&c->reporters[i]);
        MUST(amqp_destroy_connection(c->reporters[i].connection) == 0);
    }
    free(c->reporters);
}

/* ---- publishing ---- */

static void publish_one(const struct crowd *c, struct run *r)
{
    static const char *const types[N_TYPES] = {"k0", "k1", "k2"};
    char name[NAME_BYTES], body[BODY_BYTES] = {0};
    size_t number = r->n_published++, queue = number % r->n_busy;
    struct client *p = &c->clients[queue % c->n_vhosts];
    amqp_table_entry_t header = {
        amqp_cstring_bytes("job_type"),
        {.kind = AMQP_FIELD_KIND_UTF8,
         .value.bytes = amqp_cstring_bytes(types[number / r->n_busy % N_TYPES])}};
    amqp_basic_properties_t props = {._flags =
                                         AMQP_BASIC_HEADERS_FLAG | AMQP_BASIC_DELIVERY_MODE_FLAG,
                                     .delivery_mode = 2,
                                     .headers = {1, &header}};
    memcpy(body, &number, sizeof number);
    MUST(amqp_basic_publish(p->conn, 1, amqp_empty_bytes, queue_name(c->prefix, queue, name), 0, 0,
                            &props, (amqp_bytes_t){sizeof body, body}) == AMQP_STATUS_OK);
    p->next_tag++;
}

/* Publishing one message for each confirm would cost much more than publishing batches. */
static void publish_batch(const struct crowd *c, struct run *r)
{
    size_t done = r->n_confirmed < r->n_acked ? r->n_confirmed : r->n_acked;
    if (r->n_published - done + r->window / 8 > r->window)
        return;
    while (r->n_published < r->count && r->n_published - done < r->window)
        publish_one(c, r);
}

static void confirm(struct client *p, struct run *r, uint64_t tag)
{
    MUST(tag >= p->first_tag && tag < p->next_tag);
    r->n_confirmed += !p->confirmed[tag - p->first_tag];
    p->confirmed[tag - p->first_tag] = true;
}

static void read_confirm(struct client *p, struct run *r)
{
    amqp_frame_t frame;
    MUST(amqp_simple_wait_frame_noblock(p->conn, &frame, &(struct timeval){IDLE_S, 0}) == 0);
    MUST(frame.frame_type == AMQP_FRAME_METHOD && frame.payload.method.id == AMQP_BASIC_ACK_METHOD);
    const amqp_basic_ack_t *ack = frame.payload.method.decoded;
    while (ack->multiple && p->oldest_tag < ack->delivery_tag)
        confirm(p, r, p->oldest_tag++);
    confirm(p, r, ack->delivery_tag);
}

/* ---- working ---- */

static void take_job(const struct client *w, struct run *r)
{
    amqp_envelope_t job;
    size_t number;
    amqp_rpc_reply_t reply = amqp_consume_message(w->conn, &job, &(struct timeval){IDLE_S, 0}, 0);
    if (reply.reply_type != AMQP_RESPONSE_NORMAL)
        errx(1, "consume: %s", amqp_error_string2(reply.library_error));
    MUST(job.message.body.len == BODY_BYTES);
    memcpy(&number, job.message.body.bytes, sizeof number);
    MUST(number < r->n_published && !r->seen[number] && number % r->n_busy == w->queue);
    MUST(w->reporter == NULL || harbinger_reporter_add(w->reporter, &job.message.properties.headers,
                                                       REPORTED_MS, "ok") == 0);
    MUST(amqp_basic_ack(w->conn, 1, job.delivery_tag, 0) == AMQP_STATUS_OK);
    r->seen[number] = true;
    r->n_acked++;
    amqp_destroy_envelope(&job);
}

/* ---- a run ---- */

/* epoll does not know about the frames that librabbitmq has read ahead. */
static void serve(const struct crowd *c, struct run *r, size_t i)
{
    struct client *client = &c->clients[i];
    do {
        if (i < c->n_vhosts)
            read_confirm(client, r);
        else
            take_job(client, r);
        amqp_maybe_release_buffers(client->conn);
    } while (amqp_data_in_buffer(client->conn) || amqp_frames_enqueued(client->conn));
}

static void move_messages(const struct crowd *c, struct run *r)
{
    while (r->n_acked < r->count || r->n_confirmed < r->count) {
        struct epoll_event events[N_EVENTS];
        publish_batch(c, r);
        int n = epoll_wait(c->epoll, events, N_EVENTS, IDLE_S * 1000);
        if (n == 0)
            errx(1, "nothing for %d s: %zu confirmed, %zu acked", IDLE_S, r->n_confirmed,
                 r->n_acked);
        for (int i = 0; i < n; i++)
            serve(c, r, events[i].data.u64);
    }
}

static void measure(const struct crowd *c, size_t n_busy, size_t count, size_t window)
{
    MUST(n_busy > 0 && n_busy <= c->n_queues && count > 0 && window > 0);
    struct run r = {
        .n_busy = n_busy, .count = count, .window = window, .seen = calloc(count, sizeof(bool))};
    MUST(r.seen != NULL);
    for (struct client *p = c->clients; p < c->clients + c->n_vhosts; p++) {
        p->first_tag = p->oldest_tag = p->next_tag;
        p->confirmed = calloc(count, sizeof(bool));
        MUST(p->confirmed != NULL);
    }
    double wall = seconds_of(CLOCK_MONOTONIC), cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
    move_messages(c, &r);
    printf("{\"seconds\": %.4f, \"cpu_seconds\": %.4f}\n", seconds_of(CLOCK_MONOTONIC) - wall,
           seconds_of(CLOCK_PROCESS_CPUTIME_ID) - cpu);
    for (struct client *p = c->clients; p < c->clients + c->n_vhosts; p++)
        free(p->confirmed);
    free(r.seen);
}

int main(int argc, char **argv)
{
    if (argc != 8 && argc != 9)
        errx(2, "usage: crowd PUBLISH-URI CONSUME-URI VHOST-PREFIX PREFIX VHOSTS QUEUES WORKERS "
                "[WORK-PREFIX]");
    struct crowd c = {.publish_uri = argv[1],
                      .consume_uri = argv[2],
                      .vhost_prefix = argv[3],
                      .prefix = argv[4],
                      .work_prefix = argc == 9 ? argv[8] : argv[4],
                      .n_vhosts = strtoul(argv[5], NULL, 10),
                      .n_queues = strtoul(argv[6], NULL, 10),
                      .epoll = epoll_create1(EPOLL_CLOEXEC)};
    MUST(c.n_vhosts > 0 && c.n_queues > 0 && c.epoll >= 0);
    c.n_clients = c.n_vhosts + c.n_queues * strtoul(argv[7], NULL, 10);
    c.clients = calloc(c.n_clients, sizeof *c.clients);
    MUST(c.clients != NULL && setvbuf(stdout, NULL, _IOLBF, 0) == 0);
    if (argc == 9)
        start_reporters(&c);
    double started = seconds_of(CLOCK_MONOTONIC);
    in_threads(&c, open_clients);
    printf("{\"seconds\": %.4f}\n", seconds_of(CLOCK_MONOTONIC) - started);
    for (char line[NAME_BYTES], *rest; fgets(line, sizeof line, stdin) != NULL;) {
        size_t n_busy = strtoul(line, &rest, 10);
        size_t count = strtoul(rest, &rest, 10);
        measure(&c, n_busy, count, strtoul(rest, NULL, 10));
    }
    in_threads(&c, close_clients);
    stop_reporters(&c);
    free(c.clients);
    return 0;
}
