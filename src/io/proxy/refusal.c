#include "io/proxy/refusal.h"

#include "base/err.h"
#include "io/amqp/codec.h"
#include "io/amqp/wire.h"
#include "io/proxy/frames.h"

#include <stdio.h>

static int put_start(struct buf *out)
{
    amqp_table_entry_t product = {
        .key = lib_string("product"),
        .value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = lib_string("Harbinger")},
    };
    amqp_connection_start_t start = {
        .version_major = AMQP_PROTOCOL_VERSION_MAJOR,
        .version_minor = AMQP_PROTOCOL_VERSION_MINOR,
        .server_properties = {.num_entries = 1, .entries = &product},
        .mechanisms = lib_string("PLAIN AMQPLAIN ANONYMOUS"),
        .locales = lib_string("en_US"),
    };
    return codec_put_method(out, 0, AMQP_CONNECTION_START_METHOD, &start);
}

static int put_tune(struct buf *out)
{
    amqp_connection_tune_t tune = {.frame_max = CODEC_FRAME_MAX};
    return codec_put_method(out, 0, AMQP_CONNECTION_TUNE_METHOD, &tune);
}

/* RabbitMQ uses 530 for its own limits, but kombu treats that code as permanent. After 320 it tries the next
 * address of its failover list. */
static int put_close(const struct refusal *r)
{
    char text[160];
    (void)snprintf(text, sizeof text,
                   "CONNECTION_FORCED - Harbinger's connection limit (%u) is reached: close "
                   "unused connections or raise proxy.max_connections",
                   r->max_connections);
    return frames_put_close(r->out, AMQP_CONNECTION_FORCED, text, AMQP_CONNECTION_OPEN_METHOD);
}

static bool is_expected(const struct refusal *r, const struct frame *f)
{
    static const uint32_t methods[] = {
        [REFUSAL_START_OK] = AMQP_CONNECTION_START_OK_METHOD,
        [REFUSAL_TUNE_OK] = AMQP_CONNECTION_TUNE_OK_METHOD,
        [REFUSAL_OPEN] = AMQP_CONNECTION_OPEN_METHOD,
        [REFUSAL_CLOSE_OK] = AMQP_CONNECTION_CLOSE_OK_METHOD,
    };
    if (r->step == REFUSAL_GREETING)
        return text_equal((struct text){f->raw, f->n_raw},
                          (struct text){"AMQP\0\0\x09\x01", SPLIT_GREETING});
    return f->type == AMQP_FRAME_METHOD && f->n >= 4 && wire_get32(f->payload) == methods[r->step];
}

static int answer(const struct refusal *r)
{
    switch (r->step) {
    case REFUSAL_GREETING: return put_start(r->out);
    case REFUSAL_START_OK: return put_tune(r->out);
    case REFUSAL_OPEN: return put_close(r);
    default: return 0;
    }
}

int refusal_input(struct refusal *r, char *bytes, size_t n)
{
    for (;;) {
        struct frame f;
        int result = split_next(r->in, &bytes, &n, &f);
        if (result != 0)
            return result == SPLIT_MORE ? REFUSAL_MORE : result;
        if (f.type == AMQP_FRAME_HEARTBEAT)
            continue;
        if (!is_expected(r, &f))
            return ERR_PROTOCOL;
        result = answer(r);
        if (result < 0 || r->step == REFUSAL_CLOSE_OK)
            return result;
        r->step++;
    }
}
