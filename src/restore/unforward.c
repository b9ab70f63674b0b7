#include "restore/unforward.h"

#include "config/work_priority.h"
#include "io/amqp/header_names.h"
#include "io/amqp/ttl.h"

#include <string.h>

#define TEXT(literal) (literal), sizeof(literal) - 1

const struct text unforward_stripped[UNFORWARD_N_STRIPPED] = {
    {TEXT("CC")},
    {TEXT("BCC")},
    {TEXT("x-delivery-count")},
    {TEXT("x-acquired-count")},
};

/* Harbinger keeps properties whole only if it cannot read them. Readable ones are somebody else's, and could pass for a copy. */
static bool is_opaque(struct text raw)
{
    struct props props;
    props_parse(&props, raw);
    return props.opaque;
}

/* Appends the properties with which the job came to the intake. Returns as props_edit. */
static int unforward_props(const struct message *m, const struct props *props, const char *login,
                           bool is_trusted, struct buf *out)
{
    struct text user = props_header_text(props, text_of(X_HARBINGER_USER_ID));
    bool with_user = is_trusted && (login == NULL || text_is(user, login));
    struct text parked_expiration = props_header_text(props, text_of(X_HARBINGER_EXPIRATION));
    struct props_edit edit = {
        .priority = (int)work_producer_priority(props),
        .strip_prefix = text_of(X_HARBINGER_PREFIX),
        .strip = unforward_stripped,
        .n_strip = UNFORWARD_N_STRIPPED,
        .user_id = with_user && user.n > 0 ? user : (struct text){NULL, 0},
        .drop_expiration = true,
        .expiration = parked_expiration.p != NULL ? parked_expiration : ttl_of_producer(m),
    };
    struct header whole;
    if (is_trusted && props_header(props, text_of(X_HARBINGER_PROPERTIES), &whole) &&
        is_opaque(whole.value))
        return buf_append(out, whole.value.p, whole.value.n);
    return props->opaque ? buf_append(out, props->raw, props->n_raw)
                         : props_edit(props, &edit, out);
}

/* A forwarded job names its address unless it came through the default exchange. */
static struct message_address address_of(const struct props *props, const char *intake)
{
    struct message_address named = {props_header_text(props, text_of(X_HARBINGER_EXCHANGE)),
                                    props_header_text(props, text_of(X_HARBINGER_ROUTING_KEY))};
    bool is_named = named.exchange.n > 0 && named.exchange.n <= UINT8_MAX &&
                    named.routing_key.p != NULL && named.routing_key.n <= UINT8_MAX;
    return is_named ? named : (struct message_address){text_of(""), text_of(intake)};
}

struct message *unforward_message(const struct message *m, const char *intake, const char *login,
                                  bool is_trusted)
{
    struct props props = message_props(m);
    struct message_address address = address_of(&props, intake);
    struct buf raw = {0};
    struct message *out = NULL;
    if (unforward_props(m, &props, login, is_trusted, &raw) == 0)
        out = message_with_body(0, &address, buf_text(&raw), message_body(m));
    buf_fini(&raw);
    return out;
}

struct message *restore_edited(const struct message *m, struct message_address address,
                               const struct props_edit *edit)
{
    struct props props = message_props(m);
    struct buf raw = {0};
    struct message *out = NULL;
    if (props_edit(&props, edit, &raw) == 0)
        out = message_with_body(0, &address, buf_text(&raw), message_body(m));
    buf_fini(&raw);
    return out;
}
