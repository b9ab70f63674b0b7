#include "io/proxy/runtimes.h"

#include "io/amqp/props.h"

#include <jansson.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { MAIN_SLOTS = 8192, SAMPLE_SLOTS = 2048, ALL_SLOTS = MAIN_SLOTS + 3 * SAMPLE_SLOTS };

struct runtimes_entry {
    uint64_t id; /* the task's, hashed; 0 = empty */
    void *owner;
    uint16_t n;
    char lesson[PROXY_LESSON_MAX];
};

void runtimes_fini(struct runtimes *r)
{
    free(r->v);
    r->v = NULL;
}

/*
 * A task is forgotten when another one falls on its slot. If all slots were equally likely, a backlog of a few
 * times the table's size would overwrite every task before it ran, and nothing would be learned when it matters
 * most. So the hash sends a small sample of the tasks to tiers whose slots are rarely written:
 *
 *   tier   share of tasks   a task survives about this many later ones
 *   0      15 in 16         9,000
 *   1      1 in 18          37,000
 *   2      1 in 146         300,000
 *   3      1 in 1,024       2,000,000
 */
static struct runtimes_entry *place_of(const struct runtimes *r, struct text id, uint64_t *hash)
{
    *hash = hash_bytes(&r->seed, id.p, id.n);
    *hash += *hash == 0;
    uint64_t draw = (*hash >> 32) % 1024;
    size_t tier = (size_t)(draw < 64) + (draw < 8) + (draw < 1);
    if (tier == 0)
        return &r->v[*hash % MAIN_SLOTS];
    return &r->v[MAIN_SLOTS + (tier - 1) * SAMPLE_SLOTS + *hash % SAMPLE_SLOTS];
}

static bool put(struct runtimes *r, struct text task_id, struct text lesson, void *owner)
{
    if (task_id.n == 0 || lesson.n == 0 || lesson.n > PROXY_LESSON_MAX)
        return false;
    if (r->v == NULL && (r->v = calloc(ALL_SLOTS, sizeof *r->v)) == NULL)
        return false;
    uint64_t hash;
    struct runtimes_entry *e = place_of(r, task_id, &hash);
    e->id = hash;
    e->owner = owner;
    e->n = (uint16_t)lesson.n;
    memcpy(e->lesson, lesson.p, lesson.n);
    return true;
}

bool runtimes_put(struct runtimes *r, struct text task_id, struct text lesson)
{
    return put(r, task_id, lesson, NULL);
}

void runtimes_forget(struct runtimes *r, const void *owner)
{
    for (size_t i = 0; r->v != NULL && i < ALL_SLOTS; i++)
        if (r->v[i].id != 0 && r->v[i].owner == owner)
            r->v[i].id = 0;
}

/* Celery puts a task's id into the property correlation_id. */
bool runtimes_remember(struct runtimes *r, const struct proxy_delivery *d, void *owner)
{
    struct props props;
    props_parse(&props, d->props);
    return put(r, props_text(&props, PROP_CORRELATION_ID), d->lesson, owner);
}

bool runtimes_are_events(struct text exchange, struct text routing_key)
{
    return exchange.n > 0 && (text_equal(routing_key, text_of(RUNTIMES_KEY_BATCH)) ||
                              text_equal(routing_key, text_of(RUNTIMES_KEY_SINGLE)));
}

/* One event; true when it taught. */
static bool read_event(struct runtimes *r, const json_t *event, runtimes_learn_fn *learn, void *ctx)
{
    const char *type = json_string_value(json_object_get(event, "type"));
    const json_t *uuid = json_object_get(event, "uuid"),
                 *runtime = json_object_get(event, "runtime");
    double ms = json_is_number(runtime) ? json_number_value(runtime) * 1000 : -1;
    if (type == NULL || strcmp(type, "task-succeeded") != 0 || !json_is_string(uuid) ||
        !isfinite(ms) || ms < 0)
        return false;
    uint64_t hash;
    struct runtimes_entry *e =
        place_of(r, (struct text){json_string_value(uuid), json_string_length(uuid)}, &hash);
    if (e->id != hash || !learn(ctx, e->owner, (struct text){e->lesson, e->n}, ms))
        return false;
    e->id = 0; /* a task succeeds once */
    return true;
}

unsigned runtimes_match(struct runtimes *r, struct text json, runtimes_learn_fn *learn, void *ctx)
{
    if (r->v == NULL)
        return 0;
    json_t *all = json_loadb(json.p, json.n, 0, NULL), *event;
    unsigned n = 0;
    size_t i;
    if (json_is_object(all))
        n = read_event(r, all, learn, ctx);
    json_array_foreach(all, i, event) n += read_event(r, event, learn, ctx);
    json_decref(all);
    return n;
}
