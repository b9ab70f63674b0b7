/*
 * Exercises check/sightings.c on the argument table of a declaration, and io/amqp/shape.c on RabbitMQ's words about one.
 *
 * The facts hold no negative bound, the reason to step aside is printable, and repeating a declaration changes nothing.
 */
#include "check/sightings.h"
#include "config/step_aside.h"
#include "fuzz/target.h"

#include <stdio.h>
#include <stdlib.h>

static void take_words(struct sightings *seen, struct text input)
{
    char words[256];
    struct difference d;
    struct shape shape;
    snprintf(words, sizeof words, "%.*s", (int)(input.n < 255 ? input.n : 255), input.p);
    shape_init(&shape);
    if (difference_read(words, &d) && shape_take(&shape, &d))
        sightings_take_shown(seen, &(struct queue_facts){0}, &shape);
}

static struct queue_facts declare(struct sightings *seen, const struct conf *conf,
                                  struct text table)
{
    struct queue_facts f = {0};
    char text[STEP_ASIDE_BYTES];
    sightings_take_declared(seen, table, 0);
    sightings_apply(seen, conf, &(struct settings){0}, &f);
    if (f.message_ttl_ms.value < 0 || f.max_length.value < 0 || f.max_length_bytes.value < 0)
        abort();
    const char *reason = queue_step_aside_reason(conf, &f, (struct server_version){4, 2, 0}, text);
    for (; reason != NULL && *reason != '\0'; reason++)
        if (*reason < ' ' || *reason > '~')
            abort();
    return f;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char no_uri[1];
    static const struct conf conf = {.management.uri = no_uri};
    struct text input = {size > 0 ? (const char *)data : "", size};
    struct sightings seen = {0};
    take_words(&seen, input);
    struct queue_facts first = declare(&seen, &conf, input), second = declare(&seen, &conf, input);
    if (!queue_facts_equal(&first, &second))
        abort();
    sightings_fini(&seen);
    return 0;
}
