#include "restore/moved.h"

#include "config/work_priority.h"
#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"
#include "io/amqp/ttl.h"
#include "io/amqp/wire.h"
#include "restore/unforward.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool has(const struct props *props, const char *name)
{
    struct header h;
    return props_header(props, text_of(name), &h);
}

/* Releases up to 0.4.0 wrote no header for a priority that they kept. */
static bool has_producer_priority(const struct props *props)
{
    return has(props, X_HARBINGER_PRIORITY) ||
           text_is(props_header_text(props, text_of(X_HARBINGER_REASON)), "producer_priority");
}

enum moved_way moved_way_of(const struct conf *conf, const struct props *props,
                            struct message_address address)
{
    bool has_address = has(props, X_HARBINGER_EXCHANGE);
    bool knows_key = has_address || text_is(address.routing_key, conf->intake.queue) ||
                     text_is(address.routing_key, conf->work.queue);
    if (!knows_key || !has(props, X_HARBINGER_ID) || has(props, X_HARBINGER_PROPERTIES) ||
        (props_text(props, PROP_EXPIRATION).p != NULL && ttl_left_ms(props, 0) == UINT64_MAX))
        return MOVED_NEVER;
    if (!has_address && !has(props, X_HARBINGER_USER_ID) && !has(props, X_HARBINGER_CC))
        return MOVED_DIRECTLY;
    return is_route_exchange(address.exchange) && !has(props, X_DEATH) ? MOVED_BY_WAY_BACK
                                                                       : MOVED_NEVER;
}

static bool outlives(uint64_t left_ms, const struct queue_facts *q)
{
    return q->message_ttl_ms.is_set && left_ms > (uint64_t)q->message_ttl_ms.value;
}

bool moved_keeps_life(uint64_t left_ms, const struct queue_facts *intake,
                      const struct queue_facts *work)
{
    return left_ms > 0 && !outlives(left_ms, intake) && !outlives(left_ms, work);
}

/* The routing key becomes that of the job's dead letter. */
static struct message_address address_of(const struct conf *conf, const struct props *props,
                                         const char *way_back)
{
    struct text key = props_header_text(props, text_of(X_HARBINGER_ROUTING_KEY));
    bool has_key = way_back != NULL && key.p != NULL && key.n <= UINT8_MAX;
    return (struct message_address){text_of(way_back != NULL ? way_back : ""),
                                    has_key ? key : text_of(conf->intake.queue)};
}

struct message *moved_message(const struct conf *conf, const struct message *m, struct move move)
{
    struct props props = message_props(m);
    char big_endian[8], expiration[24], ttl[TTL_HEADER_BYTES];
    wire_put64(big_endian, (uint64_t)move.arrived_us);
    struct header added[2] = {{text_of(X_HARBINGER_ARRIVED), 'l', {big_endian, 8}}};
    struct text stripped[1 + UNFORWARD_N_STRIPPED] = {text_of(X_HARBINGER_TTL)};
    memcpy(stripped + 1, unforward_stripped, sizeof unforward_stripped);
    bool has_priority = has_producer_priority(&props);
    struct props_edit edit = {.priority = has_priority ? (int)work_producer_priority(&props) : -1,
                              .drop_priority = !has_priority,
                              .strip = stripped,
                              .n_strip = ARRAY_SIZE(stripped),
                              .add = added,
                              .n_add = 1};
    if (move.left_ms != UINT64_MAX) {
        snprintf(expiration, sizeof expiration, "%" PRIu64, move.left_ms);
        edit.expiration = text_of(expiration);
        added[1] = header_text(X_HARBINGER_TTL, ttl_header(m, edit.expiration, ttl));
        edit.n_add += added[1].value.p != NULL;
    }
    return restore_edited(m, address_of(conf, &props, move.way_back), &edit);
}

struct message *moved_aged(const struct message *m, uint64_t left_ms)
{
    char expiration[24], ttl[TTL_HEADER_BYTES];
    snprintf(expiration, sizeof expiration, "%" PRIu64, left_ms);
    struct header added = header_text(X_HARBINGER_TTL, ttl_header(m, text_of(expiration), ttl));
    struct props_edit edit = {.priority = -1,
                              .expiration = text_of(expiration),
                              .strip = &added.name,
                              .n_strip = 1,
                              .add = &added,
                              .n_add = added.value.p != NULL};
    return restore_edited(m, (struct message_address){message_exchange(m), message_routing_key(m)},
                          &edit);
}

int64_t moved_arrival_us(const struct message *m)
{
    struct props props = message_props(m);
    struct header h;
    double us;
    bool is_told = props_header(&props, text_of(X_HARBINGER_ARRIVED), &h) &&
                   header_number(&h, &us) && us > 0 && us < (double)(INT64_MAX / MONO_US);
    return is_told ? (int64_t)us : 0;
}
