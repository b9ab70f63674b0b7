/*
 * Exercises src/io/amqp/submitted.c. The input is read as any properties, and then as lines that are a header's name
 * and its value in turn. Those headers must come back from the message, each name once and with its last value.
 */
#include "fuzz/target.h"
#include "io/amqp/submitted.h"

#include <stdlib.h>

enum { MOST_HEADERS = 32 };

struct expected {
    struct submitted_header headers[MOST_HEADERS];
    bool is_due[MOST_HEADERS];
    size_t n;
};

static void must(bool yes)
{
    if (!yes)
        abort();
}

static struct text cut_line(struct text *rest)
{
    const char *end = memchr(rest->p, '\n', rest->n);
    struct text line = {rest->p, end != NULL ? (size_t)(end - rest->p) : rest->n};
    size_t n = line.n + (end != NULL);
    *rest = (struct text){rest->p + n, rest->n - n};
    return line;
}

static int ignore(void *ctx, struct text name, struct text value)
{
    return 0;
}

static int tick_off(void *ctx, struct text name, struct text value)
{
    struct expected *e = ctx;
    size_t i = 0;
    while (i < e->n && !(e->is_due[i] && text_equal(e->headers[i].name, name)))
        i++;
    must(i < e->n && text_equal(e->headers[i].value, value));
    e->is_due[i] = false;
    return 0;
}

static void round_trip(struct text rest)
{
    struct expected e = {0};
    for (; rest.n > 0 && e.n < MOST_HEADERS; e.n++) {
        e.headers[e.n].name = cut_line(&rest);
        e.headers[e.n].value = cut_line(&rest);
        e.is_due[e.n] = true;
        for (size_t i = 0; i < e.n; i++)
            e.is_due[i] = e.is_due[i] && !text_equal(e.headers[i].name, e.headers[e.n].name);
    }
    struct expected sorted = e;
    struct submitted job = {.producer = text_of("producer-0"),
                            .id = text_of("1-s1"),
                            .ttl_ms = (int64_t)e.n,
                            .headers = sorted.headers,
                            .n_headers = e.n};
    struct buf raw = {0};
    struct props props;
    must(submitted_props(&job, &raw) == 0);
    props_parse(&props, (struct text){raw.p, raw.n});
    must(submitted_is(&props) && props_number(&props, PROP_DELIVERY_MODE) == 2);
    must(submitted_headers(&props, tick_off, &e) == 0);
    for (size_t i = 0; i < e.n; i++)
        must(!e.is_due[i]);
    buf_fini(&raw);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct props props;
    struct text input = {(const char *)data, size};
    props_parse(&props, input);
    must(submitted_headers(&props, ignore, NULL) == 0);
    round_trip(input);
    return 0;
}
