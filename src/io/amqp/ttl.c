#include "io/amqp/ttl.h"

#include "base/num.h"
#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"

#include <stdio.h>
#include <string.h>

enum { MAX_DIGITS = 12 };

static bool is_valid(struct text expiration)
{
    uint64_t ms;
    return expiration.n <= MAX_DIGITS && num_parse_u64(expiration.p, expiration.n, &ms) == 0 &&
           ms <= TTL_MAX_MS;
}

/* Reads P and W. Returns false if the job has no valid header. */
static bool read_header(const struct props *props, struct text *producer, struct text *given)
{
    struct text header = props_header_text(props, text_of(X_HARBINGER_TTL));
    const char *slash = header.n > 0 ? memchr(header.p, '/', header.n) : NULL;
    if (slash == NULL)
        return false;
    size_t n = (size_t)(slash - header.p);
    *producer = (struct text){n > 0 ? header.p : NULL, n};
    *given = (struct text){slash + 1, header.n - n - 1};
    return is_valid(*given) && (n == 0 || is_valid(*producer));
}

struct text ttl_undo(const struct props *props, struct text expiration)
{
    struct text producer, given;
    bool applies = read_header(props, &producer, &given) && text_equal(given, expiration);
    return applies ? producer : expiration;
}

/* The header comes first, because on RabbitMQ 3 the entry of x-death keeps the value of the job's first round. */
struct text ttl_lost_on_way_back(const struct message *m)
{
    if (!is_back_exchange(message_exchange(m)))
        return (struct text){NULL, 0};
    struct props props = message_props(m);
    struct latest_death latest;
    struct text producer, given;
    if (!deaths_latest(&props, &latest) || !deaths_is_by_limit(latest.reason))
        return (struct text){NULL, 0};
    if (read_header(&props, &producer, &given))
        return producer;
    return is_valid(latest.expiration) ? latest.expiration : (struct text){NULL, 0};
}

struct text ttl_of_producer(const struct message *m)
{
    struct props props = message_props(m);
    struct text own = props_text(&props, PROP_EXPIRATION);
    return own.p != NULL ? ttl_undo(&props, own) : ttl_lost_on_way_back(m);
}

struct text ttl_header(const struct message *m, struct text given, char out[TTL_HEADER_BYTES])
{
    struct text producer = ttl_of_producer(m);
    if (!is_valid(given) || text_equal(given, producer))
        return (struct text){NULL, 0};
    if (!is_valid(producer))
        producer = text_of("");
    snprintf(out, TTL_HEADER_BYTES, "%.*s/%.*s", (int)producer.n, producer.p, (int)given.n,
             given.p);
    return text_of(out);
}

uint64_t ttl_left_ms(const struct props *props, int64_t now_ms)
{
    struct header h;
    double deadline_ms;
    if (!props_header(props, text_of(X_HARBINGER_DEADLINE), &h) || !header_number(&h, &deadline_ms))
        return UINT64_MAX;
    double left_ms = deadline_ms - (double)now_ms;
    return left_ms >= (double)TTL_MAX_MS ? TTL_MAX_MS : left_ms > 0 ? (uint64_t)left_ms : 0;
}
