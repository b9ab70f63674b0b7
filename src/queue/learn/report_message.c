#include "queue/learn/report_message.h"

#include "io/amqp/header_names.h"

#include <stdio.h>

static struct text field(const struct message *m, const char *name)
{
    struct props props = message_props(m);
    return props_header_text(&props, text_of(name));
}

/* A report without a body has its fields as headers. The duration may be any type of number, or text. */
static void read_headers(const struct message *m, report_fn *each, void *ctx)
{
    struct header h;
    double number;
    char text[32];
    struct props props = message_props(m);
    struct text duration = field(m, "duration_ms");
    if (props_header(&props, text_of("duration_ms"), &h) && header_number(&h, &number))
        duration = (struct text){text, (size_t)snprintf(text, sizeof text, "%.17g", number)};
    struct report report;
    bool usable =
        report_from_fields(field(m, "id"), field(m, "key"), duration, field(m, "outcome"), &report);
    report.queue = field(m, "queue");
    each(ctx, usable ? &report : NULL);
}

/* Whoever may write to the default exchange can reach any queue. Only the reports exchange has a permission of its own. */
void report_message_read(const struct message *m, const char *exchange, report_fn *each, void *ctx)
{
    struct text body = message_body(m);
    if (m->body_cut || !text_is(message_exchange(m), exchange))
        each(ctx, NULL);
    else if (body.n > 0)
        report_parse(body.p, body.n, each, ctx);
    else
        read_headers(m, each, ctx);
}

/* Without an expiration, the status may have waited in a queue since long before its worker's end. */
struct text report_message_status(const struct message *m, const char *exchange)
{
    struct props props = message_props(m);
    if (props_text(&props, PROP_EXPIRATION).n == 0 || !text_is(message_exchange(m), exchange))
        return (struct text){NULL, 0};
    return props_header_text(&props, text_of(X_HARBINGER_WORKER));
}

bool report_message_is_only_status(const struct message *m)
{
    return text_is(message_body(m), "[]") && field(m, X_HARBINGER_WORKER).n > 0;
}
