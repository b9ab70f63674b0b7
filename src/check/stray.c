#include "check/stray.h"

#include "base/utf8.h"
#include "io/amqp/consumer.h"

#include <stdio.h>
#include <string.h>

#define ELLIPSIS "..."

static const char *text_in(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* A client chooses its name, which must stay text wherever the sentence goes. A quote would end the name, the web page shows what
 * stands between backticks as a command, and `harbinger check` takes what follows a semicolon for the fix. */
static void copy_as_text(const char *text, char *out, size_t size)
{
    bool is_cut = strlen(text) >= size;
    size_t n = is_cut ? size - sizeof ELLIPSIS : strlen(text);
    snprintf(out, size, "%.*s%s", (int)n, text, is_cut ? ELLIPSIS : "");
    utf8_repair(out, n);
    for (char *c = out; *c != '\0'; c++)
        if ((unsigned char)*c < ' ' || strchr("'`;\x7f", *c) != NULL)
            *c = '?';
}

bool stray_is_worker(const json_t *consumer)
{
    return !text_begins_with(text_of(text_in(consumer, "consumer_tag")), CONSUMER_TAG_PREFIX);
}

/* Returns "" while the API has no details of a new connection. */
static const char *connection_of(const json_t *consumer)
{
    return text_in(json_object_get(consumer, "channel_details"), "connection_name");
}

/* Adds `change` to the number under `id`. Returns false if memory is short. */
static bool add(json_t *numbers, const char *id, json_int_t change)
{
    json_int_t sum = json_integer_value(json_object_get(numbers, id)) + change;
    return json_object_set_new_nocheck(numbers, id, json_integer(sum)) == 0;
}

/* Returns how many more consumers each connection has of the intake than of the work queue, or NULL if memory is short. */
static json_t *count_surplus(const json_t *of_intake, const json_t *of_work)
{
    json_t *surplus = json_object();
    const json_t *one;
    size_t i;
    bool ok = surplus != NULL;
    json_array_foreach(of_intake, i, one)
    {
        ok = ok && add(surplus, connection_of(one), stray_is_worker(one));
    }
    json_array_foreach(of_work, i, one)
    {
        ok = ok && add(surplus, connection_of(one), -1);
    }
    if (!ok)
        json_decref(surplus);
    return ok ? surplus : NULL;
}

static void describe(struct stray *s, const json_t *consumer)
{
    const json_t *channel = json_object_get(consumer, "channel_details");
    const char *host = text_in(channel, "peer_host");
    json_int_t port = json_integer_value(json_object_get(channel, "peer_port"));
    bool is_ipv6 = strchr(host, ':') != NULL;
    char address[300];
    snprintf(address, sizeof address, "%s%.255s%s:%" JSON_INTEGER_FORMAT, is_ipv6 ? "[" : "", host,
             is_ipv6 ? "]" : "", port);
    snprintf(s->id, sizeof s->id, "%s", connection_of(consumer));
    copy_as_text(text_in(channel, "user"), s->user, sizeof s->user);
    /* A shovel or a federation link inside RabbitMQ has no port. */
    copy_as_text(port > 0 ? address : s->id, s->address, sizeof s->address);
}

struct stray stray_find(const json_t *intake, const json_t *work)
{
    const json_t *of_intake = json_object_get(intake, "consumer_details"), *one, *first = NULL;
    json_t *surplus =
        work != NULL ? count_surplus(of_intake, json_object_get(work, "consumer_details")) : NULL;
    struct stray s = {.n_others = 0};
    size_t i;
    json_array_foreach(of_intake, i, one)
    {
        const char *id = connection_of(one);
        if (id[0] == '\0' || json_integer_value(json_object_get(surplus, id)) <= 0)
            continue;
        s.n_others += first != NULL;
        if (first == NULL || strcmp(id, connection_of(first)) < 0)
            first = one;
        json_object_del(surplus, id); /* so that the connection counts once */
    }
    if (first != NULL)
        describe(&s, first);
    json_decref(surplus);
    return s;
}

void stray_take_name(struct stray *s, const json_t *connection)
{
    copy_as_text(text_in(json_object_get(connection, "client_properties"), "connection_name"),
                 s->name, sizeof s->name);
}

const char *stray_print(const struct stray *s, char out[STRAY_WORDS_BYTES])
{
    char which[sizeof s->name + 16] = "a connection", others[48] = "";
    if (s->name[0] != '\0')
        snprintf(which, sizeof which, "connection '%s'", s->name);
    if (s->n_others > 0)
        snprintf(others, sizeof others, ", and %zu more", s->n_others);
    out[0] = '\0';
    if (s->id[0] != '\0')
        snprintf(out, STRAY_WORDS_BYTES, "%s of user '%s' from %s%s", which, s->user, s->address,
                 others);
    return out;
}
