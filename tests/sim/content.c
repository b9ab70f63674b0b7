/* The bytes of the messages. A job's body ends with its number. */
#include "sim/world.h"

#include "base/num.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DELIVERY_COUNT "x-delivery-count"

enum { DIGITS = 4 };

static const char envelope[] =
    "O:36:\\\"Symfony\\\\Component\\\\Messenger\\\\Envelope\\\":2:{s:45:\\\"\\0Symfony\\\\Component"
    "\\\\Messenger\\\\Envelope\\0message\\\";O:8:\\\"App\\\\Ping\\\":0:{}}";

static struct text keep(struct world *w, struct text t)
{
    char *p = world_alloc(w, t.n + 1);
    return (struct text){t.n > 0 ? memcpy(p, t.p, t.n) : p, t.n};
}

/* Appends the properties with one more header. */
static void add_header(struct text raw, struct header h, struct buf *out)
{
    struct props props;
    props_parse(&props, raw);
    if (props_edit(&props, &(struct props_edit){.priority = -1, .add = &h, .n_add = 1}, out) < 0)
        abort();
}

void content_make(struct world *w, struct task *t, bool is_routed, size_t n_padding)
{
    size_t n = (w->is_symfony ? sizeof envelope - 1 : 0) + n_padding;
    char *body = memset(world_alloc(w, n + DIGITS + 1), ' ', n);
    if (w->is_symfony)
        memcpy(body, envelope, sizeof envelope - 1);
    snprintf(body + n, DIGITS + 1, "%04u", (unsigned)NUMBER(w, tasks, t) % MAX_JOBS);
    struct buf props = {0};
    const char *kind = t->is_renamed ? "sync" : t->is_long ? "export" : "work";
    struct header headers[] = {header_text("task", text_of(t->customer != 0 ? "bill" : kind)),
                               header_text("customer", (struct text){&t->customer, 1})};
    struct props_edit edit = {.priority = -1, .add = headers, .n_add = 1 + (t->customer != 0)};
    if (props_edit(&(struct props){0}, &edit, &props) < 0)
        abort();
    t->content = (struct content){.exchange = text_of(is_routed ? "orders" : ""),
                                  .routing_key = text_of(is_routed ? "order.new" : QUEUE_NAME),
                                  .props = keep(w, (struct text){props.p, props.n}),
                                  .body = {body, n + DIGITS}};
    buf_fini(&props);
}

struct content content_of(const struct message *m)
{
    struct props props = message_props(m);
    return (struct content){message_exchange(m), message_routing_key(m), props_raw(&props),
                            message_body(m)};
}

const struct content *content_keep(struct world *w, const struct content *c)
{
    struct content *kept = world_alloc(w, sizeof *kept);
    kept->exchange = keep(w, c->exchange);
    kept->routing_key = keep(w, c->routing_key);
    kept->props = keep(w, c->props);
    kept->body = keep(w, c->body);
    return kept;
}

struct content *content_edit(struct world *w, const struct content *c,
                             const struct props_edit *edit)
{
    struct content *out = world_alloc(w, sizeof *out);
    struct props props;
    struct buf raw = {0};
    props_parse(&props, c->props);
    if (props_edit(&props, edit, &raw) < 0)
        abort();
    *out = *c;
    out->props = keep(w, buf_text(&raw));
    buf_fini(&raw);
    return out;
}

void content_set_expiration(struct world *w, struct task *t, mono_t life)
{
    char ms[24];
    (void)snprintf(ms, sizeof ms, "%lld", (long long)(life / MONO_MS));
    t->content = *content_edit(w, &t->content,
                               &(struct props_edit){.priority = -1, .expiration = text_of(ms)});
}

struct content *content_dead_letter(struct world *w, const struct content *c)
{
    static const char entry[] = "F\0\0\0\62"
                                "\5countl\0\0\0\0\0\0\0\1"
                                "\6reasonS\0\0\0\7expired"
                                "\5queueS\0\0\0\5retry";
    const struct header deaths = {text_of("x-death"), 'A', {entry, sizeof entry - 1}};
    struct content *out = content_edit(
        w, c,
        &(struct props_edit){
            .priority = -1, .strip = &deaths.name, .n_strip = 1, .add = &deaths, .n_add = 1});
    out->exchange = text_of("");
    return out;
}

struct task *content_task(struct world *w, struct text body)
{
    uint64_t number;
    if (body.n < DIGITS || num_parse_u64(body.p + body.n - DIGITS, DIGITS, &number) < 0 ||
        number >= w->n_tasks)
        abort();
    return &w->tasks[number];
}

mono_t content_expiration(const struct content *c)
{
    struct props props;
    props_parse(&props, c->props);
    struct text t = props_text(&props, PROP_EXPIRATION);
    uint64_t ms;
    return t.n > 0 && num_parse_u64(t.p, t.n, &ms) == 0 ? (mono_t)ms * MONO_MS : MONO_NEVER;
}

unsigned content_priority(const struct content *c)
{
    struct props props;
    props_parse(&props, c->props);
    int64_t priority = props_number(&props, PROP_PRIORITY);
    return priority > 0 ? (unsigned)priority : 0;
}

struct message *content_message(const struct content *c, size_t room, unsigned count)
{
    const char big_endian[8] = {[6] = (char)(count >> 8), [7] = (char)count};
    struct buf props = {0};
    if (count > 0)
        add_header(c->props, (struct header){text_of(DELIVERY_COUNT), 'l', {big_endian, 8}},
                   &props);
    struct message *m =
        message_new(room, &(struct message_address){c->exchange, c->routing_key},
                    count > 0 ? (struct text){props.p, props.n} : c->props, c->body.n);
    if (m == NULL)
        abort();
    memcpy(message_body_at(m, 0), c->body.p, c->body.n);
    buf_fini(&props);
    return m;
}

static bool has_props_of(struct text raw, struct text original)
{
    const struct text count = text_of(DELIVERY_COUNT);
    struct props props;
    struct buf rest = {0};
    props_parse(&props, raw);
    bool is_equal =
        props_edit(&props, &(struct props_edit){.priority = -1, .strip = &count, .n_strip = 1},
                   &rest) == 0 &&
        text_equal((struct text){rest.p, rest.n}, original);
    buf_fini(&rest);
    return is_equal;
}

bool content_equals(const struct content *seen, const struct content *original)
{
    return text_equal(seen->exchange, original->exchange) &&
           text_equal(seen->routing_key, original->routing_key) &&
           text_equal(seen->body, original->body) &&
           (text_equal(seen->props, original->props) || has_props_of(seen->props, original->props));
}
