#include "core/pipeline/report_scan.h"

#include "base/num.h"

/* A double holds so many digits exactly, so one division rounds as strtod() does. */
enum { EXACT_DIGITS = 15 };

struct cursor {
    const char *p, *end;
};

static void skip_space(struct cursor *c)
{
    while (c->p < c->end && (*c->p == ' ' || *c->p == '\n' || *c->p == '\r' || *c->p == '\t'))
        c->p++;
}

static bool take_byte(struct cursor *c, char wanted)
{
    bool is_there = c->p < c->end && *c->p == wanted;
    c->p += is_there;
    return is_there;
}

static bool take(struct cursor *c, char wanted)
{
    skip_space(c);
    return take_byte(c, wanted);
}

static size_t take_digits(struct cursor *c)
{
    const char *start = c->p;
    while (c->p < c->end && *c->p >= '0' && *c->p <= '9')
        c->p++;
    return (size_t)(c->p - start);
}

/* This and read_number() fail if *out already has a value. */
static bool read_string(struct cursor *c, struct text *out)
{
    if (out->p != NULL || !take(c, '"'))
        return false;
    const char *p = c->p;
    while (p < c->end && *p >= ' ' && *p <= '~' && *p != '"' && *p != '\\')
        p++;
    *out = (struct text){c->p, (size_t)(p - c->p)};
    c->p = p;
    return take_byte(c, '"');
}

static bool read_number(struct cursor *c, struct text *out)
{
    skip_space(c);
    const char *start = c->p;
    size_t n_whole = take_digits(c);
    if (out->p != NULL || n_whole == 0 || n_whole > EXACT_DIGITS || (n_whole > 1 && *start == '0'))
        return false;
    if (take_byte(c, '.') && take_digits(c) == 0)
        return false;
    *out = (struct text){start, (size_t)(c->p - start)};
    double value;
    return out->n <= EXACT_DIGITS || num_parse_double(out->p, out->n, &value) == 0;
}

double report_scan_number(struct text member)
{
    double value = 0, scale = 1;
    if (member.n > EXACT_DIGITS)
        return num_parse_double(member.p, member.n, &value) == 0 ? value : 0;
    bool is_fraction = false;
    for (size_t i = 0; i < member.n; i++) {
        if (is_fraction)
            scale *= 10;
        if (member.p[i] == '.')
            is_fraction = true;
        else
            value = 10 * value + (member.p[i] - '0');
    }
    return value / scale;
}

static bool read_member(struct cursor *c, struct report_members *m)
{
    struct text name = {NULL, 0};
    if (!read_string(c, &name) || !take(c, ':'))
        return false;
    if (text_is(name, "id"))
        return read_string(c, &m->id);
    if (text_is(name, "duration_ms"))
        return read_number(c, &m->duration_ms);
    if (text_is(name, "outcome"))
        return read_string(c, &m->outcome);
    if (text_is(name, "ended_ago_ms"))
        return read_number(c, &m->ended_ago_ms);
    if (text_is(name, "key"))
        return read_string(c, &m->key);
    return text_is(name, "queue") && read_string(c, &m->queue);
}

static bool read_object(struct cursor *c, struct report_members *m)
{
    if (!take(c, '{'))
        return false;
    do {
        if (!read_member(c, m))
            return false;
    } while (take(c, ','));
    return take(c, '}');
}

/* Without `fn` it only checks the body. */
static bool read_body(struct text body, report_scan_fn *fn, void *ctx)
{
    struct cursor c = {body.p, body.p + body.n};
    bool is_list = take(&c, '[');
    do {
        struct report_members m = {0};
        if (!read_object(&c, &m))
            return false;
        if (fn != NULL)
            fn(ctx, &m);
    } while (is_list && take(&c, ','));
    if (is_list && !take(&c, ']'))
        return false;
    skip_space(&c);
    return c.p == c.end;
}

bool report_scan(struct text body, report_scan_fn *fn, void *ctx)
{
    return body.n > 0 && read_body(body, NULL, NULL) && read_body(body, fn, ctx);
}
