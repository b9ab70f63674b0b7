/* Exercises src/restore/moved.c on any properties. A job that may be moved needs the same way afterwards. */
#include "restore/moved.h"
#include "fuzz/target.h"
#include "io/amqp/ttl.h"

#include <stdlib.h>

static char intake[] = "jobs", work[] = "work";
static const struct conf conf = {.intake.queue = intake, .work.queue = work};

static enum moved_way way_of(const struct message *m)
{
    struct props props = message_props(m);
    return moved_way_of(
        &conf, &props,
        (struct message_address){text_of("harbinger.to.work"), message_routing_key(m)});
}

static void survives_a_move(const struct message *m)
{
    struct props props = message_props(m);
    struct move move = {.arrived_us = 1, .left_ms = ttl_left_ms(&props, 1800000000000)};
    struct message *moved = moved_message(&conf, m, move);
    if (moved == NULL || way_of(moved) != way_of(m))
        abort();
    message_free(moved);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct message_address address = {text_of(""), text_of("work")};
    struct message *m = message_new(0, &address, (struct text){(const char *)data, size}, 0);
    if (m == NULL || moved_arrival_us(m) < 0)
        abort();
    if (way_of(m) != MOVED_NEVER)
        survives_a_move(m);
    message_free(m);
    return 0;
}
