/*
 * One TCP connection to a broker, from connect to its end. It does not come back: link.h makes a
 * new one.
 *
 *   idle -> resolving -> connecting -> start -> tune -> open -> up -> closing -> closed
 *
 * (start: protocol header sent, connection.start awaited; tune: start-ok sent; open: tune-ok and
 * connection.open sent.)
 *
 * Rules
 *   - Frames are written into one buffer during a turn of the loop and handed to the socket at its
 *     end. What is not urgent may wait for a later turn, so that one write takes more: within 5 ms
 *     after a write for the first turn behind these, 15 ms at most; else it goes at once.
 *   - One limit over the whole handshake, one over close. Any byte received counts as life; two
 *     heartbeat intervals without one end it. Heartbeats go out when nothing else did, also in
 *     closing.
 *   - Callbacks come from the loop only; conn_free may be called in any of them. on_closed is the
 *     last one.
 *
 * The frame_max that is asked for is raised to the smallest one that the server's version allows. A password may have
 * 255 bytes in a URI, and CONN_PASSWORD_MAX in amqp.password_file. The login must also fit into RabbitMQ's
 * initial_frame_max, which a long OAuth 2 token can exceed.
 */
#ifndef HARBINGER_IO_AMQP_CONN_H
#define HARBINGER_IO_AMQP_CONN_H

#include "base/buf.h"
#include "base/compiler.h"
#include "base/mono.h"
#include "base/text.h"
#include "io/amqp/loss.h"
#include "io/amqp/server_version.h"

#include <stddef.h>
#include <stdint.h>

struct channel;
struct conn;
struct event_base;
struct log_sink;
struct tls_caller;
struct uri;

enum {
    CONN_CHANNELS = 1024, /* the most channel numbers; RabbitMQ may tune them down */
    CONN_USUAL_CHANNELS = 64,
    CONN_PASSWORD_MAX =
        65536, /* bytes; the server's initial_frame_max is usually the tighter limit */
};

struct conn_options {
    const struct uri *uri;
    const char *name;             /* connection_name */
    const struct tls_caller *tls; /* borrowed; for URIs with amqps, else it may be NULL */
    const char *password;         /* used during the handshake only; NULL: the URI's */
    mono_t connect_timeout_for;
    mono_t close_limit_for;
    int heartbeat_s;        /* where the URI has none */
    bool has_many_channels; /* it asks for CONN_CHANNELS instead of CONN_USUAL_CHANNELS */
    uint32_t
        frame_max; /* where the URI has none; 0 means CODEC_FRAME_MAX; at most CODEC_FRAME_MOST */

    void (*on_up)(void *ctx);
    void (*on_blocked)(void *ctx, bool blocked, const char *reason);
    void (*on_closed)(void *ctx, const struct loss *why);
    void *ctx;
};

/* Copies the options. Returns 0; ERR_INVALID (the password is over CONN_PASSWORD_MAX); ERR_NOMEM.
 */
int conn_new(struct event_base *base, const struct conn_options *options,
             struct conn **out) MUST_CHECK;
/* Cuts the connection without callbacks; channels on it are detached silently. NULL does nothing.
 */
void conn_free(struct conn *c);

/* Starts; what fails at once is reported from the loop too. */
void conn_start(struct conn *c);
/* Polite close; on_closed with LOSS_CLOSED follows within close_limit_for. */
void conn_close(struct conn *c);
/* Ends it with that reason; on_closed follows from the loop. */
void conn_abort(struct conn *c, const struct loss *why);

/* Gives RabbitMQ a new token for a connection that is up. It ignores one for a user with a password, and closes the connection
 * if it refuses it. Returns 0 or ERR_NOMEM. */
int conn_update_secret(struct conn *c, struct text secret) MUST_CHECK;
/* When RabbitMQ last closed one of its channels with ACCESS_REFUSED, or 0. */
mono_t conn_refused_at(const struct conn *c);

bool conn_is_up(const struct conn *c);
/* All zero until connection.start has arrived, and for a server that is not RabbitMQ. */
struct server_version conn_server_version(const struct conn *c);
/* "" until then, and if the server announces none. A longer name is cut. */
enum { CONN_CLUSTER_NAME_BYTES = 256 };
const char *conn_cluster_name(const struct conn *c);
size_t conn_pending_bytes(const struct conn *c);
uint64_t conn_bytes_in(const struct conn *c);
uint64_t conn_bytes_out(const struct conn *c);

/* For channels. */

uint32_t conn_frame_max(const struct conn *c);
/* False: others may send larger ones than we, if they ask for it. */
bool conn_frames_are_largest(const struct conn *c);
uint16_t conn_channel_max(const struct conn *c);
/* Where this turn's frames go; call conn_wake after writing. */
struct buf *conn_output(struct conn *c);
/* The end of this turn's writing will flush; every channel that called channel_want_flush is asked first.
 */
void conn_wake(struct conn *c);
/* Sets whether the next end of a turn calls channel_flush for the channel with this number. */
void conn_mark_for_flush(struct conn *c, uint16_t number, bool wanted);
/* At the end of a turn, for what is not urgent. True: it waits, and another end of a turn comes by
 * itself, within 10 ms. False: now is the time. With `after_pause` it waits also when nothing was
 * written lately, unless the connection closes. */
bool conn_put_off(struct conn *c, bool after_pause) MUST_CHECK;
/* A channel calls it when RabbitMQ has closed it with ACCESS_REFUSED. */
void conn_note_refusal(struct conn *c);
/* When its latest bytes were read. */
mono_t conn_heard_at(const struct conn *c);
/* Its close is about to be sent: this turn is the last chance to write. */
bool conn_is_closing(const struct conn *c);
/* Gives the channel a number and joins it. Returns the number, or 0 when there is none left or the
 * connection is not up. */
uint16_t conn_attach(struct conn *c, struct channel *ch);
void conn_detach(struct conn *c, uint16_t number);

#endif
