#include "io/proxy/runtimes.h"

#include "base/compiler.h"
#include "io/amqp/props.h"

#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAIN_SLOTS = 8192, SAMPLE_SLOTS = 2048, ALL_SLOTS = MAIN_SLOTS + 3 * SAMPLE_SLOTS };

struct runtimes_entry {
    uint64_t id; /* the task's, hashed; 0 = empty */
    void *owner;
    const void *sender; /* of the event that it has started; NULL unless it runs */
    struct list node;   /* runtimes.running, while it runs */
    mono_t started_at;
    char worker[PROXY_NAME_BYTES];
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
static struct runtimes_entry *place_of(const struct runtimes *r, uint64_t task)
{
    uint64_t draw = (task >> 32) % 1024;
    size_t tier = (size_t)(draw < 64) + (draw < 8) + (draw < 1);
    if (tier == 0)
        return &r->v[task % MAIN_SLOTS];
    return &r->v[MAIN_SLOTS + (tier - 1) * SAMPLE_SLOTS + task % SAMPLE_SLOTS];
}

static uint64_t number_of(const struct runtimes *r, struct text task_id)
{
    uint64_t hash = hash_bytes(&r->seed, task_id.p, task_id.n);
    return hash != 0 ? hash : 1;
}

static uint64_t put(struct runtimes *r, struct text task_id, struct text lesson, void *owner)
{
    if (task_id.n == 0 || lesson.n == 0 || lesson.n > PROXY_LESSON_MAX)
        return 0;
    if (r->v == NULL) {
        list_init(&r->running);
        if ((r->v = calloc(ALL_SLOTS, sizeof *r->v)) == NULL)
            return 0;
    }
    uint64_t task = number_of(r, task_id);
    struct runtimes_entry *e = place_of(r, task);
    if (e->sender != NULL && e->id != task)
        return task;
    e->id = task;
    e->owner = owner;
    e->n = (uint16_t)lesson.n;
    memcpy(e->lesson, lesson.p, lesson.n);
    return task;
}

bool runtimes_put(struct runtimes *r, struct text task_id, struct text lesson)
{
    return put(r, task_id, lesson, NULL) != 0;
}

static void stop(struct runtimes_entry *e)
{
    if (e->sender != NULL)
        list_remove(&e->node);
    e->sender = NULL;
}

void runtimes_forget(struct runtimes *r, const void *owner)
{
    for (size_t i = 0; r->v != NULL && i < ALL_SLOTS; i++) {
        if (r->v[i].id != 0 && r->v[i].owner == owner) {
            stop(&r->v[i]);
            r->v[i].id = 0;
        }
    }
}

/* Celery puts a task's id into the property correlation_id. */
uint64_t runtimes_remember(struct runtimes *r, const struct proxy_delivery *d, void *owner)
{
    struct props props;
    props_parse(&props, d->props);
    return put(r, props_text(&props, PROP_CORRELATION_ID), d->lesson, owner);
}

/* ---- events ---- */

enum event { EVENT_OTHER, EVENT_STARTED, EVENT_SUCCEEDED, EVENT_ENDED };

/* An event's type is "task-NAME", and its routing key "task.NAME". */
static enum event event_of(struct text name, char separator)
{
    static const struct {
        const char *name;
        enum event event;
    } all[] = {{"succeeded", EVENT_SUCCEEDED}, {"started", EVENT_STARTED},
               {"failed", EVENT_ENDED},        {"retried", EVENT_ENDED},
               {"rejected", EVENT_ENDED},      {"revoked", EVENT_ENDED}};
    if (name.n < 5 || memcmp(name.p, "task", 4) != 0 || name.p[4] != separator)
        return EVENT_OTHER;
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if (text_equal((struct text){name.p + 5, name.n - 5}, text_of(all[i].name)))
            return all[i].event;
    return EVENT_OTHER;
}

bool runtimes_are_events(struct text exchange, struct text routing_key)
{
    return exchange.n > 0 && (text_equal(routing_key, text_of(RUNTIMES_KEY_BATCH)) ||
                              event_of(routing_key, '.') != EVENT_OTHER);
}

static struct text member(const json_t *event, const char *name)
{
    const json_t *value = json_object_get(event, name);
    return (struct text){json_string_value(value), json_string_length(value)};
}

static void start(struct runtimes *r, struct runtimes_entry *e, struct text worker,
                  const struct runtimes_sender *from)
{
    stop(e);
    e->sender = from->ctx;
    e->started_at = from->now;
    (void)snprintf(e->worker, sizeof e->worker, "%s", worker.n > 0 ? worker.p : "Celery");
    list_push_back(&r->running, &e->node);
}

/* Returns whether the event has taught a duration. A retry can start elsewhere before the end of the first attempt is told. */
static bool read_event(struct runtimes *r, const json_t *json, const struct runtimes_sender *from)
{
    enum event event = event_of(member(json, "type"), '-');
    struct text id = member(json, "uuid");
    if (event == EVENT_OTHER || id.n == 0)
        return false;
    uint64_t task = number_of(r, id);
    struct runtimes_entry *e = place_of(r, task);
    if (e->id != task || (from->may_tell != NULL && !from->may_tell(from->ctx, e->owner)))
        return false;
    if (event == EVENT_STARTED && from->may_tell != NULL)
        start(r, e, member(json, "hostname"), from);
    else if (event == EVENT_SUCCEEDED || e->sender == from->ctx)
        stop(e);
    const json_t *runtime = json_object_get(json, "runtime");
    double ms = json_is_number(runtime) ? json_number_value(runtime) * 1000 : -1;
    if (event != EVENT_SUCCEEDED || !isfinite(ms) || ms < 0)
        return false;
    from->learn(from->ctx, e->owner, (struct text){e->lesson, e->n}, ms);
    e->id = 0; /* a task succeeds once */
    return true;
}

unsigned runtimes_match(struct runtimes *r, struct text json, const struct runtimes_sender *from)
{
    if (r->v == NULL)
        return 0;
    json_t *all = json_loadb(json.p, json.n, 0, NULL), *event;
    unsigned n = 0;
    size_t i;
    if (json_is_object(all))
        n = read_event(r, all, from);
    json_array_foreach(all, i, event) n += read_event(r, event, from);
    json_decref(all);
    return n;
}

/* ---- running tasks ---- */

void runtimes_forget_sender(struct runtimes *r, const void *ctx)
{
    for (struct list *node = r->running.next, *next; r->v != NULL && node != &r->running;
         node = next) {
        struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        next = node->next;
        if (e->sender == ctx)
            stop(e);
    }
}

bool runtimes_is_running(const struct runtimes *r, uint64_t task)
{
    return task != 0 && place_of(r, task)->id == task && place_of(r, task)->sender != NULL;
}

void runtimes_each_running(const struct runtimes *r, const void *owner, proxy_job_fn *each,
                           void *ctx)
{
    for (struct list *node = r->running.next; r->v != NULL && node != &r->running;
         node = node->next) {
        const struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        if (e->owner == owner)
            each(ctx, &(struct proxy_job){.state = PROXY_JOB_RUNS,
                                          .worker = e->worker,
                                          .lesson = {e->lesson, e->n},
                                          .since = e->started_at,
                                          .is_exact = true});
    }
}
