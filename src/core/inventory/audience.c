#include "core/inventory/audience.h"

#include "base/err.h"
#include "base/hash.h"

enum { MOST_ROSTERS = 16384 };

/* An id has this hash of its queue's name. */
static uint64_t queue_key(struct text name)
{
    return id_queue_hash(id_instance_for(0, name));
}

void audience_init(struct audience *a)
{
    *a = (struct audience){0};
    list_init(&a->all);
}

void audience_fini(struct audience *a)
{
    multimap_fini(&a->by_name);
    seen_free(a->rosters);
}

int audience_add(struct audience *a, struct listener *l, struct worker_queue queue)
{
    l->round = a->round;
    list_push_back(&a->all, &l->node);
    if (multimap_add(&a->by_name, queue_key(text_of(queue.intake)), l) == 0 &&
        (queue.work == NULL || multimap_add(&a->by_name, queue_key(text_of(queue.work)), l) == 0))
        return 0;
    audience_remove(a, l);
    return ERR_NOMEM;
}

void audience_remove(struct audience *a, struct listener *l)
{
    multimap_remove_value(&a->by_name, l);
    list_remove(&l->node);
}

void audience_begin(struct audience *a)
{
    a->round++;
}

void audience_call(struct audience *a, struct listener *l, listener_fn *each, void *ctx)
{
    if (l->round == a->round)
        return;
    l->round = a->round;
    each(ctx, l);
}

static void call_all(struct audience *a, listener_fn *each, void *ctx)
{
    for (struct list *node = a->all.next; node != &a->all; node = node->next)
        audience_call(a, LIST_ENTRY(node, struct listener, node), each, ctx);
}

static void call_by_key(struct audience *a, uint64_t key, listener_fn *each, void *ctx)
{
    struct multimap_range found = multimap_find(&a->by_name, key);
    for (size_t i = 0; i < found.n; i++)
        audience_call(a, found.v[i].value, each, ctx);
}

void audience_of_report(struct audience *a, const struct report *r, listener_fn *each, void *ctx)
{
    struct id id;
    audience_begin(a);
    if (r != NULL && r->queue.n > 0)
        call_by_key(a, queue_key(r->queue), each, ctx);
    else if (r != NULL && id_parse(r->id, &id) == 0)
        call_by_key(a, id_queue_hash(id.instance), each, ctx);
    else
        call_all(a, each, ctx);
}

struct status_call {
    struct audience *audience;
    listener_fn *each;
    void *ctx;
    uint64_t roster;
    size_t n_queues;
};

static void call_named(void *ctx, struct text queue)
{
    struct status_call *call = ctx;
    uint64_t key = queue_key(queue);
    call->roster += key;
    call->n_queues++;
    call_by_key(call->audience, key, call->each, call->ctx);
}

void audience_named_by(struct audience *a, struct text status, listener_fn *each, void *ctx)
{
    char name[WORKER_NAME_BYTES];
    (void)worker_status_queues(status, name, call_named, &(struct status_call){a, each, ctx});
}

void audience_of_status(struct audience *a, struct text status, listener_fn *each, void *ctx)
{
    char name[WORKER_NAME_BYTES];
    struct status_call call = {a, each, ctx};
    if (!worker_status_queues(status, name, call_named, &call))
        return;
    uint64_t roster = hash_bytes(&(struct hash_seed){call.roster, 0}, name, text_of(name).n);
    if (a->rosters == NULL)
        a->rosters = seen_new(MOST_ROSTERS);
    if (call.n_queues == 0 || a->rosters == NULL || !seen_add(a->rosters, roster))
        call_all(a, each, ctx);
}
