/*
 * Why a connection or a channel is gone. Everything that ends in this folder ends with one of
 * these, so that the owner can tell the broker's moment (try again) from a mistake of ours (say so,
 * and wait long).
 */
#ifndef HARBINGER_IO_AMQP_LOSS_H
#define HARBINGER_IO_AMQP_LOSS_H

#include "base/log.h"
#include "base/mono.h"

#include <stdint.h>

#define LOSS_MAP(X)                                                                            \
    X(LOSS_CLOSED, "closed by us")                                                             \
    X(LOSS_CONNECT, "cannot connect")     /* resolve, connect, or closed before `start` */     \
    X(LOSS_TLS, "no secure connection")   /* a certificate is refused, ours or the broker's */ \
    X(LOSS_TIMEOUT, "no answer in time")  /* handshake, close, or a confirm */                 \
    X(LOSS_ACCESS, "access refused")      /* login (403) or virtual host (530) */              \
    X(LOSS_SOCKET, "connection lost")     /* reset or end of stream */                         \
    X(LOSS_HEARTBEAT, "heartbeat missed") /* nothing received for two intervals */             \
    X(LOSS_PROTOCOL, "protocol broken")   /* the peer sent what cannot be decoded */           \
    X(LOSS_CONNECTION, "connection closed by the broker") /* code and text are the broker's */ \
    X(LOSS_CHANNEL, "channel closed by the broker")       /* the connection lives on */        \
    X(LOSS_BESIDE, "lost beside a message that the broker refused")                            \
    X(LOSS_CANCEL, "consumer cancelled by the broker") /* its queue is gone, or a timeout */   \
    X(LOSS_CHANNELS, "no channel number left")         /* channel_max, ours or its own */      \
    X(LOSS_NOMEM, "out of memory")

enum loss_kind {
#define LOSS_ENUM(name, text) name,
    LOSS_MAP(LOSS_ENUM)
#undef LOSS_ENUM
};

struct loss {
    enum loss_kind kind;
    uint16_t code;      /* AMQP reply code (404, 406, 320, ...); 0 where the broker said nothing */
    char text[256];     /* terminated; the broker's words or ours; never holds a password */
    mono_t unacked_for; /* of a consumer: the age of its oldest unacked delivery, or 0 */
};

/* "access refused", ... Never NULL. */
const char *loss_name(enum loss_kind kind);

/* One line "channel closed by the broker (404): NOT_FOUND - no queue ..."; cut if `size` is short,
 * 320 suffice. */
void loss_format(const struct loss *why, char *out, unsigned size);

/* True when the broker refused *us* (login, virtual host, 403 on a channel): waiting short helps
 * nobody. A forced close (320, an operator's action or a shutdown) is not one. */
bool loss_is_refusal(const struct loss *why);

/* True when the broker has closed the connection over something that was sent on it: a message of
 * ours, perhaps, or a fault of its own. Not on an operator's order (320), nor because the virtual
 * host is gone (530). */
bool loss_blames_message(const struct loss *why);

/* How loud its log line is: what we closed ourselves is no warning. */
static inline enum log_level loss_level(const struct loss *why)
{
    return why->kind == LOSS_CLOSED ? LOG_DEBUG : LOG_WARN;
}

/* Whether RabbitMQ says that the queue does not exist. The code 404 alone does not show that. */
bool loss_says_missing(const struct loss *why);
/* Whether a 404 is about a queue that exists, and whose node or process is down. */
bool loss_says_away(const struct loss *why);

/* Whether RabbitMQ has closed the channel for its consumer timeout. */
bool loss_is_timeout(const struct loss *why);

/* The numbers that RabbitMQ's words name, or 0 if the loss has another cause: the consumer timeout in milliseconds that a
 * delivery has exceeded, and the consumer_max_per_channel that a subscription has. */
uint64_t loss_timeout_ms(const struct loss *why);
uint64_t loss_consumer_quota(const struct loss *why);

#endif
