#include "io/amqp/shape.h"

#include "base/num.h"

#include <stdio.h>

static struct text between(const char *from, const char *start, const char *end)
{
    const char *a = strstr(from, start);
    if (a == NULL)
        return (struct text){NULL, 0};
    a += strlen(start);
    const char *b = strstr(a, end);
    return (struct text){a, b != NULL ? (size_t)(b - a) : strlen(a)};
}

/* A value is: none, 'true', or the value '10' of type 'signedint'. */
static struct text bare_value(struct text t)
{
    const char *a = t.n > 0 ? memchr(t.p, '\'', t.n) : NULL;
    if (a == NULL)
        return t;
    a++;
    size_t left = t.n - (size_t)(a - t.p);
    const char *b = memchr(a, '\'', left);
    return (struct text){a, b != NULL ? (size_t)(b - a) : left};
}

/* RabbitMQ cuts its words at 255 bytes. A value is complete if it is "none" or has both of its quotes. */
static bool is_complete(struct text value)
{
    const char *open = value.n > 0 ? memchr(value.p, '\'', value.n) : NULL;
    return open != NULL ? memchr(open + 1, '\'', value.n - (size_t)(open + 1 - value.p)) != NULL
                        : text_is(value, "none");
}

bool difference_read(const char *words, struct difference *out)
{
    out->arg = between(words, "inequivalent arg '", "'");
    out->received = bare_value(between(words, "received ", " but current is "));
    struct text exists = between(words, "but current is ", "\n");
    out->exists = bare_value(exists);
    const char *current = strstr(words, "but current is ");
    struct text type = between(current != NULL ? current : "", "of type '", "'");
    /* A type that is cut counts as absent. RabbitMQ refuses a wrong guess again. */
    out->exists_type = type.p != NULL && type.p[type.n] == '\'' ? type : (struct text){NULL, 0};
    return out->arg.p != NULL && out->received.p != NULL && is_complete(exists);
}

void shape_init(struct shape *s)
{
    *s = (struct shape){.type = "direct"};
}

static bool fits(struct text t, size_t size)
{
    return t.n < size;
}

static void copy(char *to, struct text from)
{
    memcpy(to, from.p, from.n);
    to[from.n] = '\0';
}

static bool take_flag(bool *flag, bool value)
{
    bool news = *flag != value;
    *flag = value;
    return news;
}

static bool is_number_type(struct text type)
{
    static const char *const names[] = {"byte",         "short",         "signedint",  "long",
                                        "unsignedbyte", "unsignedshort", "unsignedint"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (text_is(type, names[i]))
            return true;
    return false;
}

/* A queue without a type is a classic one, older than the default type that our declaration got.
 * RabbitMQ takes it for equal to one that says so. */
static bool is_untyped(const struct difference *d)
{
    return text_is(d->arg, "x-queue-type") && text_is(d->exists, "none");
}

/* Returns false if there is no room. */
static bool store_text(struct shape *s, struct text text, struct shape_extra *e)
{
    size_t at = (size_t)s->n_text_bytes + 1;
    if (!fits(text, minimum(sizeof s->texts - at, SHAPE_TEXT_BYTES)))
        return false;
    copy(s->texts + at, text);
    e->text_at = (uint16_t)at;
    s->n_text_bytes = (uint16_t)(at + text.n);
    return true;
}

static bool take_extra(struct shape *s, const struct difference *d)
{
    struct shape_extra e = {.kind = SHAPE_TEXT};
    if (s->n_extra == SHAPE_EXTRAS || !fits(d->arg, sizeof e.name))
        return false;
    copy(e.name, d->arg);
    for (size_t i = 0; i < s->n_extra; i++)
        if (strcmp(s->extra[i].name, e.name) == 0)
            return false;
    if (text_is(d->exists_type, "bool")) {
        e.kind = SHAPE_BOOL;
        e.number = text_is(d->exists, "true");
    } else if (is_number_type(d->exists_type)) {
        e.kind = SHAPE_NUMBER;
        if (num_parse_i64(d->exists.p, d->exists.n, &e.number) < 0)
            return false;
    } else if (d->exists_type.n > 0 && !text_is(d->exists_type, "longstr")) {
        return false; /* without a type: a queue's own, by the words of RabbitMQ 4 */
    }
    if (!store_text(s, is_untyped(d) ? text_of("classic") : d->exists, &e))
        return false;
    s->extra[s->n_extra++] = e;
    return true;
}

bool shape_take(struct shape *s, const struct difference *d)
{
    bool set = text_is(d->exists, "true");
    if (text_is(d->arg, "durable"))
        return take_flag(&s->transient, !set);
    if (text_is(d->arg, "auto_delete"))
        return take_flag(&s->auto_delete, set);
    if (text_is(d->arg, "internal"))
        return take_flag(&s->internal, set);
    if (!text_is(d->arg, "type"))
        return take_extra(s, d);
    if (!fits(d->exists, sizeof s->type) || text_is(d->exists, s->type))
        return false;
    copy(s->type, d->exists);
    return true;
}

const struct shape_extra *shape_find(const struct shape *s, const char *name)
{
    for (size_t i = 0; i < s->n_extra; i++)
        if (strcmp(s->extra[i].name, name) == 0)
            return &s->extra[i];
    return NULL;
}

void shape_add(struct shape *s, const char *name, const char *text, int64_t number)
{
    if (s->n_extra == SHAPE_EXTRAS)
        return;
    struct shape_extra *e = &s->extra[s->n_extra];
    *e = (struct shape_extra){.kind = text != NULL ? SHAPE_TEXT : SHAPE_NUMBER, .number = number};
    snprintf(e->name, sizeof e->name, "%s", name);
    if (text == NULL || store_text(s, (struct text){text, strnlen(text, SHAPE_TEXT_BYTES - 1)}, e))
        s->n_extra++;
}

void shape_add_flag(struct shape *s, const char *name)
{
    if (s->n_extra == SHAPE_EXTRAS)
        return;
    shape_add(s, name, NULL, 1);
    s->extra[s->n_extra - 1].kind = SHAPE_BOOL;
}

bool shape_remove(struct shape *s, const char *name)
{
    const struct shape_extra *found = shape_find(s, name);
    if (found == NULL)
        return false;
    size_t at = (size_t)(found - s->extra);
    s->n_extra--;
    memmove(&s->extra[at], &s->extra[at + 1], (s->n_extra - at) * sizeof s->extra[0]);
    return true;
}
