#include "core/inventory/worker_registry.h"

#include "base/array.h"
#include "base/hash.h"
#include "base/num.h"

#include <stdio.h>
#include <stdlib.h>

/* A replica passes a status on within this time. */
#define RELAYED_WITHIN (1 * MONO_S)
/* A job that is younger in a status is only counted, because it may end unseen long before the next one. */
#define LISTED_AFTER (1 * MONO_S)
/* A task that has run this long is in the status, even if its event was late. */
#define IN_STATUS_AFTER (1500 * MONO_MS)

/* RabbitMQ's count has a new worker's consumers by then. */
#define COUNTED_AFTER (2 * MONO_S)

/* Statuses are samples, so they can miss the short jobs of another queue for a while. */
#define SHARED_FOR (60 * MONO_S)

#define RESTS MONO_NEVER /* as `silent_at` */

/* ---- the list ---- */

/* Sets *at to the worker's place, or to where it belongs. */
static struct registered_worker *find(const struct worker_registry *c, const char *name,
                                      uint32_t pid, size_t *at)
{
    size_t low = 0, high = c->n;
    while (low < high) {
        *at = (low + high) / 2;
        struct registered_worker *w = c->v[*at];
        int order = strcmp(name, w->name);
        if (order == 0 && pid == w->pid)
            return w;
        if (order < 0 || (order == 0 && pid < w->pid))
            high = *at;
        else
            low = *at + 1;
    }
    *at = low;
    return NULL;
}

struct registered_worker *worker_registry_enter(struct worker_registry *c, const char *name,
                                                uint32_t pid)
{
    size_t at, each = sizeof(struct registered_worker *);
    struct registered_worker *w = find(c, name, pid, &at);
    if (w != NULL || c->n == WORKER_REGISTRY_MOST_WORKERS ||
        array_reserve((void *)&c->v, &c->cap, c->n + 1, each) < 0)
        return w;
    w = calloc(1, sizeof *w);
    if (w == NULL)
        return NULL;
    (void)snprintf(w->name, sizeof w->name, "%s", name);
    w->pid = pid;
    w->shared_until = c->shared_until;
    memmove((void *)(c->v + at + 1), (void *)(c->v + at), (c->n++ - at) * each);
    c->v[at] = w;
    return w;
}

static void remove_at(struct worker_registry *c, size_t at)
{
    struct registered_worker *w = c->v[at];
    c->shared_until = mono_max(c->shared_until, w->shared_until);
    if (c->on_forget != NULL)
        c->on_forget(c->ctx, w);
    memmove((void *)(c->v + at), (void *)(c->v + at + 1),
            (--c->n - at) * sizeof(struct registered_worker *));
    free(w->jobs);
    free(w);
}

void worker_registry_forget(struct worker_registry *c, struct registered_worker *w)
{
    size_t at;
    if (find(c, w->name, w->pid, &at) != NULL)
        remove_at(c, at);
}

/* A worker that only its tasks show may have left, and then lingers in the registries of just the queues whose tasks it ran last. */
uint64_t worker_registry_fleet(const struct worker_registry *c, uint64_t previous)
{
    uint64_t serving = 0, others = 0;
    for (size_t i = 0; i < c->n; i++) {
        const struct registered_worker *w = c->v[i];
        uint64_t hash = hash_bytes(&(struct hash_seed){w->pid, 0}, w->name, text_of(w->name).n);
        serving += w->serves ? hash : 0;
        others += w->has_tasks ? hash : 0;
    }
    return serving != 0 ? serving : others != 0 ? others : previous;
}

bool worker_registry_is_celery(const struct worker_registry *c, bool previous)
{
    bool has_worker = false;
    for (size_t i = 0; i < c->n; i++) {
        if (c->v[i]->serves && c->v[i]->pid == 0)
            return false;
        has_worker = has_worker || c->v[i]->serves || c->v[i]->has_tasks;
    }
    return has_worker || previous;
}

bool worker_registry_shares_time(const struct worker_registry *c, bool previous)
{
    bool has_worker = false;
    for (size_t i = 0; i < c->n; i++) {
        if (c->v[i]->serves && !c->v[i]->counts.shares_time)
            return false;
        has_worker = has_worker || c->v[i]->serves;
    }
    return has_worker || previous;
}

double worker_registry_held_per_slot(const struct worker_registry *c, double previous)
{
    uint64_t held = 0, slots = 0;
    for (size_t i = 0; i < c->n; i++) {
        const struct worker_counts *told = &c->v[i]->counts;
        if (!c->v[i]->serves || told->is_short)
            continue;
        slots += maximum(told->slots, 1);
        if (told->has_prefetch && told->slots > 0)
            held += without(told->prefetch, told->slots);
    }
    return slots > 0 ? (double)held / (double)slots : previous;
}

void worker_registry_tick(struct worker_registry *c, mono_t now)
{
    for (size_t i = c->n; i-- > 0;)
        if (now >= c->v[i]->silent_at)
            remove_at(c, i);
}

static uint32_t consumers_of(const struct registered_worker *w)
{
    return w->serves ? clamped(maximum(w->counts.consumers, 1)) : 0;
}

/* Returns c->n if none rests. */
static size_t longest_resting(const struct worker_registry *c)
{
    size_t found = c->n;
    for (size_t i = 0; i < c->n; i++)
        if (c->v[i]->silent_at == RESTS &&
            (found == c->n || c->v[i]->status_at < c->v[found]->status_at))
            found = i;
    return found;
}

/* Nothing tells which of them has gone, but in a deploy it is the oldest. A wrong choice ends with that worker's next job. */
void worker_registry_take_count(struct worker_registry *c, uint32_t consumers, mono_t now)
{
    uint64_t told = 0;
    for (size_t i = 0; i < c->n; i++)
        told += now - c->v[i]->status_at >= COUNTED_AFTER ? consumers_of(c->v[i]) : 0;
    for (size_t at; told > consumers && (at = longest_resting(c)) < c->n &&
                    now - c->v[at]->status_at >= COUNTED_AFTER;) {
        told -= consumers_of(c->v[at]);
        remove_at(c, at);
    }
}

struct worker_registry *worker_registry_new(struct worker_queue queue)
{
    struct worker_registry *c = calloc(1, sizeof *c);
    if (c != NULL)
        c->queue = queue;
    return c;
}

void worker_registry_free(struct worker_registry *c)
{
    if (c == NULL)
        return;
    worker_registry_tick(c, MONO_NEVER);
    free((void *)c->v);
    free(c);
}

/* ---- statuses ---- */

/* A worker that has left is kept for a moment, or a replica's copy of its previous status would bring it back. */
void worker_registry_take_status(struct registered_worker *w, const struct worker_status *status,
                                 mono_t now)
{
    size_t bytes = status->n_jobs * sizeof *w->jobs;
    free(w->jobs);
    w->jobs = bytes > 0 ? malloc(bytes) : NULL;
    w->n_jobs = w->jobs != NULL ? status->n_jobs : 0;
    if (w->jobs != NULL)
        memcpy(w->jobs, status->jobs, bytes);
    w->is_leaving = status->serves ? status->counts.consumers == 0 : w->serves;
    w->serves = status->serves;
    w->counts = status->counts;
    w->has_status = true;
    w->status_at = now;
    if (w->counts.busy_elsewhere > 0)
        w->shared_until = now + SHARED_FOR;
    w->silent_at =
        status->rests ? RESTS : now + (w->serves ? WORKER_REGISTRY_SILENT_AFTER : RELAYED_WITHIN);
}

bool worker_registry_hear(struct worker_registry *c, struct text json,
                          enum worker_registry_source source, mono_t now)
{
    struct worker_status status;
    size_t at;
    if (!worker_status_read(json, c->queue, &status))
        return false;
    struct registered_worker *w =
        status.serves ? worker_registry_enter(c, status.name, 0) : find(c, status.name, 0, &at);
    if (w == NULL)
        return false;
    if (source == WORKER_REGISTRY_FROM_WORKER || w->serves || now >= w->silent_at)
        worker_registry_take_status(w, &status, now);
    return true;
}

/* ---- counting ---- */

static void add_to_group(struct worker_registry_group *g, const struct registered_worker *w)
{
    g->workers++;
    g->consumers += consumers_of(w);
    g->slots += clamped(maximum(w->counts.slots, consumers_of(w)));
    for (size_t i = 0; i < w->n_jobs; i++)
        g->n_slow += w->jobs[i].running_for >= LISTED_AFTER;
}

struct worker_registry_roles worker_registry_roles(const struct worker_registry *c)
{
    struct worker_registry_roles roles = {0};
    for (size_t i = 0; i < c->n; i++) {
        const struct registered_worker *w = c->v[i];
        if (!w->serves || w->is_leaving)
            continue;
        add_to_group(w->counts.only_short ? &roles.only_short : &roles.others, w);
        if (w->counts.is_short)
            add_to_group(&roles.is_short, w);
    }
    return roles;
}

static uint64_t number_of(const struct worker_registry_count *count, struct id id)
{
    return id.instance == count->instance ? id.sequence : 0;
}

/* A job that another replica has forwarded may have ended unseen, and its successor be listed already. */
static bool has_room(const struct registered_worker *w)
{
    return !w->has_status || w->counts.slots == 0 ||
           w->n_running < maximum(w->counts.slots, w->counts.busy);
}

static const struct worker_job *in_status(const struct registered_worker *w, struct id id)
{
    for (size_t i = 0; i < w->n_jobs; i++)
        if (w->jobs[i].id.sequence == id.sequence && w->jobs[i].id.instance == id.instance)
            return &w->jobs[i];
    return NULL;
}

void worker_registry_count_begin(const struct worker_registry_count *count)
{
    for (size_t i = 0; i < count->registry->n; i++)
        count->registry->v[i]->n_running = 0;
}

/* In the heartbeats' count, other tasks can hide that this one has ended without an event. So it is then never overdue. */
void worker_registry_count_task(const struct worker_registry_count *count,
                                struct registered_worker *w, struct id id,
                                struct inventory_job task)
{
    const struct worker_job *told = in_status(w, id);
    bool is_settled = told != NULL ? told->running_for >= LISTED_AFTER
                                   : w->has_status && task.since < w->status_at - IN_STATUS_AFTER;
    if (!w->serves || !has_room(w) || is_settled)
        return;
    task.number = number_of(count, id);
    inventory_add_running(count->inventory, &task, w->name, w->has_status || !w->has_other_tasks);
    w->n_running += told == NULL;
}

/* A failure that is recorded near the start or before it is that of an earlier attempt. */
static bool has_ended(const struct inventory *inv, const struct inventory_job *job)
{
    const struct recorded_job *j = waits_job(inv->waits, job->number);
    return j != NULL && j->state != RECORDED_OPEN && j->ended_at != RECORDED_NEVER &&
           j->ended_at > job->since + (j->state == RECORDED_FINISHED ? -MONO_S : MONO_S);
}

static bool has_next_job(const struct inventory *inv)
{
    const struct recorded_job *latest = waits_job(inv->waits, waits_last(inv->waits));
    mono_t arrived_at = latest != NULL && latest->state == RECORDED_OPEN ? latest->arrived_at : 0;
    return inv->now - mono_max(waits_backlog_at(inv->waits), arrived_at) < 2 * MONO_S;
}

static void count_status(const struct worker_registry_count *count, struct registered_worker *w)
{
    uint32_t n_ended = 0;
    for (size_t i = 0; i < w->n_jobs; i++) {
        const struct worker_job *told = &w->jobs[i];
        struct inventory_job job = {.number = number_of(count, told->id),
                                    .key = {told->key.raw, told->key.n},
                                    .since = w->status_at - told->running_for,
                                    .name = text_of(told->name)};
        if (has_ended(count->inventory, &job)) {
            n_ended++;
        } else if (has_room(w)) {
            if (told->running_for >= LISTED_AFTER)
                inventory_add_running(count->inventory, &job, w->name, true);
            w->n_running++;
        }
    }
    /* The next job may have taken the slot, which only the events would show. */
    if (has_next_job(count->inventory) && (!w->has_tasks || count->has_peers))
        n_ended = 0;
    w->n_running = clamped(maximum(w->n_running, without(w->counts.busy, n_ended)));
}

struct worker_registry_totals worker_registry_count_end(const struct worker_registry_count *count)
{
    struct worker_registry *c = count->registry;
    for (size_t i = 0; i < c->n; i++) {
        count_status(count, c->v[i]);
        c->has_had_workers = c->has_had_workers || c->v[i]->serves;
    }
    return worker_registry_totals(c);
}

static void add_load(struct worker_registry_totals *sum, const struct registered_worker *w,
                     uint32_t slots)
{
    bool is_shared = w->status_at < w->shared_until;
    /* The events tell that one of this queue's jobs has ended, but not that one of another queue has taken its slot. */
    uint64_t n_freed = is_shared ? without(w->counts.busy, w->n_running) : 0;
    uint32_t elsewhere =
        (uint32_t)minimum(w->counts.busy_elsewhere + n_freed, slots - w->n_running);
    sum->has_freed_slots |= w->pid == 0 && w->n_running < w->counts.busy;
    sum->elsewhere += elsewhere;
    sum->is_shared = sum->is_shared || is_shared;
    sum->pooled += w->pid != 0 ? elsewhere : 0;
    if (!w->counts.has_prefetch || w->counts.slots == 0)
        return;
    uint32_t prefetch = (uint32_t)without(w->counts.prefetch, slots - elsewhere);
    bool guesses = w->pid == 0 && w->counts.prefetch > slots;
    sum->guesses_slots = sum->guesses_slots || guesses;
    sum->guesses_pool = sum->guesses_pool || (guesses && slots > 1);
    sum->prefetch += prefetch;
    sum->prefetch_of_busy += w->n_running + elsewhere == slots ? prefetch : 0;
}

struct worker_registry_totals worker_registry_totals(const struct worker_registry *c)
{
    struct worker_registry_totals sum = {0};
    for (size_t i = 0; i < c->n; i++) {
        const struct registered_worker *w = c->v[i];
        sum.has_leavers = sum.has_leavers || w->is_leaving;
        if (!w->serves)
            continue;
        uint32_t slots = clamped(maximum(maximum(w->counts.slots, w->n_running), 1));
        sum.workers++;
        sum.may_have_more = sum.may_have_more || !w->has_status || w->counts.slots == 0;
        sum.hides_prefetch = sum.hides_prefetch || !w->counts.has_prefetch;
        sum.consumers += consumers_of(w);
        sum.packaged += w->has_status ? consumers_of(w) : 0;
        sum.slots += slots;
        sum.running += w->n_running;
        sum.hidden_slots += w->counts.has_busy ? 0 : slots - w->n_running;
        add_load(&sum, w, slots);
    }
    return sum;
}
