/*
 * Tells Harbinger how long each job took. Copy this file into your worker, and link with -pthread.
 *
 *     static struct harbinger_reporter reporter;
 *     harbinger_reporter_start(&reporter, connection);
 *     harbinger_reporter_add(&reporter, &headers, duration_ms, "ok");    after each job
 *     harbinger_reporter_stop(&reporter);                                before the exit
 *
 * A reporter sends batches from a thread of its own, so a job never waits for the network.
 * harbinger_report() needs no thread, but costs RabbitMQ one message for each job.
 * worker.c is a complete worker.
 */
#ifndef HARBINGER_REPORT_H
#define HARBINGER_REPORT_H

/* rabbitmq-c 0.12 moved its headers. */
#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#else
#include <amqp.h>
#endif

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#ifndef HARBINGER_REPORTS
#define HARBINGER_REPORTS "harbinger.reports" /* the exchange, if yours has another name */
#endif
#ifndef HARBINGER_BATCH_DELAY_MS
#define HARBINGER_BATCH_DELAY_MS 200 /* how long a report waits for others to join it */
#endif
#define HARBINGER_BATCH_BYTES      (64 << 10) /* the daemon accepts up to 256 KiB in one message */
#define HARBINGER_FLUSH_TIMEOUT_MS 5000

static inline double harbinger_now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

/* Returns NULL for a message that did not pass Harbinger. */
static inline const amqp_table_entry_t *harbinger_find_id(const amqp_table_t *headers)
{
    for (int i = headers->num_entries - 1; i >= 0; i--) {
        amqp_bytes_t name = headers->entries[i].key;
        if (name.len == 14 && memcmp(name.bytes, "x-harbinger-id", 14) == 0)
            return &headers->entries[i];
    }
    return NULL;
}

/* Publishes what a job took: `headers` of its message, the handler's time, "ok", "error" or
 * "timeout". The report is sent as headers; a JSON body with the same three fields is taken too.
 *
 * Call it before the ack, on channel 1 of a connection that does nothing else. While RabbitMQ is
 * short of memory or disk it does not read a connection that has published: nothing is sent then,
 * for a report only teaches and a worker must not wait for it. A message that did not pass
 * Harbinger has no id and no report. Returns 0 or one of AMQP_STATUS_*. */
static inline int harbinger_report(amqp_connection_state_t reports, const amqp_table_t *headers,
                                   double duration_ms, const char *outcome)
{
    amqp_table_entry_t out[3];
    const amqp_table_entry_t *id = harbinger_find_id(headers);
    struct pollfd room = {amqp_get_sockfd(reports), POLLOUT, 0};
    if (!id || poll(&room, 1, 0) != 1)
        return 0;
    out[0] = (amqp_table_entry_t){amqp_cstring_bytes("id"), id->value};
    out[1] = (amqp_table_entry_t){amqp_cstring_bytes("duration_ms"),
                                  {.kind = AMQP_FIELD_KIND_F64, .value.f64 = duration_ms}};
    out[2] = (amqp_table_entry_t){
        amqp_cstring_bytes("outcome"),
        {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes(outcome)}};
    amqp_basic_properties_t p = {._flags = AMQP_BASIC_HEADERS_FLAG, .headers = {3, out}};
    return amqp_basic_publish(reports, 1, amqp_cstring_bytes(HARBINGER_REPORTS), amqp_empty_bytes,
                              0, 0, &p, amqp_empty_bytes);
}

/* A report's `ended_ago_ms` is known only when its batch leaves, so the batch has a blank for it. */
enum { HARBINGER_AGE_WIDTH = 12, HARBINGER_MIN_REPORT_BYTES = 64 };
struct harbinger_age {
    size_t offset; /* of the blank */
    double ended_at_ms;
};

/* The members are private. `lock` guards those that follow it. */
struct harbinger_reporter {
    amqp_connection_state_t connection;
    int socket;
    pthread_t thread;
    char sending[HARBINGER_BATCH_BYTES]; /* only the thread uses it */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    enum { HARBINGER_RUNNING, HARBINGER_STOPPING, HARBINGER_ENDED } state;
    int status;
    size_t n_batch;
    char batch[HARBINGER_BATCH_BYTES]; /* a JSON array that still lacks its closing bracket */
    size_t n_ages;
    struct harbinger_age ages[HARBINGER_BATCH_BYTES / HARBINGER_MIN_REPORT_BYTES];
};

static inline struct timespec harbinger_deadline(long in_ms)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    long ns = t.tv_nsec + in_ms % 1000 * 1000000;
    t.tv_sec += in_ms / 1000 + ns / 1000000000;
    t.tv_nsec = ns % 1000000000;
    return t;
}

/* RabbitMQ closes the channel if the reports exchange is missing, as it is before the daemon's first
 * start, and ignores whatever is published on the channel afterwards. This opens it again. */
static inline int harbinger_revive_channel(amqp_connection_state_t c)
{
    amqp_frame_t frame;
    struct timeval no_wait = {0, 0};
    amqp_channel_close_ok_t ok = {0};
    int status;
    while ((status = amqp_simple_wait_frame_noblock(c, &frame, &no_wait)) == AMQP_STATUS_OK) {
        amqp_method_number_t method =
            frame.frame_type == AMQP_FRAME_METHOD ? frame.payload.method.id : 0;
        if (method == AMQP_CONNECTION_CLOSE_METHOD)
            return AMQP_STATUS_CONNECTION_CLOSED;
        if (method == AMQP_CHANNEL_CLOSE_METHOD &&
            (amqp_send_method(c, 1, AMQP_CHANNEL_CLOSE_OK_METHOD, &ok) || !amqp_channel_open(c, 1)))
            return AMQP_STATUS_CONNECTION_CLOSED;
    }
    amqp_maybe_release_buffers(c);
    return status == AMQP_STATUS_TIMEOUT ? AMQP_STATUS_OK : status;
}

static inline void harbinger_fill_in_ages(struct harbinger_reporter *r)
{
    double now_ms = harbinger_now_ms();
    for (size_t i = 0; i < r->n_ages; i++) {
        char text[48];
        long long us = (long long)((now_ms - r->ages[i].ended_at_ms) * 1e3);
        /* The blank has room for a day. */
        snprintf(text, sizeof text, "%8lld.%03lld", us < 86400000000 ? us / 1000 : 86400000,
                 us % 1000);
        memcpy(r->batch + r->ages[i].offset, text, HARBINGER_AGE_WIDTH);
    }
    r->n_ages = 0;
}

/* Called with the lock held. It releases the lock while it publishes, which an alarm can prolong. */
static inline void harbinger_send_batch(struct harbinger_reporter *r)
{
    amqp_bytes_t body = {r->n_batch + 1, r->sending};
    harbinger_fill_in_ages(r);
    memcpy(r->sending, r->batch, r->n_batch);
    r->sending[r->n_batch] = ']';
    r->n_batch = 0;
    pthread_mutex_unlock(&r->lock);
    int status = harbinger_revive_channel(r->connection);
    if (status == AMQP_STATUS_OK)
        status = amqp_basic_publish(r->connection, 1, amqp_cstring_bytes(HARBINGER_REPORTS),
                                    amqp_empty_bytes, 0, 0, NULL, body);
    pthread_mutex_lock(&r->lock);
    r->status = status;
}

static inline void *harbinger_reporter_run(void *reporter)
{
    struct harbinger_reporter *r = reporter;
    pthread_mutex_lock(&r->lock);
    while (r->status == AMQP_STATUS_OK) {
        while (r->state == HARBINGER_RUNNING && r->n_batch == 0)
            pthread_cond_wait(&r->changed, &r->lock);
        if (r->n_batch == 0)
            break;
        struct timespec due = harbinger_deadline(HARBINGER_BATCH_DELAY_MS);
        while (r->state == HARBINGER_RUNNING && r->n_batch < sizeof r->batch / 2 &&
               pthread_cond_timedwait(&r->changed, &r->lock, &due) == 0)
            continue;
        harbinger_send_batch(r);
    }
    pthread_mutex_unlock(&r->lock);
    /* Without a clean close, RabbitMQ may drop the last batch. */
    amqp_connection_close(r->connection, AMQP_REPLY_SUCCESS);
    pthread_mutex_lock(&r->lock);
    r->state = HARBINGER_ENDED;
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
    return NULL;
}

/* `connection` is logged in without heartbeats, and has channel 1 open. It must not be the one that
 * consumes: during an alarm RabbitMQ stops reading a connection that publishes, and acks would wait.
 * Do not use it until harbinger_reporter_stop() has returned. Returns 0 or an errno value. */
static inline int harbinger_reporter_start(struct harbinger_reporter *r,
                                           amqp_connection_state_t connection)
{
    r->connection = connection;
    r->socket = dup(amqp_get_sockfd(connection)); /* librabbitmq closes its own after an error */
    if (r->socket < 0)
        return errno;
    r->state = HARBINGER_RUNNING;
    r->status = AMQP_STATUS_OK;
    r->n_batch = r->n_ages = 0;
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&r->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    pthread_mutex_init(&r->lock, NULL);

    sigset_t all, before; /* signals must go to the application's threads */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&r->thread, NULL, harbinger_reporter_run, r);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0)
        close(r->socket);
    return error;
}

/* Harbinger's ids need no escaping in JSON. Any other value could spoil the whole batch. */
static inline int harbinger_is_id(const amqp_field_value_t *value)
{
    if (value->kind != AMQP_FIELD_KIND_UTF8 || value->value.bytes.len > HARBINGER_BATCH_BYTES / 4)
        return 0;
    const unsigned char *text = value->value.bytes.bytes;
    for (size_t i = 0; i < value->value.bytes.len; i++)
        if (text[i] < ' ' || text[i] > '~' || text[i] == '"' || text[i] == '\\')
            return 0;
    return value->value.bytes.len > 0;
}

/* Adds a report to the next batch; the arguments are those of harbinger_report(). Any thread may
 * call it. If the batch is full, as in a long alarm, the report is dropped: Harbinger only learns
 * from reports, and no job depends on one. Returns 0, or one of AMQP_STATUS_* once the reporter's
 * connection is lost. */
static inline int harbinger_reporter_add(struct harbinger_reporter *r, const amqp_table_t *headers,
                                         double duration_ms, const char *outcome)
{
    const amqp_table_entry_t *id = harbinger_find_id(headers);
    if (!id || !harbinger_is_id(&id->value) || !(duration_ms >= 0 && duration_ms < 1e15))
        return 0;
    amqp_bytes_t text = id->value.value.bytes;
    long long us = (long long)(duration_ms * 1e3); /* %f would use the locale's decimal comma */
    pthread_mutex_lock(&r->lock);
    size_t before = r->n_batch, room = sizeof r->batch - before;
    int n = snprintf(r->batch + before, room,
                     "%c{\"id\":\"%.*s\",\"duration_ms\":%lld.%03lld,\"outcome\":\"%s\","
                     "\"ended_ago_ms\":%*s}",
                     before == 0 ? '[' : ',', (int)text.len, (const char *)text.bytes, us / 1000,
                     us % 1000, outcome, HARBINGER_AGE_WIDTH, "");
    if (n > 0 && (size_t)n < room) { /* the NUL's place is kept for the closing bracket */
        r->n_batch += (size_t)n;
        r->ages[r->n_ages++] =
            (struct harbinger_age){r->n_batch - 1 - HARBINGER_AGE_WIDTH, harbinger_now_ms()};
    }
    if (before == 0 || r->n_batch >= sizeof r->batch / 2)
        pthread_cond_broadcast(&r->changed);
    int status = r->status;
    pthread_mutex_unlock(&r->lock);
    return status;
}

/* Sends the last batch and closes the connection, which the caller then destroys. During an alarm
 * RabbitMQ does not answer, so this gives up after HARBINGER_FLUSH_TIMEOUT_MS. */
static inline void harbinger_reporter_stop(struct harbinger_reporter *r)
{
    struct timespec due = harbinger_deadline(HARBINGER_FLUSH_TIMEOUT_MS);
    pthread_mutex_lock(&r->lock);
    if (r->state == HARBINGER_RUNNING)
        r->state = HARBINGER_STOPPING;
    pthread_cond_broadcast(&r->changed);
    while (r->state != HARBINGER_ENDED && pthread_cond_timedwait(&r->changed, &r->lock, &due) == 0)
        continue;
    pthread_mutex_unlock(&r->lock);
    shutdown(r->socket, SHUT_RDWR); /* wakes the thread if it still waits for RabbitMQ */
    pthread_join(r->thread, NULL);
    close(r->socket);
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->lock);
}

#endif
