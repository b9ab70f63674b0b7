/* What peer.c (the connection), session.c (HTTP/2 on it) and call.c (the calls) share. */
#ifndef HARBINGER_CLIENT_PEER_INTERNAL_H
#define HARBINGER_CLIENT_PEER_INTERNAL_H

#include "client/peer.h"
#include "io/net/wire.h"

#include <nghttp2/nghttp2.h>

#define PEER_WINDOW_BYTES (4 << 20) /* on their way to us at most, and waiting for the wire */

struct peer {
    struct hb_client_options options;
    const char *queue, *vhost; /* for the metadata of each call; NULL: not sent */
    struct wire wire;
    nghttp2_session *session; /* NULL: not connected */
    struct list calls;        /* struct call, those with a stream */
    struct buf out;           /* bytes for the wire, from out_at on */
    size_t out_at;
    mono_t heard_at; /* the latest bytes */
    int wake_fd;
    bool heard;      /* the server has spoken HTTP/2 on this connection */
    bool going_away; /* no further calls on this connection: the server says so, or it is used up */
    bool introduced; /* it was told who we are */
    uint64_t n_connections;
};

/* peer.c: connects unless it is connected. 0, or -1 with words in `why`. */
int peer_connect(struct peer *p, mono_t until, char *why, size_t size) MUST_CHECK;

/* What the session has to send takes its place among the bytes for the wire. */
void peer_queue(struct peer *p);

/* Sends what can be sent without waiting. */
void peer_flush(struct peer *p);

/* One poll() and what follows from it. `until` is MONO_NEVER for no limit. Returns true when the
 * wake descriptor is readable. */
bool peer_turn(struct peer *p, mono_t until) MUST_CHECK;

/* session.c: a client's session with its settings; NULL when memory is short. */
nghttp2_session *peer_session_new(struct peer *p) MUST_CHECK;

/* call.c: it is over, unless it was before; `text` may be NULL. */
void call_end(struct call *c, int status, const char *text);

/* Its stream is no more, or not its own any more. */
void call_leave_session(struct call *c);

#endif
