#include "queue/placement.h"

#include "check/settings.h"

#include <stdio.h>
#include <stdlib.h>

struct placement {
    struct placement_job job;
    char node[256];
    struct management_call *call;
};

static void on_created(void *ctx, const struct management_answer *a)
{
    struct placement *p = ctx;
    p->job.done(p->job.ctx, &a->why);
}

static int create(struct placement *p)
{
    const struct placement_job *job = &p->job;
    bool is_from_4 = server_version_at_least(job->version, 4, 0);
    shape_add(job->shape, is_from_4 ? "x-queue-leader-locator" : "x-queue-master-locator",
              "client-local", 0);
    struct settings settings;
    if (!settings_of_shape(TOPOLOGY_CLASSIC, job->shape, job->version, &settings))
        return ERR_NOMEM;
    json_t *body = json_pack("{s:b, s:s, s:O}", "durable", true, "node", p->node, "arguments",
                             settings.arguments);
    struct management_path path = {"queues", job->queue, ""};
    int r = body != NULL ? management_put(job->management, &path, body, on_created, p, &p->call)
                         : ERR_NOMEM;
    json_decref(body);
    settings_fini(&settings);
    return r;
}

static void on_nodes(void *ctx, const struct management_answer *a)
{
    struct placement *p = ctx;
    struct err why = a->why;
    bool is_cluster = json_array_size(a->body) > 1;
    management_call_free(p->call);
    p->call = NULL;
    int r = is_cluster ? create(p) : 0;
    if (r < 0)
        (void)err_plain(&why, r);
    if (p->call == NULL)
        p->job.done(p->job.ctx, &why);
}

int placement_run(const struct placement_job *job, struct placement **out)
{
    struct placement *p = malloc(sizeof *p);
    if (p == NULL)
        return ERR_NOMEM;
    *p = (struct placement){.job = *job};
    (void)snprintf(p->node, sizeof p->node, "%s", job->node);
    struct management_path nodes = {.kind = "nodes?columns=name"};
    int r = management_ask(job->management, &nodes, on_nodes, p, &p->call);
    if (r < 0)
        free(p);
    else
        *out = p;
    return r;
}

void placement_free(struct placement *p)
{
    if (p == NULL)
        return;
    management_call_free(p->call);
    free(p);
}
