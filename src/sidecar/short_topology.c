/* placing -> creating -> looking. The queues are created without a question first, which would be an error in RabbitMQ's log. */
#include "sidecar/short_topology.h"

#include "queue/placement.h"

#include <stdlib.h>
#include <string.h>

struct short_topology {
    struct short_topology_job job;
    struct topology_guess work; /* the work queue's arguments */
    bool is_classic;
    struct topology_arg args[SHAPE_EXTRAS];
    struct topology_object objects[4];
    struct placement *placement;
    struct topology *run;
};

static int start(struct short_topology *t, struct topology_job job)
{
    topology_free(t->run);
    t->run = NULL;
    job.objects = t->objects;
    job.ctx = t;
    return topology_run(t->job.link, &job, &t->run);
}

static void on_looked(void *ctx, const struct topology_report *report)
{
    const struct short_topology *t = ctx;
    t->job.done(t->job.ctx, report->result == TOPOLOGY_LOST ? NULL : report->problems);
}

static enum topology_hint hint(void *ctx, size_t index, struct topology_guess *guess)
{
    const struct short_topology *t = ctx;
    *guess = t->work;
    guess->is_untyped = false;
    return TOPOLOGY_GUESSED;
}

static void on_created(void *ctx, const struct topology_report *report)
{
    struct short_topology *t = ctx;
    struct topology_job look = {.mode = TOPOLOGY_CHECK,
                                .n_objects = 1,
                                .facts = t->job.facts,
                                .hint = hint,
                                .done = on_looked};
    if (report->result != TOPOLOGY_OK)
        on_looked(t, report);
    else if (start(t, look) < 0)
        t->job.done(t->job.ctx, NULL);
}

/* The work queue's only flag is a single active consumer, for which the sidecar forwards to no short worker. */
static size_t list_arguments(struct short_topology *t)
{
    const struct shape *shape = &t->work.shape;
    size_t n = 0;
    for (const struct shape_extra *x = shape->extra; x < shape->extra + shape->n_extra; x++)
        if (x->kind != SHAPE_BOOL && !(t->is_classic && strcmp(x->name, "x-queue-type") == 0))
            t->args[n++] = (struct topology_arg){
                x->name, x->kind == SHAPE_TEXT ? shape_text(shape, x) : NULL, x->number};
    return n;
}

static int create(struct short_topology *t)
{
    const struct short_names *names = t->job.names;
    const struct topology_object objects[ARRAY_SIZE(t->objects)] = {
        {.kind = TOPOLOGY_QUEUE,
         .name = names->queue,
         .any_arguments = true,
         .creation = t->is_classic ? TOPOLOGY_AS_CLASSIC : TOPOLOGY_AS_DEFAULT,
         .args = t->args,
         .n_args = list_arguments(t)},
        {.kind = TOPOLOGY_EXCHANGE,
         .name = names->exchange,
         .type = "fanout",
         .auto_delete = true,
         .is_declared_first = true},
        {.kind = TOPOLOGY_BINDING, .name = names->queue, .type = names->exchange},
        {.kind = TOPOLOGY_QUEUE,
         .name = names->marker,
         .any_arguments = true,
         .creation = TOPOLOGY_AS_CLASSIC}};
    memcpy(t->objects, objects, sizeof objects);
    return start(t, (struct topology_job){.mode = TOPOLOGY_DECLARE,
                                          .n_objects = ARRAY_SIZE(objects),
                                          .expects_missing = true,
                                          .done = on_created});
}

/* If the API has failed, the comparison of the two queues notices a wrong node. */
static void on_placed(void *ctx, const struct err *why)
{
    struct short_topology *t = ctx;
    placement_free(t->placement);
    t->placement = NULL;
    if (create(t) < 0)
        t->job.done(t->job.ctx, NULL);
}

static int place_or_create(struct short_topology *t)
{
    struct placement_job job = {.management = t->job.management,
                                .queue = t->job.names->queue,
                                .node = queue_check_work_node(t->job.check),
                                .version = link_server_version(t->job.link),
                                .shape = &t->work.shape,
                                .done = on_placed,
                                .ctx = t};
    if (!t->is_classic || job.node == NULL)
        return create(t);
    /* The placement chooses its own. */
    (void)shape_remove(job.shape, "x-queue-leader-locator");
    (void)shape_remove(job.shape, "x-queue-master-locator");
    return placement_run(&job, &t->placement);
}

int short_topology_run(const struct short_topology_job *job, struct short_topology **out)
{
    struct short_topology *t = malloc(sizeof *t);
    if (t == NULL)
        return ERR_NOMEM;
    *t = (struct short_topology){.job = *job};
    int r = queue_check_work_shape(job->check, &t->work) ? 0 : ERR_INVALID;
    const struct shape_extra *type = shape_find(&t->work.shape, "x-queue-type");
    t->is_classic = type == NULL || strcmp(shape_text(&t->work.shape, type), "classic") == 0;
    if (r == 0)
        r = place_or_create(t);
    if (r < 0)
        short_topology_free(t);
    else
        *out = t;
    return r;
}

void short_topology_free(struct short_topology *t)
{
    if (t == NULL)
        return;
    placement_free(t->placement);
    topology_free(t->run);
    free(t);
}
