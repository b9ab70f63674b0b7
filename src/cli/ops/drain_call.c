#include "cli/ops/drain_call.h"

#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/ops/caller.h"
#include "cli/ops/spill.h"

#include <stdlib.h>
#include <string.h>

static int refuse(int code, const char *instance, const char *why)
{
    fputs("harbinger: the daemon '", stderr);
    cli_write_text(stderr, instance, strlen(instance), SIZE_MAX);
    fprintf(stderr, "' was not drained: %s\n", why);
    return code;
}

/* Only the id tells daemons apart: `instance` is the host's name by default. An order to id 0 would reach them all. */
static int order(struct caller *c, const char *instance, uint64_t id)
{
    if (id == 0)
        return refuse(CLI_FAILED, instance, "it is of an older release; use --connect");
    if (!caller_count(c) || !caller_call(c, ROLL_EXPECTS_NOTHING))
        return spill_failed(c->rabbit);
    if (roll_find(&c->roll, id) != NULL && !caller_order(c, ROLL_DRAINS, id))
        return spill_failed(c->rabbit);
    const struct roll_answer *a = roll_find(&c->roll, id);
    if (a != NULL && a->has_obeyed)
        return CLI_OK;
    if (a != NULL && a->is_guarded)
        return refuse(CLI_FAILED, instance,
                      "it has admin.token_file or another RabbitMQ user; use that user, or "
                      "--connect and --token-file");
    return refuse(CLI_UNREACHABLE, instance,
                  c->problem[0] != '\0'
                      ? c->problem
                      : "it did not answer through RabbitMQ in time; see its log, "
                        "and check that this is its configuration");
}

static int call_about(const struct conf *all, const struct chosen_queue *queue,
                      const char *instance, uint64_t id)
{
    struct conf own;
    struct rabbit r;
    struct caller *c = NULL;
    int code = queue_conf(all, queue, &own);
    if (code != CLI_OK)
        return code;
    if (rabbit_open(&r, &own) < 0)
        code = spill_failed(&r);
    else
        code = (c = caller_new(&r, all)) != NULL ? order(c, instance, id) : cli_no_memory();
    caller_free(c);
    rabbit_close(&r);
    conf_fini(&own);
    return code;
}

/* A roll call is about a queue. Any that the daemon can hold will do, since the order applies to all.
 * The daemon has an id in each vhost, and *id is the one that goes with the queue. */
static bool choose_queue(const struct conf *all, const json_t *queues, struct chosen_queue *out,
                         uint64_t *id)
{
    for (size_t i = 0; i < json_array_size(queues); i++) {
        const json_t *q = json_array_get(queues, i);
        *out =
            (struct chosen_queue){.vhost = answer_text(q, "vhost"), .name = answer_text(q, "name")};
        *id = strtoull(answer_text(q, "replica_id"), NULL, 16);
        if (conf_has_queues(all))
            out->entry = conf_entry_for(all, out->vhost, out->name);
        if (strcmp(answer_text(q, "backend"), "harbinger") == 0 &&
            (conf_has_queues(all) ? out->entry != NULL : strcmp(out->name, all->intake.queue) == 0))
            return true;
    }
    return false;
}

int drain_by_call(const struct args *w, const json_t *status)
{
    struct conf all;
    struct conf_errors errors = {0};
    struct chosen_queue queue;
    uint64_t id = 0;
    const char *instance = answer_text(status, "instance");
    if (rabbit_conf(w, true, &all, &errors) < 0)
        return rabbit_conf_failed(&errors);
    int code = choose_queue(&all, json_object_get(status, "queues"), &queue, &id)
                   ? call_about(&all, &queue, instance, id)
                   : refuse(CLI_FAILED, instance,
                            "it holds none of the configuration's queues now; check that this is "
                            "its configuration, and if so, stop it with SIGTERM");
    conf_fini(&all);
    return code;
}
