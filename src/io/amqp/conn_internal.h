/* What the files of a connection share: conn.c (its life, turns and deadlines), connect.c,
 * socket.c, and handshake.c (what is said on channel 0). */
#ifndef HARBINGER_IO_AMQP_CONN_INTERNAL_H
#define HARBINGER_IO_AMQP_CONN_INTERNAL_H

#include "base/sm.h"
#include "io/amqp/codec.h"
#include "io/amqp/conn.h"
#include "io/amqp/life.h"
#include "io/amqp/uri.h"
#include "io/net/connector.h"
#include "io/net/tls.h"

struct bufferevent;
struct evdns_base;
struct event;

enum conn_state {
    CONN_IDLE,
    CONN_RESOLVING,
    CONN_CONNECTING,
    CONN_SECURING,
    CONN_START,
    CONN_TUNE,
    CONN_OPEN,
    CONN_UP,
    CONN_CLOSING,
    CONN_CLOSED
};

/* One whole frame always fits behind a part of another. */
#define CONN_RX_BYTES ((size_t)2 * CODEC_FRAME_MAX)

struct conn {
    struct sm sm;
    struct life life;
    struct event_base *base;
    struct conn_options o; /* uri, name and password are copied below */
    struct uri uri;        /* without its password */
    char name[128];
    struct buf login;   /* the response for PLAIN; wiped when it has been sent */
    size_t login_bytes; /* size of the frame that carried it */
    mono_t timeout_for;

    struct connector *connector; /* NULL unless resolving or connecting */
    struct connector_host host;  /* the URI's host and port, borrowed by the connector */
    struct evdns_base *dns;      /* NULL unless the host is a name */

    struct bufferevent *bev;
    struct event *readable; /* without TLS; with it libevent reads */
    struct event *poll;     /* takes the place of `readable` under a heavy stream */
    bool polls;
    unsigned n_frames; /* received since `counted_at` */
    mono_t counted_at;
    struct tls_peer peer; /* with TLS */
    struct event *deadline, *beat, *turn, *late;
    bool turn_pending, abort_pending, close_pending;
    mono_t hold_until; /* what is not urgent waits until then, */
    bool holding;      /* as it does in this turn, */
    bool put_off;      /* and there is some */
    struct loss abort_why;

    char *rx;              /* starts with the next frame */
    size_t n_rx, rx_bytes; /* used, allocated: more than CONN_RX_BYTES for a large frame */
    struct buf tx;         /* this turn's frames */
    amqp_pool_t pool;
    uint64_t bytes_in, bytes_out;

    struct server_version version;
    char cluster_name[CONN_CLUSTER_NAME_BYTES];
    uint32_t frame_max;
    bool frames_are_largest; /* RabbitMQ allows nobody more */
    uint16_t channel_max;
    int heartbeat_s;
    mono_t heard_at, refused_at;
    bool heard, wrote; /* since the last tick of `beat` */
    int n_silent;
    bool blocked;

    bool wants_flush[CONN_CHANNELS + 1]; /* kept here, so that a turn touches no idle channel */
    struct channel *channels[CONN_CHANNELS + 1];
    uint16_t last_number; /* given to a channel */
};

/* Ends the connection and tells everyone; inside life_enter only. */
void conn_fail(struct conn *c, enum loss_kind kind, const char *fmt, ...) PRINTF_LIKE(3, 4);
void conn_finish(struct conn *c, const struct loss *why);
void conn_push_output(struct conn *c);
void conn_start_beat(struct conn *c);
/* After life_enter: frees it when that was asked for meanwhile. */
void conn_leave(struct conn *c);

/* socket.c: takes ownership of the connected socket `fd`, and starts TLS or AMQP on it. */
void conn_adopt_socket(struct conn *c, int fd);

/* connect.c: c->bev becomes the connection's socket, or conn_fail says why not. */
void conn_connect(struct conn *c);
/* Frees the connector and the resolver. */
void conn_stop_connecting(struct conn *c);

/* handshake.c: a method on channel 0. Returns 0, ERR_PROTOCOL or ERR_NOMEM. */
int conn_handle(struct conn *c, const struct codec_frame *frame) MUST_CHECK;
/* Adds the likely cause and its fix to `why` when the server hung up on a login frame that is larger than
 * it accepts by default. */
void conn_explain_login(const struct conn *c, struct loss *why);
/* Writes connection.close. Returns 0 or ERR_NOMEM. */
int conn_say_close(struct conn *c) MUST_CHECK;

#endif
