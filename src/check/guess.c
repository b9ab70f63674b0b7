#include "check/guess.h"

#include "config/known_rules.h"

#include <string.h>

/* RabbitMQ accepts any value for an argument that it does not compare. An unknown one is left out, or it would count as shown
 * by RabbitMQ. */
static void add_argument(const char *name, const json_t *value, struct shape *shape)
{
    if (!known_argument(text_of(name)) || strcmp(name, "x-queue-type") == 0)
        return;
    if (json_is_string(value))
        shape_add(shape, name, json_string_value(value), 0);
    else if (json_is_integer(value))
        shape_add(shape, name, NULL, json_integer_value(value));
    if (!json_is_boolean(value) || shape->n_extra == SHAPE_EXTRAS)
        return;
    shape_add_flag(shape, name);
    shape->extra[shape->n_extra - 1].number = json_is_true(value);
}

bool guess_of_settings(const struct settings *s, struct topology_guess *out)
{
    const char *name;
    json_t *value;
    bool is_typed = json_object_get(s->arguments, "x-queue-type") != NULL;
    if (s->type != TOPOLOGY_CLASSIC && (s->type != TOPOLOGY_QUORUM || !is_typed))
        return false;
    shape_init(&out->shape);
    out->shape.transient = s->transient;
    out->shape.auto_delete = s->auto_delete;
    out->is_untyped = !is_typed;
    shape_add(&out->shape, "x-queue-type", s->type == TOPOLOGY_QUORUM ? "quorum" : "classic", 0);
    json_object_foreach(s->arguments, name, value) add_argument(name, value, &out->shape);
    return true;
}
