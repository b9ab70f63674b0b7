/*
 * The loop of a consumer: register, then deliveries one after the other, each handled, timed and
 * settled. Two ways to get them: one Pull at a time, or a Work stream with credit.
 *
 * The loop goes on when a settlement is lost, because the message is delivered again. The consumer of the paper's reference stops in
 * that case.
 */
#include "base/array.h"
#include "client/consumer_internal.h"
#include "client/unary.h"
#include "io/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define DEFAULT_PULL_MS 1000
#define PULL_BACKOFF    (200 * MONO_MS)

struct hb_consumer *hb_consumer_new(const struct hb_consumer_options *o)
{
    struct hb_consumer *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->options = *o;
    if (c->options.pull_timeout_ms <= 0)
        c->options.pull_timeout_ms = DEFAULT_PULL_MS;
    c->stop_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    c->peer = peer_new(&c->options.client);
    if (c->stop_fd >= 0 && c->peer != NULL)
        return c;
    hb_consumer_free(c);
    return NULL;
}

void hb_consumer_select_queue(struct hb_consumer *c, const char *vhost, const char *queue)
{
    peer_set_queue(c->peer, vhost, queue);
}

void hb_consumer_free(struct hb_consumer *c)
{
    if (c == NULL)
        return;
    peer_free(c->peer);
    if (c->stop_fd >= 0)
        close(c->stop_fd);
    free(c->headers);
    free(c->id);
    free(c);
}

/* Safe in a signal handler: one write(), and errno as it was. */
void hb_consumer_stop(struct hb_consumer *c)
{
    int saved = errno;
    uint64_t one = 1;
    atomic_fetch_add(&c->stops, 1);
    ssize_t r = write(c->stop_fd, &one, sizeof one);
    (void)r; /* it would fail when the counter is full, after 2^64 stops */
    errno = saved;
}

/* Whoever is counted in `stops` is about to write, and does no more with the consumer. Each write is
 * waited for: later it could meet a consumer that was freed, or end the next run. */
static void drain_stops(struct hb_consumer *c)
{
    struct pollfd written = {.fd = c->stop_fd, .events = POLLIN};
    uint64_t count;
    while (consumer_should_stop(c))
        if (poll(&written, 1, -1) > 0 && read(c->stop_fd, &count, sizeof count) > 0)
            c->stops_heard += (unsigned)count;
}

void hb_consumer_stats(const struct hb_consumer *c, struct hb_consumer_stats *out)
{
    *out = c->stats;
}

bool consumer_passes(int status)
{
    return status == HB_RPC_UNAVAILABLE || status == HB_RPC_DEADLINE_EXCEEDED;
}

bool consumer_lost_lease(int status)
{
    return status == HB_RPC_FAILED_PRECONDITION || status == HB_RPC_NOT_FOUND ||
           status == HB_RPC_PERMISSION_DENIED;
}

/* A server that has restarted knows no consumer, so each new connection registers. */
void consumer_forget(struct hb_consumer *c)
{
    free(c->id);
    c->id = NULL;
}

int consumer_enroll(struct hb_consumer *c, struct hb_rpc_error *e)
{
    if (c->id != NULL && peer_connected(c->peer))
        return HB_RPC_OK;
    consumer_forget(c);
    HarbingerRpc__RegisterConsumerRequest request = HARBINGER_RPC__REGISTER_CONSUMER_REQUEST__INIT;
    ProtobufCMessage *answer;
    int status = unary_call(c->peer, "RegisterConsumer", &request.base,
                            &harbinger_rpc__register_consumer_response__descriptor, &answer, e);
    if (status != HB_RPC_OK)
        return status;
    c->id = strdup(((HarbingerRpc__RegisterConsumerResponse *)answer)->consumer_id);
    protobuf_c_message_free_unpacked(answer, NULL);
    if (c->id != NULL)
        return HB_RPC_OK;
    *e = (struct hb_rpc_error){HB_RPC_RESOURCE_EXHAUSTED, "RegisterConsumer: out of memory"};
    return HB_RPC_RESOURCE_EXHAUSTED;
}

/* ---- one message ---- */

static bool take_headers(struct hb_consumer *c, const HarbingerRpc__PulledMessage *m)
{
    if (array_reserve(&c->headers, &c->n_headers, m->n_headers, sizeof *c->headers) < 0)
        return false;
    for (size_t i = 0; i < m->n_headers; i++)
        c->headers[i] = (struct hb_header){m->headers[i]->key, m->headers[i]->value};
    return true;
}

void consumer_handle(struct hb_consumer *c, const HarbingerRpc__PulledMessage *m,
                     struct handled *out)
{
    *out = (struct handled){.message_id = m->message_id, .token = m->attempt_token};
    struct hb_incoming in = {.id = m->message_id,
                             .payload = m->payload.data,
                             .n_payload = m->payload.len,
                             .lease_ms = m->lease_duration_ms};
    mono_t started_at = clock_now();
    if (take_headers(c, m)) {
        in.headers = c->headers;
        in.n_headers = m->n_headers;
        c->current = m;
        out->ok = c->options.handle(c->options.ctx, &in, out->reason);
        c->current = NULL;
    } else {
        snprintf(out->reason, sizeof out->reason, "out of memory");
    }
    out->duration_ms = mono_to_ms(clock_now() - started_at);
    if (c->options.whole_ms)
        out->duration_ms = floor(out->duration_ms);
    if (out->ok)
        c->stats.handled++;
    else
        c->stats.failed++;
}

int hb_consumer_extend(struct hb_consumer *c, int64_t *lease_ms, struct hb_rpc_error *error)
{
    HarbingerRpc__ExtendLeaseRequest request = HARBINGER_RPC__EXTEND_LEASE_REQUEST__INIT;
    ProtobufCMessage *answer;
    assert(c->current != NULL);
    request.consumer_id = c->id;
    request.message_id = c->current->message_id;
    request.attempt_token = c->current->attempt_token;
    peer_set_wake(c->peer, -1);
    int status = unary_call(c->peer, "ExtendLease", &request.base,
                            &harbinger_rpc__extend_lease_response__descriptor, &answer, error);
    peer_set_wake(c->peer, c->stop_fd);
    if (status != HB_RPC_OK)
        return status;
    if (lease_ms != NULL)
        *lease_ms = ((HarbingerRpc__ExtendLeaseResponse *)answer)->lease_duration_ms;
    protobuf_c_message_free_unpacked(answer, NULL);
    return HB_RPC_OK;
}

/* ---- the loop ---- */

bool consumer_should_stop(const struct hb_consumer *c)
{
    return atomic_load_explicit(&c->stops, memory_order_relaxed) != c->stops_heard;
}

int hb_consumer_run(struct hb_consumer *c, struct hb_rpc_error *error)
{
    struct hb_rpc_error own = {0}, *e = error != NULL ? error : &own;
    peer_set_wake(c->peer, c->stop_fd);
    int status = HB_RPC_OK;
    while (!consumer_should_stop(c)) {
        status = consumer_enroll(c, e);
        bool enrolled = status == HB_RPC_OK;
        if (enrolled)
            status = c->options.credit > 0 ? work_run(c, e) : pull_run(c, e);
        if (status == HB_RPC_OK || (status == HB_RPC_CANCELLED && consumer_should_stop(c)))
            continue;
        /* Behind a proxy the server can restart while the connection stands. */
        bool unknown = enrolled && status == HB_RPC_PERMISSION_DENIED;
        if (!unknown && !consumer_passes(status))
            return status;
        c->stats.pull_errors++;
        consumer_forget(c);
        peer_sleep(c->peer, PULL_BACKOFF);
    }
    drain_stops(c);
    return HB_RPC_OK;
}
