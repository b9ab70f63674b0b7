#include "queue/intake/message_job.h"

#include "io/amqp/header_names.h"
#include "io/amqp/submitted.h"
#include "io/amqp/vouched.h"

#include <assert.h>

static struct text job_header(const void *message, const char *name,
                              char scratch[JOB_SCRATCH_BYTES])
{
    struct props props = message_props(message);
    struct header h;
    static_assert(JOB_SCRATCH_BYTES >= HEADER_SCRATCH_BYTES, "a number fits");
    if (!props_header(&props, text_of(name), &h))
        return (struct text){NULL, 0};
    return header_value(&h, scratch);
}

static bool job_next_header(const void *message, size_t *at, struct text *name, struct text *value)
{
    struct props props = message_props(message);
    struct header h;
    if (!props_header_next(&props, at, &h))
        return false;
    *name = h.name;
    *value = h.type == 'S' || h.type == 'x' ? h.value : (struct text){NULL, 0};
    return true;
}

/* RabbitMQ (mc_amqpl.erl in 4.3) writes this into `type` if an AMQP 1.0 message's body is a value or a sequence, and
 * leaves that body encoded. It says nothing about the job. */
#define ENCODED_BODY "amqp-1.0"

struct job message_job(const struct message *m, const char *queue, const char *work_queue)
{
    struct props props = message_props(m);
    int64_t priority = props_number(&props, PROP_PRIORITY);
    struct text type = props_text(&props, PROP_TYPE);
    struct text user_id = props_text(&props, PROP_USER_ID), exchange = message_exchange(m);
    /* A job that has been forwarded before must get the same key again. */
    if (is_back_exchange(exchange)) {
        exchange = vouched_exchange(m);
        user_id = user_id.p != NULL ? user_id : vouched_user_id(m);
    }
    return (struct job){
        .user_id = user_id,
        .app_id = props_text(&props, PROP_APP_ID),
        .type = text_is(type, ENCODED_BODY) ? (struct text){NULL, 0} : type,
        .exchange = exchange.p != NULL ? exchange : text_of(""),
        .routing_key = submitted_is(&props) ? (struct text){NULL, 0} : message_routing_key(m),
        .queue = text_of(queue),
        .work_queue = text_of(work_queue),
        .body = message_body(m),
        .has_priority = priority >= 0,
        .priority = priority >= 0 ? (uint8_t)priority : 0,
        .body_bytes = message_body(m).n,
        .message = m,
        .header = job_header,
        .next_header = job_next_header,
    };
}

bool message_deadline_is_checked(const struct message *m)
{
    struct props props = message_props(m);
    return props_header_text(&props, text_of("task")).n > 0 &&
           props_header_text(&props, text_of("expires")).n > 0;
}
