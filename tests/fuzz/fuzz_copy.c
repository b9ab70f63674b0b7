/*
 * Exercises src/io/amqp/copy.c on any properties. Restoring never leaves a copy's headers behind, and a
 * job that is copied and restored has its address, user_id and expiration back.
 */
#include "io/amqp/copy.h"
#include "fuzz/target.h"

#include <stdlib.h>

static const struct copy_route route = {{"jobs", 4}, {"copies", 6}, {"sidecar", 7}};

static void must(bool yes)
{
    if (!yes)
        abort();
}

static struct message *delivered(const char *exchange, const char *key, struct text props)
{
    struct message_address address = {text_of(exchange), text_of(key)};
    struct message *m = message_new(0, &address, props, 0);
    must(m != NULL);
    return m;
}

static void restores_once(struct text raw)
{
    struct message *m = delivered("", "jobs", raw);
    struct copy_restored first, second = {0};
    must(copy_restore(m, &route, &first) == 0);
    must(first.message == NULL ||
         (copy_restore(first.message, &route, &second) == 0 && !first.message->opaque));
    must(second.message == NULL);
    message_free(first.message);
    message_free(m);
}

static void survives_a_copy(struct text raw)
{
    struct message *job = delivered("events", "order.paid", raw);
    struct copy_request request = {
        {1000, 1, 1}, 2000, COPY_USER_VOUCH, route.login, .is_signed = true};
    struct buf out = {0};
    struct copy_restored back;
    must(copy_props(job, &request, &out) == 0);
    struct message *copy = delivered("", "jobs", (struct text){out.p, out.n});
    must(copy_delivery_count(copy) == 0);
    must(copy_restore(copy, &route, &back) == 0 && back.message != NULL);
    struct props before = message_props(job), after = message_props(back.message);
    must(text_equal(message_routing_key(back.message), message_routing_key(job)));
    must(text_equal(props_text(&after, PROP_USER_ID), props_text(&before, PROP_USER_ID)));
    must(text_equal(props_text(&after, PROP_EXPIRATION), props_text(&before, PROP_EXPIRATION)));
    buf_fini(&out);
    message_free(back.message);
    message_free(copy);
    message_free(job);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct text raw = {(const char *)data, size};
    restores_once(raw);
    survives_a_copy(raw);
    return 0;
}
