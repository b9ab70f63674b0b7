/*
 * The header x-harbinger-redelivered, which stands for RabbitMQ's flag on a job that Harbinger has published again. The worker
 * packages turn it back into the flag. Pure.
 *
 * Dead-lettering clears the flag and keeps the headers, so a retry loop can bring an old mark back to the intake. The value therefore
 * names the queue that the job was published to, and the work queue's mark means nothing in the intake.
 */
#ifndef HARBINGER_IO_AMQP_REDELIVERED_H
#define HARBINGER_IO_AMQP_REDELIVERED_H

#include "io/amqp/header_names.h"
#include "io/amqp/message.h"

#define REDELIVERED_IN_WORK   "work"
#define REDELIVERED_IN_INTAKE "intake"

static inline bool is_marked_in_work(const struct props *props)
{
    return props_header_text(props, text_of(X_HARBINGER_REDELIVERED)).p != NULL;
}

static inline bool is_marked_in_intake(const struct props *props)
{
    return text_is(props_header_text(props, text_of(X_HARBINGER_REDELIVERED)),
                   REDELIVERED_IN_INTAKE);
}

#endif
