#include "io/amqp/submitted.h"

#include "base/err.h"
#include "base/num.h"
#include "io/amqp/header_names.h"
#include "io/amqp/wire.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define FLAG(prop) (1U << (15 - (prop)))

enum { PERSISTENT = 2 };

static bool is_reserved(struct text name)
{
    static const char *const names[] = {"CC",
                                        "BCC",
                                        "timestamp_in_ms",
                                        "x-death",
                                        "x-delivery-count",
                                        "x-acquired-count",
                                        SUBMITTED_HEADER};
    static const char *const prefixes[] = {X_HARBINGER_PREFIX, "x-first-death-", "x-last-death-"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (text_is(name, names[i]))
            return true;
    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
        if (name.n >= strlen(prefixes[i]) &&
            strncasecmp(name.p, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return name.n == 0 || name.n > UINT8_MAX;
}

/* ---- writing ---- */

static int by_name(const void *left, const void *right)
{
    const struct submitted_header *a = left, *b = right;
    size_t n = minimum(a->name.n, b->name.n);
    int order = n > 0 ? memcmp(a->name.p, b->name.p, n) : 0;
    if (order == 0 && a->name.n != b->name.n)
        order = a->name.n < b->name.n ? -1 : 1;
    return order != 0 ? order : (a->position > b->position) - (a->position < b->position);
}

static int put_element(struct buf *out, struct text t)
{
    char head[5] = {'S'};
    wire_put32(head + 1, (uint32_t)t.n);
    int r = buf_append(out, head, sizeof head);
    return r < 0 ? r : buf_append(out, t.p, t.n);
}

/* The properties that props_edit cannot set. */
static int put_fixed(const struct submitted *s, struct buf *out)
{
    char head[3] = {[2] = PERSISTENT}, timestamp[8];
    wire_put16(head, FLAG(PROP_DELIVERY_MODE) | FLAG(PROP_MESSAGE_ID) | FLAG(PROP_TIMESTAMP) |
                         FLAG(PROP_APP_ID));
    wire_put64(timestamp, (uint64_t)s->unix_s);
    int r = buf_append(out, head, sizeof head);
    if (r == 0)
        r = props_put_short_text(out, s->id);
    if (r == 0)
        r = buf_append(out, timestamp, sizeof timestamp);
    return r < 0 ? r : props_put_short_text(out, s->producer);
}

/* Fills `table`, which has room for one header more than were submitted. `array` holds the bytes of the last. */
static int make_table(const struct submitted *s, struct header *table, size_t *n, struct buf *array)
{
    for (size_t i = 0; i < s->n_headers; i++)
        s->headers[i].position = i;
    if (s->n_headers > 1)
        qsort(s->headers, s->n_headers, sizeof *s->headers, by_name);
    for (size_t i = 0; i < s->n_headers; i++) {
        const struct submitted_header *h = &s->headers[i];
        if (i + 1 < s->n_headers && text_equal(h->name, h[1].name))
            continue;
        if (!is_reserved(h->name))
            table[(*n)++] = (struct header){h->name, 'S', h->value};
        else if (put_element(array, h->name) < 0 || put_element(array, h->value) < 0)
            return ERR_NOMEM;
    }
    table[(*n)++] =
        (struct header){text_of(SUBMITTED_HEADER), 'A', {array->n > 0 ? array->p : "", array->n}};
    return 0;
}

int submitted_props(const struct submitted *s, struct buf *out)
{
    struct buf fixed = {0}, array = {0};
    struct header *table = calloc(s->n_headers + 1, sizeof *table);
    struct props_edit edit = {.priority = -1, .add = table};
    struct props props;
    char expiration[24];
    if (s->ttl_ms > 0) {
        snprintf(expiration, sizeof expiration, "%" PRId64,
                 s->ttl_ms < SUBMITTED_LONGEST_TTL_MS ? s->ttl_ms : SUBMITTED_LONGEST_TTL_MS);
        edit.expiration = text_of(expiration);
    }
    int r = table != NULL ? make_table(s, table, &edit.n_add, &array) : ERR_NOMEM;
    if (r == 0)
        r = put_fixed(s, &fixed);
    if (r == 0) {
        props_parse(&props, buf_text(&fixed));
        r = props_edit(&props, &edit, out);
    }
    buf_fini(&fixed);
    buf_fini(&array);
    free(table);
    return r;
}

/* ---- reading ---- */

static bool find_array(const struct props *p, struct header *out)
{
    return props_header(p, text_of(SUBMITTED_HEADER), out) && out->type == 'A';
}

bool submitted_is(const struct props *p)
{
    struct header array;
    return props_text(p, PROP_APP_ID).p != NULL && find_array(p, &array);
}

int submitted_headers(const struct props *p,
                      int (*each)(void *ctx, struct text name, struct text value), void *ctx)
{
    struct header h, array, value;
    int r = 0;
    for (size_t at = 0; r == 0 && props_header_next(p, &at, &h);)
        if (h.type == 'S' && !is_reserved(h.name))
            r = each(ctx, h.name, h.value);
    if (!find_array(p, &array))
        return r;
    for (size_t at = 0; r == 0 && header_next(array.value, false, &at, &h) == 0 &&
                        header_next(array.value, false, &at, &value) == 0;)
        if (h.type == 'S' && value.type == 'S')
            r = each(ctx, h.value, value.value);
    return r;
}
