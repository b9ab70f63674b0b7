#include "io/celery/runtimes.h"

#include "base/compiler.h"
#include "io/amqp/props.h"

#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MAIN_SLOTS = 8192, SAMPLE_SLOTS = 2048, ALL_SLOTS = MAIN_SLOTS + 3 * SAMPLE_SLOTS };
enum { WAYS = 4 }; /* the neighbouring slots in which a task can be */

/* Celery sends a task's ack and the event of its start in the same turn of its loop, but over two connections. */
#define START_TOLD_WITHIN (5 * MONO_S)

enum { WORKER_NAME_BYTES = 96 };

struct runtimes_entry {
    uint64_t id;       /* the task's, hashed; 0 = empty */
    uint64_t turn;     /* a later task has a higher one */
    void *sender;      /* of the event that it has started; NULL unless it runs */
    uint64_t followed; /* its delivery's id while it is followed, or else 0 */
    uint64_t job;      /* its latest delivery's id; 0 once that has ended */
    void *owner, *receiver;
    struct list node; /* runtimes.running, while it runs or is followed */
    mono_t started_at, expected, lost_at;
    double started_s; /* by the clock of the worker below; 0 once that attempt has failed */
    char worker[WORKER_NAME_BYTES];
    uint16_t n_attempts; /* that were put and have not failed; a retry may go to another table */
    uint16_t n, n_earlier;
    char lesson
        [RUNTIMES_LESSON_MAX]; /* the latest attempt's, and then an earlier one's that has no outcome yet */
};

void runtimes_fini(struct runtimes *r)
{
    free(r->v);
    r->v = NULL;
}

/*
 * A task is forgotten when later ones need its slot. If all slots were equally likely, a backlog of a few
 * times the table's size would overwrite every task before it ran, and nothing would be learned when it matters
 * most. So the hash sends a small sample of the tasks to tiers whose slots are rarely written:
 *
 *   tier   share of tasks   a task survives about this many later ones
 *   0      15 in 16         9,000
 *   1      1 in 18          37,000
 *   2      1 in 146         300,000
 *   3      1 in 1,024       2,000,000
 */
static struct runtimes_entry *ways_of(const struct runtimes *r, uint64_t task)
{
    uint64_t draw = (task >> 32) % 1024;
    size_t tier = (size_t)(draw < 64) + (draw < 8) + (draw < 1);
    if (tier == 0)
        return &r->v[task * WAYS % MAIN_SLOTS];
    return &r->v[MAIN_SLOTS + (tier - 1) * SAMPLE_SLOTS + task * WAYS % SAMPLE_SLOTS];
}

static struct runtimes_entry *find(const struct runtimes *r, uint64_t task)
{
    struct runtimes_entry *ways = ways_of(r, task);
    for (size_t i = 0; i < WAYS; i++)
        if (ways[i].id == task)
            return &ways[i];
    return NULL;
}

static bool is_listed(const struct runtimes_entry *e)
{
    return e->sender != NULL || e->followed != 0;
}

/* Returns the task's own slot, an empty one, or that of the oldest task that does not run. NULL if all of them run. */
static struct runtimes_entry *place_for(const struct runtimes *r, uint64_t task)
{
    struct runtimes_entry *ways = ways_of(r, task), *best = NULL;
    for (struct runtimes_entry *e = ways; e < ways + WAYS; e++) {
        if (e->id == task)
            return e;
        if (!is_listed(e) && (best == NULL || e->turn < best->turn))
            best = e;
    }
    return best;
}

static void unfollow(struct runtimes *r, struct runtimes_entry *e, void *doubted)
{
    uint64_t job = e->followed;
    if (job == 0)
        return;
    e->followed = 0;
    if (!is_listed(e))
        list_remove(&e->node);
    r->ended(e->owner, job, doubted);
}

static void stop(struct runtimes *r, struct runtimes_entry *e)
{
    unfollow(r, e, NULL);
    if (is_listed(e))
        list_remove(&e->node);
    e->sender = NULL;
    e->job = 0;
}

static uint64_t number_of(const struct runtimes *r, struct text task_id)
{
    uint64_t hash = hash_bytes(&r->seed, task_id.p, task_id.n);
    return hash != 0 ? hash : 1;
}

/* A task sends its retry before its worker tells of the failure, so that event often concerns the attempt before the latest. */
static void set_lesson(struct runtimes_entry *e, struct text lesson, bool keeps_earlier)
{
    e->n_earlier = keeps_earlier && lesson.n + e->n <= sizeof e->lesson ? e->n : 0;
    memmove(e->lesson + lesson.n, e->lesson, e->n_earlier);
    e->n = (uint16_t)lesson.n;
    memcpy(e->lesson, lesson.p, lesson.n);
}

/* A task that is delivered again is being retried, so its earlier attempt is over. */
static uint64_t put(struct runtimes *r, struct text task_id, const struct runtimes_delivery *d,
                    void *owner)
{
    struct text lesson = d->lesson;
    if (task_id.n == 0 || lesson.n == 0 || lesson.n > RUNTIMES_LESSON_MAX)
        return 0;
    if (r->v == NULL) {
        list_init(&r->running);
        if ((r->v = calloc(ALL_SLOTS, sizeof *r->v)) == NULL)
            return 0;
    }
    uint64_t task = number_of(r, task_id);
    struct runtimes_entry *e = place_for(r, task);
    if (e == NULL)
        return task;
    stop(r, e);
    set_lesson(e, lesson, e->id == task && e->n_attempts > 0 && e->owner == owner);
    e->n_attempts = (uint16_t)(e->id == task ? e->n_attempts + 1 : 1);
    e->started_s = e->id == task ? e->started_s : 0;
    e->id = task;
    e->turn = ++r->n_remembered;
    e->job = d->id;
    e->expected = d->expected;
    e->owner = owner;
    return task;
}

bool runtimes_put(struct runtimes *r, struct text task_id, struct text lesson)
{
    return put(r, task_id, &(struct runtimes_delivery){.lesson = lesson}, NULL) != 0;
}

bool runtimes_has(const struct runtimes *r, struct text task_id)
{
    return r->v != NULL && find(r, number_of(r, task_id)) != NULL;
}

void runtimes_forget(struct runtimes *r, const void *owner)
{
    for (size_t i = 0; r->v != NULL && i < ALL_SLOTS; i++) {
        if (r->v[i].id != 0 && r->v[i].owner == owner) {
            if (is_listed(&r->v[i]))
                list_remove(&r->v[i].node);
            r->v[i] = (struct runtimes_entry){0};
        }
    }
}

/* Celery puts a task's id into the property correlation_id. */
uint64_t runtimes_remember(struct runtimes *r, const struct runtimes_delivery *d, void *owner)
{
    struct props props;
    props_parse(&props, d->props);
    return put(r, props_text(&props, PROP_CORRELATION_ID), d, owner);
}

/* ---- events ---- */

#define KEY_HEARTBEAT "worker.heartbeat"

enum event {
    EVENT_OTHER,
    EVENT_STARTED,
    EVENT_SUCCEEDED,
    EVENT_REVOKED,
    EVENT_FAILED,
    EVENT_RETRIED,
    EVENT_ENDED
};

/* An event's type is "task-NAME", and its routing key "task.NAME". */
static enum event event_of(struct text name, char separator)
{
    static const struct {
        const char *name;
        enum event event;
    } all[] = {{"succeeded", EVENT_SUCCEEDED}, {"started", EVENT_STARTED},
               {"failed", EVENT_FAILED},       {"retried", EVENT_RETRIED},
               {"rejected", EVENT_ENDED},      {"revoked", EVENT_REVOKED}};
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
                              text_equal(routing_key, text_of(KEY_HEARTBEAT)) ||
                              event_of(routing_key, '.') != EVENT_OTHER);
}

static struct text member(const json_t *event, const char *name)
{
    const json_t *value = json_object_get(event, name);
    return (struct text){json_string_value(value), json_string_length(value)};
}

/* 0 if it has none. */
static double timestamp_of(const json_t *event)
{
    return json_number_value(json_object_get(event, "timestamp"));
}

static void *sender_of(const struct runtimes_sender *from)
{
    return from->worker != NULL ? from->worker : from->ctx;
}

/* Without heartbeats, a task is lost once it has run far longer than expected. */
static void start(struct runtimes *r, struct runtimes_entry *e, const json_t *event,
                  const struct runtimes_sender *from)
{
    struct text worker = member(event, "hostname");
    if (is_listed(e))
        list_remove(&e->node);
    e->sender = sender_of(from);
    e->started_at = from->now;
    e->started_s = timestamp_of(event);
    e->lost_at =
        mono_add(from->now, e->expected > 0 ? mono_add(3 * mono_min(e->expected, MONO_NEVER / 3),
                                                       2 * START_TOLD_WITHIN)
                                            : RUNTIMES_BELIEVED_FOR);
    (void)snprintf(e->worker, sizeof e->worker, "%s", worker.n > 0 ? worker.p : "Celery");
    list_push_back(&r->running, &e->node);
}

/*
 * Celery tells of no end for a task that raises Ignore or Reject, but each heartbeat counts the worker's tasks. Task events are
 * sent in batches, so only an excess that two heartbeats show is real. It is then a task that had begun by the first of them,
 * and most likely the latest such task, because earlier heartbeats have cleared the older ones.
 *
 * A heartbeat also vouches for the worker's other tasks, but only for a limited time. The wrong task may have been blamed, and
 * tasks of queues that are not served can hide an excess for ever.
 */
static void take_pulse(struct runtimes *r, const json_t *active, const struct runtimes_sender *from)
{
    size_t n = 0, counted = (size_t)json_integer_value(active);
    if (from->pulse == NULL || !json_is_integer(active))
        return;
    for (struct list *node = r->running.next; node != &r->running; node = node->next)
        n += LIST_ENTRY(node, struct runtimes_entry, node)->sender == sender_of(from);
    size_t excess = n > counted ? n - counted : 0, most = from->pulse->excess;
    for (struct list *node = r->running.prev, *prev; node != &r->running; node = prev) {
        struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        prev = node->prev;
        if (e->sender != sender_of(from))
            continue;
        if (excess > 0 && most > 0 && e->started_at <= from->pulse->at) {
            stop(r, e);
            excess--;
            most--;
        } else if ((from->now - e->started_at) / 10 <
                   mono_max(RUNTIMES_BELIEVED_FOR, e->expected)) {
            e->lost_at = mono_max(e->lost_at, mono_add(from->now, RUNTIMES_BELIEVED_FOR));
        }
    }
    *from->pulse = (struct runtimes_pulse){from->now, excess};
}

/* A task polls if it asks for a retry without an exception. The event has the exception's repr(). With Celery 5.6, a pool
 * without processes gives that of the Retry instead, whose second argument is the exception. */
static bool is_poll(const json_t *retried)
{
    struct text exception = member(retried, "exception");
    struct text wrapped = text_of("Retry(Retry(...), None,");
    return text_is(exception, "None") ||
           (exception.n >= wrapped.n && memcmp(exception.p, wrapped.p, wrapped.n) == 0);
}

/* A failure's event has no runtime, so the timestamps must do. The latest start may be that of the retry, on another worker's
 * clock. The result is then negative. */
static double attempt_ms(const struct runtimes_entry *e, const json_t *end)
{
    struct text worker = member(end, "hostname");
    bool is_same_worker = worker.n == 0 || strncmp(worker.p, e->worker, sizeof e->worker - 1) == 0;
    return e->started_s > 0 && is_same_worker ? 1000 * (timestamp_of(end) - e->started_s) : -1;
}

static void tell_setback(struct runtimes_entry *e, enum event event, const json_t *json,
                         const struct runtimes_sender *from)
{
    struct text lesson = {e->lesson, e->n};
    if (event == EVENT_RETRIED && e->n_earlier > 0)
        lesson = (struct text){e->lesson + e->n, e->n_earlier};
    e->n_earlier = 0;
    bool polls = event == EVENT_RETRIED && is_poll(json);
    double ms = attempt_ms(e, json);
    if (ms >= 0)
        e->started_s = 0;
    if (polls && from->polled != NULL)
        from->polled(from->ctx, e->owner, lesson);
    else if (!polls && from->failed != NULL)
        from->failed(from->ctx, e->owner, lesson, event == EVENT_FAILED, ms >= 0 ? ms : -1);
}

/* Returns whether the event has taught a duration. A retry can start elsewhere before the end of the first attempt is told. */
static bool read_event(struct runtimes *r, const json_t *json, const struct runtimes_sender *from)
{
    enum event event = event_of(member(json, "type"), '-');
    struct text id = member(json, "uuid");
    if (text_equal(member(json, "type"), text_of("worker-heartbeat")))
        take_pulse(r, json_object_get(json, "active"), from);
    if (event == EVENT_OTHER || id.n == 0)
        return false;
    struct runtimes_entry *e = find(r, number_of(r, id));
    if (event == EVENT_STARTED && from->worker != NULL) {
        bool is_known = e != NULL && e->n_attempts > 0;
        if (is_known)
            start(r, e, json, from);
        from->started(from->ctx, is_known);
        return false;
    }
    if (e == NULL || (from->may_tell != NULL && !from->may_tell(from->ctx, e->owner)))
        return false;
    if (event == EVENT_STARTED && from->may_tell != NULL)
        start(r, e, json, from);
    else if (event == EVENT_SUCCEEDED || event == EVENT_REVOKED || e->sender == sender_of(from))
        stop(r, e);
    if (event == EVENT_FAILED || event == EVENT_RETRIED)
        tell_setback(e, event, json, from);
    if (event == EVENT_RETRIED && e->n_attempts > 0)
        e->n_attempts--;
    if (event == EVENT_REVOKED && from->expired != NULL &&
        json_is_true(json_object_get(json, "expired")))
        from->expired(from->ctx, (struct text){e->lesson, e->n});
    const json_t *runtime = json_object_get(json, "runtime");
    double ms = json_is_number(runtime) ? json_number_value(runtime) * 1000 : -1;
    if (event != EVENT_SUCCEEDED || !isfinite(ms) || ms < 0)
        return false;
    from->learn(from->ctx, e->owner, (struct text){e->lesson, e->n}, ms);
    e->id = e->turn = 0; /* a task succeeds once */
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

bool runtimes_follow(struct runtimes *r, uint64_t task, uint64_t job, void *receiver, mono_t now)
{
    struct runtimes_entry *e = find(r, task);
    if (e == NULL || e->job != job)
        return false;
    if (!is_listed(e)) {
        list_push_back(&r->running, &e->node);
        e->lost_at = mono_add(now, START_TOLD_WITHIN);
    }
    e->followed = job;
    e->receiver = receiver;
    return true;
}

/* A lost task that has started stays listed as running, because an autoscaler must rather see too many. */
void runtimes_review(struct runtimes *r, mono_t now)
{
    for (struct list *node = r->running.next, *next; r->v != NULL && node != &r->running;
         node = next) {
        struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        next = node->next;
        if (e->lost_at <= now)
            unfollow(r, e, e->receiver);
    }
}

void runtimes_forget_sender(struct runtimes *r, const void *ctx)
{
    for (struct list *node = r->running.next, *next; r->v != NULL && node != &r->running;
         node = next) {
        struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        next = node->next;
        if (e->receiver == ctx)
            e->receiver = NULL;
        if (e->sender == ctx)
            stop(r, e);
    }
}

bool runtimes_is_running(const struct runtimes *r, uint64_t task)
{
    const struct runtimes_entry *e = task != 0 ? find(r, task) : NULL;
    return e != NULL && e->sender != NULL;
}

void runtimes_each_running(const struct runtimes *r, const void *owner, runtimes_task_fn *each,
                           void *ctx)
{
    for (struct list *node = r->running.next; r->v != NULL && node != &r->running;
         node = node->next) {
        const struct runtimes_entry *e = LIST_ENTRY(node, struct runtimes_entry, node);
        if (e->owner == owner && e->sender != NULL)
            each(ctx,
                 &(struct runtimes_task){e->worker, {e->lesson, e->n}, e->started_at, e->sender});
    }
}
