#include "cli/ops/ask.h"

#include "cli/common/cli.h"

#include <assert.h>
#include <string.h>

static void on_count(void *ctx, const void *decoded)
{
    const amqp_queue_declare_ok_t *ok = decoded;
    *(struct queue_count *)ctx = (struct queue_count){true, ok->message_count, ok->consumer_count};
}

/* RabbitMQ also answers 404 for a queue whose node is down. Such a queue may well hold jobs. */
bool ask_count(struct rabbit *r, const char *queue, struct queue_count *out)
{
    amqp_queue_declare_t declare = {.queue = lib_string(queue), .passive = true};
    *out = (struct queue_count){0};
    return rabbit_call(r, AMQP_QUEUE_DECLARE_METHOD, &declare, on_count, out) ||
           (r->refused_with == AMQP_NOT_FOUND && strstr(r->why.msg, "- no queue '") != NULL);
}

static void on_topology(void *ctx, const struct topology_report *report)
{
    *(bool *)ctx = true;
}

bool ask_facts(struct rabbit *r, const char *queue, struct queue_facts *out)
{
    struct topology_object object = {.kind = TOPOLOGY_QUEUE, .name = queue, .any_arguments = true};
    bool done = false;
    struct topology_job job = {.mode = TOPOLOGY_CHECK,
                               .objects = &object,
                               .n_objects = 1,
                               .facts = out,
                               .done = on_topology,
                               .ctx = &done};
    struct topology *t = NULL;
    bool asked =
        topology_run(r->link, &job, &t) == 0 && rabbit_run(r, &done, r->conf->amqp.confirm_timeout);
    topology_free(t);
    return asked;
}

struct outcome {
    size_t n_open;
    bool done, lost;
};

static void on_checked(void *ctx, bool lost)
{
    struct outcome *outcome = ctx;
    outcome->lost |= lost;
    outcome->done = --outcome->n_open == 0;
}

enum ask_end ask_check_facts(struct rabbit *r, struct check_run_job jobs[], size_t n,
                             mono_t limit_for)
{
    struct outcome outcome = {.n_open = n};
    struct check_run *runs[ASK_MOST_AT_ONCE] = {};
    bool done = true;
    assert(n > 0 && n <= ASK_MOST_AT_ONCE);
    for (size_t i = 0; i < n && done; i++) {
        jobs[i].link = r->link;
        jobs[i].done = on_checked;
        jobs[i].ctx = &outcome;
        done = management_new(r->base, jobs[i].check_facts->conf, &jobs[i].management) == 0 &&
               check_run_start(&jobs[i], &runs[i]) == 0;
    }
    done = done && rabbit_run(r, &outcome.done, limit_for);
    for (size_t i = 0; i < n; i++) {
        check_run_free(runs[i]);
        management_free(jobs[i].management);
    }
    return !done ? ASK_UNANSWERED : outcome.lost ? ASK_LOST : ASK_ANSWERED;
}

int ask_exit_code(const struct rabbit *r)
{
    return r->why.code == ERR_REFUSED ? CLI_FAILED : CLI_UNREACHABLE;
}

int ask_failed(const struct rabbit *r)
{
    cli_failed(&r->why);
    return ask_exit_code(r);
}
