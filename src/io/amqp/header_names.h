/* The AMQP headers that the daemon adds to forwarded and parked messages, and that the CLI reads.
 * docs/protocol.md, "Headers", describes their values. */
#ifndef HARBINGER_IO_AMQP_HEADER_NAMES_H
#define HARBINGER_IO_AMQP_HEADER_NAMES_H

#include "base/text.h"

#include <stdio.h>
#include <string.h>

#define X_HARBINGER_PREFIX        "x-harbinger-"
#define X_HARBINGER_ID            "x-harbinger-id"
#define X_HARBINGER_KEY           "x-harbinger-key"
#define X_HARBINGER_LEVEL         "x-harbinger-level"
#define X_HARBINGER_REASON        "x-harbinger-reason"
#define X_HARBINGER_EXCHANGE      "x-harbinger-exchange"
#define X_HARBINGER_ROUTING_KEY   "x-harbinger-routing-key"
#define X_HARBINGER_USER_ID       "x-harbinger-user-id"
#define X_HARBINGER_EXPIRATION    "x-harbinger-expiration"
#define X_HARBINGER_CC            "x-harbinger-cc"
#define X_HARBINGER_PARKED_REASON "x-harbinger-parked-reason"
#define X_HARBINGER_ORIGIN        "x-harbinger-origin"
#define X_HARBINGER_PROPERTIES    "x-harbinger-properties"
#define X_HARBINGER_LEFT_OUT      "x-harbinger-left-out"
#define X_HARBINGER_PRIORITY      "x-harbinger-priority"
#define X_HARBINGER_TTL           "x-harbinger-ttl"
#define X_HARBINGER_DEADLINE      "x-harbinger-deadline"
#define X_HARBINGER_FORWARDED     "x-harbinger-forwarded"
#define X_HARBINGER_DEATHS        "x-harbinger-deaths"
#define X_HARBINGER_REDELIVERED   "x-harbinger-redelivered"
#define X_HARBINGER_ARRIVED       "x-harbinger-arrived"

/* Workers send this one to the reports exchange. */
#define X_HARBINGER_WORKER "x-harbinger-worker"

/* With the intake's name, this is the exchange through which a job's copy keeps its routing key. */
#define COPIES_EXCHANGE_PREFIX "harbinger.copies."

/* Returns false, and leaves `out` empty, if the name does not fit. */
static inline bool copies_exchange_name(const char *intake, char *out, size_t size)
{
    bool fits = (size_t)snprintf(out, size, COPIES_EXCHANGE_PREFIX "%s", intake) < size;
    if (!fits)
        out[0] = '\0';
    return fits;
}

/* With the intake's name, this is the exchange through which a job that has died in the work queue returns to the intake. */
#define BACK_EXCHANGE_PREFIX "harbinger.back."

/* With the work queue's name, this is the exchange through which the sidecar forwards jobs. */
#define ROUTE_PREFIX "harbinger.to."

static inline bool has_name_after(const char *prefix, struct text exchange)
{
    return exchange.n > strlen(prefix) && text_begins_with(exchange, prefix);
}

static inline bool is_back_exchange(struct text exchange)
{
    return has_name_after(BACK_EXCHANGE_PREFIX, exchange);
}

static inline bool is_route_exchange(struct text exchange)
{
    return has_name_after(ROUTE_PREFIX, exchange);
}

/* RabbitMQ replaces this reply_to by a real address when an AMQP 0-9-1 client publishes it. An AMQP 1.0
 * client can store it unchanged, and RabbitMQ refuses it when another channel publishes it again. */
#define DIRECT_REPLY_TO "amq.rabbitmq.reply-to"

#endif
