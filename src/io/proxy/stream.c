#include "io/proxy/stream.h"

#include "base/err.h"
#include "io/os/timer.h"

#include <openssl/err.h>
#include <sys/socket.h>

int stream_open(struct stream *s, int fd, SSL *ssl, const struct stream_events *e)
{
    *s = (struct stream){.state = ssl != NULL ? STREAM_SHAKING : STREAM_UP, .wire = {fd, ssl}};
    wire_set_options(fd);
    s->read = event_new(e->base, fd, EV_READ | EV_PERSIST, e->readable, e->ctx);
    s->write = event_new(e->base, fd, EV_WRITE, e->writable, e->ctx);
    if (s->read == NULL || s->write == NULL || event_add(s->read, NULL) < 0 ||
        (ssl != NULL && SSL_set_fd(ssl, fd) != 1)) {
        stream_close(s);
        return ERR_NOMEM;
    }
    return 0;
}

void stream_close(struct stream *s)
{
    if (s->state == STREAM_NONE || s->state == STREAM_CLOSED)
        return;
    timer_free(s->read);
    timer_free(s->write);
    wire_close(&s->wire);
    *s = (struct stream){.state = STREAM_CLOSED, .wire = {.fd = -1}};
}

/* What was put off for want of room goes on when there is some. TLS may have to write before it can read. */
static ssize_t result(struct stream *s, ssize_t r, bool writes)
{
    if (s->wire.ssl != NULL)
        writes = SSL_want_write(s->wire.ssl);
    if (r == WIRE_LATER && writes)
        (void)event_add(s->write, NULL);
    return r;
}

ssize_t stream_read(struct stream *s, void *p, size_t n)
{
    ssize_t r = wire_read(&s->wire, p, n);
    /* What TLS has decrypted already makes no descriptor readable. */
    if (r > 0 && s->wire.ssl != NULL && SSL_pending(s->wire.ssl) > 0)
        event_active(s->read, EV_READ, 0);
    return result(s, r, false);
}

ssize_t stream_write(struct stream *s, const void *p, size_t n)
{
    enum { AT_ONCE = 1 << 20 }; /* of TLS, which may take all or nothing */
    bool cut = s->wire.ssl != NULL && n > AT_ONCE;
    return result(s, wire_write(&s->wire, p, cut ? AT_ONCE : n), true);
}

ssize_t stream_shake(struct stream *s)
{
    ssize_t r = wire_shake(&s->wire);
    if (r == 0)
        s->state = STREAM_UP;
    return result(s, r, false);
}

void stream_finish(struct stream *s)
{
    if (s->state != STREAM_UP)
        return;
    s->state = STREAM_FINISHED;
    stream_pause(s, false);
    ERR_clear_error();
    if (s->wire.ssl != NULL)
        (void)SSL_shutdown(s->wire.ssl);
    (void)shutdown(s->wire.fd, SHUT_WR);
}

void stream_pause(struct stream *s, bool pause)
{
    if (s->read == NULL || s->paused == pause)
        return;
    s->paused = pause;
    if (pause)
        (void)event_del(s->read);
    else
        (void)event_add(s->read, NULL);
    if (!pause && s->wire.ssl != NULL && SSL_pending(s->wire.ssl) > 0)
        event_active(s->read, EV_READ, 0);
}
