#include "io/amqp/vouched.h"

#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"

static struct text header_if(bool is_vouched, const struct message *m, const char *name)
{
    struct props props = message_props(m);
    return is_vouched ? props_header_text(&props, text_of(name)) : (struct text){NULL, 0};
}

static bool comes_from_sidecar(const struct message *m)
{
    struct props props = message_props(m);
    struct header deaths;
    return is_route_exchange(message_exchange(m)) ||
           (is_back_exchange(message_exchange(m)) &&
            !props_header(&props, text_of(X_DEATH), &deaths));
}

static bool has_vouched_address(const struct message *m)
{
    struct props props = message_props(m);
    return comes_from_sidecar(m) ||
           (is_back_exchange(message_exchange(m)) && deaths_show_forwarding(&props));
}

struct text vouched_exchange(const struct message *m)
{
    return header_if(has_vouched_address(m), m, X_HARBINGER_EXCHANGE);
}

struct text vouched_routing_key(const struct message *m)
{
    return header_if(has_vouched_address(m), m, X_HARBINGER_ROUTING_KEY);
}

struct text vouched_user_id(const struct message *m)
{
    return header_if(comes_from_sidecar(m), m, X_HARBINGER_USER_ID);
}
