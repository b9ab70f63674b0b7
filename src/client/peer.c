#include "client/peer.h"

#include "client/connect.h"
#include "client/peer_internal.h"
#include "io/os/clock.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define DEFAULT_ADDRESS "127.0.0.1:50051"
#define DEFAULT_TIMEOUT (5 * MONO_S)
#define IDLE_FOR        (10 * MONO_MS) /* heard of so lately, a peer is taken to be there */
#define READ_BYTES      (64 << 10)

struct peer *peer_new(const struct hb_client_options *o)
{
    struct peer *p = calloc(1, sizeof *p);
    if (p == NULL)
        return NULL;
    p->options = *o;
    if (p->options.address == NULL)
        p->options.address = DEFAULT_ADDRESS;
    p->wire.fd = -1;
    p->wake_fd = -1;
    list_init(&p->calls);
    return p;
}

void peer_set_queue(struct peer *p, const char *vhost, const char *queue)
{
    p->vhost = vhost;
    p->queue = queue;
}

mono_t peer_timeout(const struct peer *p)
{
    return p->options.timeout_ms > 0 ? p->options.timeout_ms * MONO_MS : DEFAULT_TIMEOUT;
}

void peer_set_wake(struct peer *p, int fd)
{
    p->wake_fd = fd;
}

static void hang_up(struct peer *p, const char *why)
{
    while (!list_empty(&p->calls)) {
        struct call *c = LIST_ENTRY(list_first(&p->calls), struct call, node);
        call_end(c, GRPC_UNAVAILABLE, why);
        call_leave_session(c);
    }
    nghttp2_session_del(p->session);
    p->session = NULL;
    wire_close(&p->wire);
    buf_fini(&p->out);
    p->out_at = 0;
    p->going_away = false;
    p->heard = false;
    p->introduced = false;
}

static void hang_up_lost(struct peer *p)
{
    hang_up(p, p->heard ? "the connection is lost"
                        : "the connection ended before the server spoke HTTP/2; check that this is "
                          "the port of rpc.listen, and whether it needs TLS");
}

void peer_free(struct peer *p)
{
    if (p == NULL)
        return;
    hang_up(p, "the client was freed");
    free(p);
}

/* ---- bytes, both ways ---- */

/* Collects what the session has to send; false when it is broken. */
static bool collect(struct peer *p)
{
    const uint8_t *data;
    ssize_t n;
    if (p->out_at == p->out.n) {
        buf_reset(&p->out);
        p->out_at = 0;
    }
    while (p->out.n < PEER_WINDOW_BYTES && (n = nghttp2_session_mem_send(p->session, &data)) != 0)
        if (n < 0 || buf_append(&p->out, data, (size_t)n) < 0)
            return false;
    return true;
}

static bool write_out(struct peer *p)
{
    do {
        if (!collect(p))
            return false;
        while (p->out_at < p->out.n) {
            ssize_t n = wire_write(&p->wire, p->out.p + p->out_at, p->out.n - p->out_at);
            if (n == WIRE_LATER)
                return true;
            if (n < 0)
                return false;
            p->out_at += (size_t)n;
        }
    } while (nghttp2_session_want_write(p->session));
    return nghttp2_session_want_read(p->session) != 0; /* else HTTP/2 was broken, and said so */
}

void peer_queue(struct peer *p)
{
    if (!collect(p))
        hang_up_lost(p);
}

void peer_flush(struct peer *p)
{
    if (!write_out(p))
        hang_up_lost(p);
}

/* Reads what is there; false when the connection is over. */
static bool read_in(struct peer *p, bool patiently)
{
    uint8_t bytes[READ_BYTES];
    for (;;) {
        ssize_t n = patiently ? wire_read_patiently(&p->wire, bytes, sizeof bytes)
                              : wire_read(&p->wire, bytes, sizeof bytes);
        if (n == WIRE_LATER)
            return true;
        if (n < 0)
            return false;
        p->heard_at = clock_now();
        if (nghttp2_session_mem_recv(p->session, bytes, (size_t)n) < 0)
            return false;
        if ((size_t)n < sizeof bytes && p->wire.ssl == NULL)
            return true;
    }
}

/* ---- connecting ---- */

/* While nothing was asked, nobody has listened: the server may have said goodbye. */
static void look_at_idle(struct peer *p)
{
    if (p->session == NULL || !list_empty(&p->calls))
        return;
    if (p->going_away || (clock_now() - p->heard_at > IDLE_FOR && !read_in(p, false)) ||
        p->going_away)
        hang_up_lost(p);
}

int peer_connect(struct peer *p, mono_t until, char *why, size_t size)
{
    look_at_idle(p);
    if (p->session != NULL) {
        snprintf(why, size, "the connection takes no further calls");
        return p->going_away ? -1 : 0; /* not while other calls still run on it */
    }
    snprintf(why, size, "out of memory");
    if (connect_server(&p->options, until, &p->wire, why, size) < 0)
        return -1;
    p->session = peer_session_new(p);
    if (p->session == NULL)
        wire_close(&p->wire);
    else
        p->n_connections++;
    return p->session != NULL ? 0 : -1;
}

bool peer_connected(struct peer *p)
{
    look_at_idle(p);
    return p->session != NULL;
}

uint64_t peer_connections(const struct peer *p)
{
    return p->n_connections;
}

/* ---- waiting ---- */

/* For poll(): rounded up, and never more than an int holds. */
static int poll_ms(mono_t left)
{
    mono_t ms = left <= 0 ? 0 : left / MONO_MS + 1;
    return ms > INT_MAX ? INT_MAX : (int)ms;
}

/* A busy peer answers soon: waiting in recv() saves a poll() each time. Whoever wants to wake us up
 * waits that long at most. */
static bool may_wait_patiently(const struct peer *p, mono_t until)
{
    mono_t patience = CONNECT_PATIENCE_MS * MONO_MS, now = clock_now();
    return p->wire.ssl == NULL && p->out_at == p->out.n && now - p->heard_at < patience &&
           (until == MONO_NEVER || until - now > patience);
}

bool peer_turn(struct peer *p, mono_t until)
{
    if (!write_out(p)) {
        hang_up_lost(p);
        return false;
    }
    mono_t heard_at = p->heard_at;
    if (may_wait_patiently(p, until)) {
        if (!read_in(p, true))
            hang_up_lost(p);
        if (p->session == NULL || p->heard_at != heard_at)
            return false;
    }
    struct pollfd fds[2] = {
        {.fd = p->wire.fd, .events = (short)(POLLIN | (p->out_at < p->out.n ? POLLOUT : 0))},
        {.fd = p->wake_fd, .events = POLLIN}};
    int wait_ms = until != MONO_NEVER ? poll_ms(until - clock_now()) : -1;
    if (poll(fds, p->wake_fd >= 0 ? 2 : 1, wait_ms) < 0)
        return false;
    if (fds[0].revents != 0 && !read_in(p, false))
        hang_up_lost(p);
    return p->wake_fd >= 0 && fds[1].revents != 0;
}

void peer_sleep(const struct peer *p, mono_t for_ns)
{
    struct pollfd wake = {.fd = p->wake_fd, .events = POLLIN};
    mono_t until = clock_now() + for_ns;
    for (mono_t left = for_ns; left > 0; left = until - clock_now())
        if (poll(&wake, p->wake_fd >= 0 ? 1 : 0, poll_ms(left)) > 0)
            return;
}
