#include "check/check_run.h"
#include "io/os/timer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct check_run {
    struct check_run_job job;
    struct event *step;
    bool lost;

    struct topology *topology;
    struct topology_object objects[TOPOLOGY_OF_MAX];

    uint64_t untried;
    struct probe_call *probe;

    struct management_path question;
    struct management_call *call;
};

static void schedule(struct check_run *i)
{
    timer_soon(i->step);
}

/* ---- the topology ---- */

static void on_topology(void *ctx, const struct topology_report *report)
{
    struct check_run *i = ctx;
    struct check_facts *e = i->job.check_facts;
    snprintf(e->unmet, sizeof e->unmet, "%.*s", (int)strcspn(report->unmet, "\n"), report->unmet);
    i->lost = report->result == TOPOLOGY_LOST;
    e->has_topology = !i->lost;
    topology_free(i->topology);
    i->topology = NULL;
    schedule(i);
}

/* The objects are asked for without the configured arguments, so that all of their own are learned. */
static int ask_topology(struct check_run *i)
{
    struct check_facts *e = i->job.check_facts;
    struct topology_job job = {.mode = TOPOLOGY_CHECK,
                               .objects = i->objects,
                               .n_objects = e->wanted.n,
                               .facts = e->wanted.facts,
                               .found = e->found,
                               .done = on_topology,
                               .ctx = i};
    for (size_t at = 0; at < e->wanted.n; at++) {
        i->objects[at] = e->wanted.objects[at];
        i->objects[at].any_arguments = true;
        i->objects[at].n_args = 0;
        if (i->objects[at].kind == TOPOLOGY_EXCHANGE && !i->objects[at].optional)
            i->objects[at].type = NULL;
    }
    e->has_topology = false;
    return topology_run(i->job.link, &job, &i->topology);
}

/* ---- probes ---- */

static void on_probed(void *ctx)
{
    struct check_run *i = ctx;
    probe_call_free(i->probe);
    i->probe = NULL;
    schedule(i);
}

/* Whether the management API can change which probe this need calls for. */
static bool depends_on_api(enum need need)
{
    return need == NEED_WRITE_COPIES || need == NEED_READ_NEW_WORK || need == NEED_COUNT_SHORT ||
           (need >= NEED_COUNT_UNLISTED && need < NEED_CREATE_SPILL);
}

/* A probe that is repeated keeps its old result until the new one arrives. */
static void send_next_probe(struct check_run *i)
{
    const struct check_facts *e = i->job.check_facts;
    const char *readable = e->is_quiet ? e->conf->intake.queue : NULL;
    for (enum need need = 0; need < N_NEEDS && i->probe == NULL; need++) {
        struct probe next, *slot = &i->job.check_facts->probes[need];
        if ((i->untried & UINT64_C(1) << need) == 0 || (i->call != NULL && depends_on_api(need)))
            continue;
        i->untried &= ~(UINT64_C(1) << need);
        bool needed = check_facts_probe_for(i->job.check_facts, need, &next);
        if (!needed || strcmp(slot->name, next.name) != 0 || slot->kind != next.kind)
            *slot = next;
        if (needed && probe_send(i->job.link, slot, readable, on_probed, i, &i->probe) < 0)
            slot->result = PROBE_UNANSWERED;
    }
}

/* ---- the management API ---- */

static void on_answer(void *ctx, const struct management_answer *a)
{
    struct check_run *i = ctx;
    check_facts_take_answer(i->job.check_facts, &i->question, a);
    management_call_free(i->call);
    i->call = NULL;
    schedule(i);
}

static void ask_next_question(struct check_run *i)
{
    struct check_facts *e = i->job.check_facts;
    if (i->call != NULL || !check_facts_next_question(e, i->job.own_queues, &i->question))
        return;
    int r = management_ask(i->job.management, &i->question, on_answer, i, &i->call);
    if (r < 0)
        err_plain(&e->no_management, r);
}

/* ---- life cycle ---- */

static void on_step(evutil_socket_t fd, short what, void *ctx)
{
    struct check_run *i = ctx;
    if (!i->lost) {
        ask_next_question(i);
        send_next_probe(i);
    }
    if (i->call == NULL && i->probe == NULL)
        i->job.done(i->job.ctx, i->lost);
}

int check_run_start(const struct check_run_job *job, struct check_run **out)
{
    struct check_run *i = malloc(sizeof *i);
    if (i == NULL)
        return ERR_NOMEM;
    *i = (struct check_run){.job = *job, .untried = job->needs};
    job->check_facts->version = link_server_version(job->link);
    job->check_facts->cluster = link_cluster_name(job->link);
    job->check_facts->skips_statistics = job->skips_statistics;
    if (job->is_poll)
        check_facts_forget_queues(job->check_facts);
    else
        check_facts_forget_answers(job->check_facts);
    i->step = event_new(link_base(job->link), -1, 0, on_step, i);
    int r = i->step == NULL ? ERR_NOMEM : job->topology ? ask_topology(i) : 0;
    if (r < 0) {
        check_run_free(i);
        return r;
    }
    if (!job->topology)
        schedule(i);
    *out = i;
    return 0;
}

void check_run_free(struct check_run *i)
{
    if (i == NULL)
        return;
    topology_free(i->topology);
    probe_call_free(i->probe);
    management_call_free(i->call);
    timer_free(i->step);
    free(i);
}
