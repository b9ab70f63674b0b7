#include "io/amqp/ttl.h"

#include "base/num.h"
#include "io/amqp/header_names.h"

#include <stdio.h>
#include <string.h>

/* RabbitMQ refuses an expiration of more than ten years. */
#define MAX_MS UINT64_C(315360000000)
enum { MAX_DIGITS = 12 };

static bool is_valid(struct text expiration)
{
    uint64_t ms;
    return expiration.n <= MAX_DIGITS && num_parse_u64(expiration.p, expiration.n, &ms) == 0 &&
           ms <= MAX_MS;
}

struct text ttl_undo(const struct props *props, struct text expiration)
{
    struct text header = props_header_text(props, text_of(X_HARBINGER_TTL));
    const char *slash = header.n > 0 ? memchr(header.p, '/', header.n) : NULL;
    if (slash == NULL)
        return expiration;
    struct text producer = {header.p, (size_t)(slash - header.p)};
    struct text given = {slash + 1, header.n - producer.n - 1};
    if (!is_valid(given) || !text_equal(given, expiration))
        return expiration;
    if (producer.n == 0)
        return (struct text){NULL, 0};
    return is_valid(producer) ? producer : expiration;
}

struct text ttl_of_producer(const struct props *props)
{
    return ttl_undo(props, props_text(props, PROP_EXPIRATION));
}

struct text ttl_header(const struct props *props, struct text given, char out[TTL_HEADER_BYTES])
{
    struct text producer = ttl_of_producer(props);
    if (!is_valid(given) || text_equal(given, producer))
        return (struct text){NULL, 0};
    if (!is_valid(producer))
        producer = text_of("");
    snprintf(out, TTL_HEADER_BYTES, "%.*s/%.*s", (int)producer.n, producer.p, (int)given.n,
             given.p);
    return text_of(out);
}
