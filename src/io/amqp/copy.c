#include "io/amqp/copy.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"
#include "io/amqp/redelivered.h"
#include "io/amqp/ttl.h"
#include "io/amqp/wire.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define GENERATION  COPY_PREFIX
#define EXCHANGE    COPY_PREFIX "-exchange"
#define ROUTING_KEY COPY_PREFIX "-routing-key"
#define USER_ID     COPY_PREFIX "-user-id"
#define EXPIRATION  COPY_PREFIX "-expiration"
#define CC          COPY_PREFIX "-cc"
#define RECEIVED    COPY_PREFIX "-received"
#define FAILURES    COPY_PREFIX "-failures"
#define FRESH       COPY_PREFIX "-fresh"
#define REJECTED    COPY_PREFIX "-rejected"
#define DIED        COPY_PREFIX "-died"
#define VERSION     COPY_PREFIX "-version"
#define DEATHS      COPY_PREFIX "-deaths"
#define MODE        COPY_PREFIX "-delivery-mode" /* the job's own byte; empty if it had none */

/* A copy without the header VERSION has a user_id only if its job has one. */
enum { SIGNED_VERSION = 2 };

enum { PERSISTENT = 2 };

#define TEXT(literal) (literal), sizeof(literal) - 1

/* A copy that kept the counts would seem to have been returned, on its first redelivery. The first one is removed only if a
 * new mark takes its place, and the last one only if DEATHS does. */
static const struct text removed[] = {{TEXT(X_HARBINGER_REDELIVERED)},
                                      {TEXT("CC")},
                                      {TEXT("BCC")},
                                      {TEXT("x-delivery-count")},
                                      {TEXT("x-acquired-count")},
                                      {TEXT(X_HARBINGER_TTL)},
                                      {TEXT(X_DEATH)}};

#define LARGEST_EXACT 9007199254740992.0 /* 2^53 */

/* A header's value within 0..most; 0 when the header is absent or not a number. */
static int64_t number_within(const struct header *h, double most)
{
    double value;
    if (!header_number(h, &value) || !(value > 0))
        return 0;
    return (int64_t)(value < most ? value : most);
}

static int64_t number_of(const struct props *props, const char *name, double most)
{
    struct header h;
    return props_header(props, text_of(name), &h) ? number_within(&h, most) : 0;
}

uint64_t copy_expiration_ms(const struct message *m)
{
    struct props props = message_props(m);
    struct text expiration = props_text(&props, PROP_EXPIRATION);
    uint64_t ms;
    return expiration.n > 0 && num_parse_u64(expiration.p, expiration.n, &ms) == 0 ? ms
                                                                                   : UINT64_MAX;
}

uint8_t copy_delivery_count(const struct message *m)
{
    struct props props = message_props(m);
    return (uint8_t)number_of(&props, "x-delivery-count", UINT8_MAX);
}

uint8_t copy_acquired_count(const struct message *m)
{
    struct props props = message_props(m);
    return (uint8_t)number_of(&props, "x-acquired-count", UINT8_MAX);
}

/* The time of the latest dead-lettering, from x-death; 0 when there was none. */
static int64_t last_death(const struct props *props)
{
    struct header deaths, death, field;
    int64_t last = 0;
    if (!props_header(props, text_of("x-death"), &deaths) || deaths.type != 'A')
        return 0;
    for (size_t at = 0; header_next(deaths.value, false, &at, &death) == 0;) {
        for (size_t in = 0;
             death.type == 'F' && header_next(death.value, true, &in, &field) == 0;) {
            int64_t time = number_within(&field, LARGEST_EXACT);
            if (text_is(field.name, "time") && time > last)
                last = time;
        }
    }
    return last;
}

/* The value of the header REJECTED. It stops matching when the job is dead-lettered, so a job that comes back from
 * a retry loop runs again. */
static int64_t rejection_mark(const struct props *props)
{
    return 1 + (int64_t)(deaths_count(props) % INT32_MAX);
}

/* ---- making a copy ---- */

struct copy_additions {
    struct header headers[15];
    char numbers[15][8];
    size_t n;
};

static void add_text(struct copy_additions *a, const char *name, struct text value)
{
    if (value.p != NULL)
        a->headers[a->n++] = header_text(name, value);
}

static void add_number(struct copy_additions *a, const char *name, int64_t value)
{
    char *big_endian = a->numbers[a->n];
    if (value == 0)
        return;
    wire_put64(big_endian, (uint64_t)value);
    a->headers[a->n++] = (struct header){text_of(name), 'l', {big_endian, 8}};
}

static void add_renamed(struct copy_additions *a, const struct props *props, const char *from,
                        const char *to)
{
    if (props_header(props, text_of(from), &a->headers[a->n]))
        a->headers[a->n++].name = text_of(to);
}

/* What is left of the job's expiration or of the queue's TTL; absent when there is neither. */
static struct text time_left(uint64_t ms, const struct copy_request *request, char out[24])
{
    if (request->queue_ttl_ms.is_set && !request->bare &&
        (uint64_t)request->queue_ttl_ms.value < ms)
        ms = (uint64_t)request->queue_ttl_ms.value;
    if (ms == UINT64_MAX)
        return (struct text){NULL, 0};
    int64_t age = request->now_ms - request->history.received_ms;
    uint64_t used = age > 0 ? (uint64_t)age : 0;
    snprintf(out, 24, "%" PRIu64, without(ms, used));
    return text_of(out);
}

bool copy_changes_route(const struct message *m, struct text queue)
{
    return message_exchange(m).n > 0 || !text_equal(message_routing_key(m), queue);
}

/* A job with an x-death has no faithful copy. RabbitMQ 3 continues that header of a published message, but from 4.0
 * on the next dead-lettering overwrites it. */
bool copy_is_faithful(const struct message *m, struct text queue)
{
    struct props props = message_props(m);
    struct header h;
    return !copy_changes_route(m, queue) && props_text(&props, PROP_USER_ID).p == NULL &&
           !props_header(&props, text_of("CC"), &h) && !props_header(&props, text_of(X_DEATH), &h);
}

int copy_props(const struct message *m, const struct copy_request *request, struct buf *out)
{
    struct props props = message_props(m);
    struct text user_id = props_text(&props, PROP_USER_ID);
    struct text expiration = props_text(&props, PROP_EXPIRATION);
    bool signs = request->is_signed && request->user != COPY_USER_DROP && !request->bare;
    bool moves_user = user_id.p != NULL && (signs || request->user != COPY_USER_KEEP);
    bool moves_deaths = request->carries_deaths && !request->bare;
    bool marks = request->is_marked && !request->bare;
    struct copy_additions a = {.n = 0};
    char left[24], ttl[TTL_HEADER_BYTES];
    struct props_edit edit = {
        .priority = -1,
        .drop_reply_to = text_is(props_text(&props, PROP_REPLY_TO), DIRECT_REPLY_TO),
        .drop_user_id = moves_user,
        .drop_expiration = request->is_stored,
        .expiration = request->is_stored ? (struct text){NULL, 0}
                                         : time_left(copy_expiration_ms(m), request, left),
        .strip_prefix = text_of(COPY_PREFIX),
        .strip = removed + !marks,
        .n_strip = ARRAY_SIZE(removed) - !marks - !moves_deaths,
        .add = a.headers,
    };
    if (request->bare)
        return props_edit(&props, &edit, out);
    add_number(&a, GENERATION, request->history.generation);
    add_number(&a, RECEIVED, request->is_stored ? request->history.received_ms : 0);
    add_number(&a, FAILURES, request->history.failures);
    add_number(&a, FRESH, request->history.is_fresh);
    if (marks)
        add_text(&a, X_HARBINGER_REDELIVERED, text_of(REDELIVERED_IN_INTAKE));
    if (request->history.is_rejected)
        add_number(&a, REJECTED, moves_deaths ? 1 : rejection_mark(&props));
    if (moves_deaths)
        add_renamed(&a, &props, X_DEATH, DEATHS);
    else
        add_number(&a, DIED, last_death(&props));
    add_text(&a, EXCHANGE, message_exchange(m));
    add_text(&a, ROUTING_KEY, message_routing_key(m));
    add_text(&a, EXPIRATION, expiration);
    add_text(&a, X_HARBINGER_TTL, ttl_header(m, edit.expiration, ttl));
    add_renamed(&a, &props, "CC", CC);
    edit.persist = request->persist && props_number(&props, PROP_DELIVERY_MODE) != PERSISTENT;
    struct text mode = props_field(&props, PROP_DELIVERY_MODE);
    if (edit.persist)
        add_text(&a, MODE, mode.p != NULL ? mode : text_of(""));
    if (moves_user)
        add_text(&a, USER_ID, user_id);
    if (signs)
        add_number(&a, VERSION, SIGNED_VERSION);
    if (signs || (moves_user && request->user == COPY_USER_VOUCH))
        edit.user_id = request->login;
    edit.n_add = a.n;
    return props_edit(&props, &edit, out);
}

/* ---- restoring the job ---- */

/* A header that is to become one of AMQP's short strings; absent when it is too long for that. */
static struct text short_text(const struct props *props, const char *name)
{
    struct text value = props_header_text(props, text_of(name));
    return value.n <= UINT8_MAX ? value : (struct text){NULL, 0};
}

/* Whether the copy has stayed in the queue since it was published. A copy that was dead-lettered and has come back
 * still carries its headers, but they describe an earlier stay. Dead-lettering adds a later time to x-death, so
 * comparing that with the header DIED tells the two apart. */
static bool is_in_place(const struct message *m, const struct props *props,
                        const struct copy_route *route)
{
    struct text exchange = message_exchange(m);
    bool our_address = exchange.n == 0 ? text_equal(message_routing_key(m), route->queue)
                                       : text_equal(exchange, route->exchange);
    return our_address && last_death(props) == number_of(props, DIED, LARGEST_EXACT) &&
           short_text(props, EXCHANGE).p != NULL && short_text(props, ROUTING_KEY).p != NULL;
}

static bool is_signed(const struct props *props, const struct copy_route *route)
{
    return route->login.n > 0 && text_equal(props_text(props, PROP_USER_ID), route->login);
}

/* Restoring removes the first of these, and the second if it has a replacement. */
static const struct text replaced[] = {{TEXT(X_HARBINGER_TTL)}, {TEXT(X_DEATH)}};

/* Adds the whole dead-letter history, if the copy carries one. `joined` holds its bytes. */
static int restore_deaths(const struct props *props, struct copy_additions *a,
                          struct props_edit *edit, struct buf *joined)
{
    struct text name = text_of(X_DEATH);
    struct header since;
    if (!props_header(props, name, &since)) {
        add_renamed(a, props, DEATHS, X_DEATH);
        return 0;
    }
    int r = deaths_joined(props, DEATHS, joined);
    if (r == 0 && joined->n > 0) {
        a->headers[a->n++] = (struct header){name, 'A', {joined->p, joined->n}};
        edit->n_strip = ARRAY_SIZE(replaced);
    }
    return r;
}

static int restored_props(const struct props *props, const struct copy_route *route, bool in_place,
                          struct buf *out)
{
    struct text user_id = short_text(props, USER_ID);
    struct copy_additions a = {.n = 0};
    struct props_edit edit = {.priority = -1,
                              .strip_prefix = text_of(COPY_PREFIX),
                              .strip = replaced,
                              .n_strip = 1,
                              .add = a.headers};
    edit.drop_user_id = user_id.p == NULL && number_of(props, VERSION, UINT8_MAX) >= SIGNED_VERSION;
    if (is_signed(props, route))
        edit.user_id = user_id;
    else
        add_text(&a, X_HARBINGER_USER_ID, user_id);
    if (in_place) {
        edit.expiration = short_text(props, EXPIRATION);
        edit.drop_expiration = edit.expiration.p == NULL;
    }
    edit.delivery_mode = short_text(props, MODE);
    add_renamed(&a, props, CC, "CC");
    struct buf deaths = {0};
    int r = restore_deaths(props, &a, &edit, &deaths);
    edit.n_add = a.n;
    if (r == 0)
        r = props_edit(props, &edit, out);
    buf_fini(&deaths);
    return r;
}

int copy_restore(const struct message *m, const struct copy_route *route, struct copy_restored *out)
{
    struct props props = message_props(m);
    *out = (struct copy_restored){.history.generation =
                                      (uint8_t)number_of(&props, GENERATION, UINT8_MAX),
                                  .left_ms = UINT64_MAX};
    if (out->history.generation == 0)
        return 0;
    struct message_address address = {message_exchange(m), message_routing_key(m)};
    bool in_place = is_in_place(m, &props, route);
    if (in_place) {
        struct message_address named = {short_text(&props, EXCHANGE),
                                        short_text(&props, ROUTING_KEY)};
        out->misrouted = !text_equal(named.routing_key, address.routing_key);
        out->history.is_proven =
            route->is_spill_queue || address.exchange.n > 0 || is_signed(&props, route);
        if (out->history.is_proven)
            address = named;
        out->history.received_ms = number_of(&props, RECEIVED, LARGEST_EXACT);
        out->history.failures = (uint16_t)number_of(&props, FAILURES, UINT16_MAX);
        out->history.is_fresh = number_of(&props, FRESH, 1) > 0;
        out->was_seen = !out->history.is_fresh;
        out->left_ms = copy_expiration_ms(m);
        out->history.is_rejected =
            number_of(&props, REJECTED, LARGEST_EXACT) == rejection_mark(&props);
    }
    struct buf raw = {0};

    int r = restored_props(&props, route, in_place, &raw);
    if (r == 0)
        out->message = message_with_body(m->room, &address, buf_text(&raw), message_body(m));
    buf_fini(&raw);
    return r == 0 && out->message == NULL ? ERR_NOMEM : r;
}
