#include "cli/ops/parked_copy.h"

#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"
#include "restore/unforward.h"

enum { MAX_KEPT = 4 };

/* Writes the headers that keep what the copy cannot have itself, and returns their number. */
static size_t keep_in_headers(const struct message *m, struct header out[MAX_KEPT])
{
    struct props props = message_props(m);
    struct text user_id = props_text(&props, PROP_USER_ID);
    struct header h;
    size_t n = 0;
    if (user_id.p != NULL && !props_header(&props, text_of(X_HARBINGER_USER_ID), &h))
        out[n++] = header_text(X_HARBINGER_USER_ID, user_id);
    if (!props_header(&props, text_of(X_HARBINGER_CC), &h) &&
        props_header(&props, text_of("CC"), &h)) {
        h.name = text_of(X_HARBINGER_CC);
        out[n++] = h;
    }
    if (message_exchange(m).n > 0 && !props_header(&props, text_of(X_HARBINGER_ROUTING_KEY), &h)) {
        out[n++] = header_text(X_HARBINGER_EXCHANGE, message_exchange(m));
        out[n++] = header_text(X_HARBINGER_ROUTING_KEY, message_routing_key(m));
    }
    return n;
}

int parked_copy_props(const struct message *m, enum parked_copy_form form, bool persist,
                      struct buf *out)
{
    struct props props = message_props(m);
    if (props.opaque)
        return buf_append(out, props.raw, props.n_raw);
    struct header kept[MAX_KEPT];
    struct text strip[UNFORWARD_N_STRIPPED + ARRAY_SIZE(deaths_headers)];
    memcpy(strip, unforward_stripped, sizeof unforward_stripped);
    memcpy(strip + UNFORWARD_N_STRIPPED, deaths_headers, sizeof deaths_headers);
    struct props_edit edit = {
        .priority = -1,
        .persist = persist && form != PARKED_COPY_LEAST,
        /* RabbitMQ refuses both of these from any other publisher. */
        .drop_user_id = true,
        .drop_reply_to = text_is(props_text(&props, PROP_REPLY_TO), DIRECT_REPLY_TO),
        .strip = strip,
        .n_strip = form == PARKED_COPY_LEAST ? ARRAY_SIZE(strip) : UNFORWARD_N_STRIPPED,
        .add = kept,
        .n_add = form == PARKED_COPY_WHOLE ? keep_in_headers(m, kept) : 0,
    };
    return props_edit(&props, &edit, out);
}
