/*
 * Some requests of a client cannot be handled until the proxy has an answer of its own:
 * the end of a purge, or the cancel of a consumer that moves or of a trial. Meanwhile the later frames of that channel wait, so that
 * they keep their order. Other channels go on, as they would on RabbitMQ. A session awaits one such answer at a time.
 */
#ifndef HARBINGER_IO_PROXY_DEFER_H
#define HARBINGER_IO_PROXY_DEFER_H

#include "io/proxy/chan.h"

/* Whether a frame of the client must wait. */
bool defer_applies(const struct session *s, const struct frame *f);
/* Keeps the unchanged frame, and all later ones of its channel, for session_resume. SWALLOW or ERR_NOMEM. */
int defer_frame(struct session *s, const struct frame *f) MUST_CHECK;

/* Whether defer_begin may be called. If not, defer the request itself. */
bool defer_is_free(const struct session *s);
void defer_begin(struct chan *ch);
void defer_end(struct session *s);

/* Hands over the frames that have waited. The caller frees them. */
struct buf defer_take(struct session *s);

#endif
