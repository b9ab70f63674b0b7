/* harbinger pause and harbinger resume: they tell every replica to stop or go on handing out one kind of job. */
#include "cli/common/cli.h"
#include "cli/ops/caller.h"
#include "cli/ops/commands.h"
#include "cli/ops/spill.h"
#include "core/pipeline/key_name.h"

#include <inttypes.h>
#include <string.h>

const struct command_option cli_pause_options[] = {
    RABBIT_OPTIONS,
    {0},
};

/* The texts come from other processes. */
static void complain(const struct roll_answer *a, const char *what, const char *reason)
{
    char line[1200];
    (void)snprintf(line, sizeof line, "harbinger: '%s' %s%s", a->instance, what, reason);
    for (char *c = line; *c != '\0'; c++)
        if ((unsigned char)*c < ' ' || *c == 0x7f)
            *c = '?';
    fprintf(stderr, "%s\n", line);
}

static bool has_effect(const struct caller *c, const struct roll_answer *a)
{
    if (!a->has_obeyed)
        complain(
            a,
            "has refused; at most 64 kinds can be paused or resumed by command, so use max_running",
            "");
    else if (c->call.order == ROLL_PAUSES && a->obstacle[0] != '\0' &&
             strcmp(a->obstacle, "idle") != 0)
        complain(a,
                 "passes its workers to RabbitMQ, so the kind is paused there only once it holds "
                 "the queue: ",
                 a->reason);
    else
        return true;
    return false;
}

/* Whether no replica that has answered the latest call has had a job of its kind. */
static bool is_strange(const struct roll *roll)
{
    for (size_t i = 0; i < roll->n_answers; i++)
        if (roll->answers[i].kind != ROLL_KIND_IS_STRANGE)
            return false;
    return true;
}

static bool call(struct caller *c, enum roll_order order)
{
    c->call.order = order;
    return caller_count(c) && caller_call(c, ROLL_EXPECTS_NOTHING);
}

/* A name such as `shop/export` is a key, unless a job has had all of it as its kind. Returns false if RabbitMQ fails. */
static bool choose_kind(struct caller *c, const char *name)
{
    struct key key;
    struct text kind = key_name_kind(name, &key);
    bool fits =
        (size_t)snprintf(c->call.kind, sizeof c->call.kind, "%s", name) < sizeof c->call.kind;
    if (kind.n > 0 && fits && !call(c, ROLL_LOOKS_UP))
        return false;
    if (kind.n > 0 && is_strange(&c->roll))
        (void)snprintf(c->call.kind, sizeof c->call.kind, "%.*s", (int)kind.n, kind.p);
    return true;
}

static int report(const struct caller *c)
{
    const struct conf *conf = c->rabbit->conf;
    const struct roll *roll = &c->roll;
    bool pauses = c->call.order == ROLL_PAUSES, ok = c->problem[0] == '\0';
    uint64_t n_running = 0;
    if (!ok)
        fprintf(stderr, "harbinger: %s. max_running and SIGHUP work without that\n", c->problem);
    else if (roll_n_silent(roll) > 0)
        fprintf(
            stderr,
            "harbinger: %" PRIu32
            " of the queue's daemons did not answer; see their logs, and run the command again\n",
            roll_n_silent(roll));
    else if (roll->n_answers == 0)
        fputs("harbinger: no daemon serves this queue, so nothing was changed; set max_running to "
              "pause a kind from the start\n",
              stderr);
    ok = ok && roll->n_answers > 0 && roll_n_silent(roll) == 0;
    for (size_t i = 0; i < roll->n_answers; i++) {
        ok = has_effect(c, &roll->answers[i]) && ok;
        n_running += roll->answers[i].n_of_kind;
    }
    if (roll->n_answers > 0 && is_strange(roll))
        fputs("harbinger: warning: no job has had this kind so far; compare it with 'harbinger "
              "keys'\n",
              stderr);
    if (!ok)
        return CLI_FAILED;
    queue_print(&(struct chosen_queue){.vhost = conf->vhost, .name = conf->intake.queue});
    fputs(": '", stdout);
    cli_print_text(c->call.kind, strlen(c->call.kind), SIZE_MAX);
    printf("' is %s on %zu %s\n", pauses ? "paused" : "not paused", roll->n_answers,
           roll->n_answers == 1 ? "replica" : "replicas");
    if (pauses && n_running > 0)
        printf("workers still have %" PRIu64 " of its jobs\n", n_running);
    return CLI_OK;
}

static int tell_replicas(const struct conf *all, const struct conf *own, enum roll_order order,
                         const char *name)
{
    struct rabbit r;
    struct caller *c = NULL;
    int code;
    if (own->backend == CONF_BACKEND_RABBITMQ) {
        fprintf(stderr,
                "harbinger: '%s' has backend: rabbitmq, where RabbitMQ chooses each worker's next "
                "job. Pausing a kind needs backend: harbinger\n",
                own->intake.queue);
        return CLI_FAILED;
    }
    if (rabbit_open(&r, own) < 0) {
        code = spill_failed(&r);
    } else if ((c = caller_new(&r, all)) == NULL) {
        code = cli_no_memory();
    } else {
        code = choose_kind(c, name) && call(c, order) ? report(c) : spill_failed(&r);
    }
    caller_free(c);
    rabbit_close(&r);
    return code;
}

static int command(struct args *w, enum roll_order order)
{
    struct conf all, own = {0};
    struct key key;
    struct conf_errors errors = {0};
    if (w->n_operands > 1)
        return args_usage(w, "unexpected argument '%s'", w->operands[1]);
    const char *name = w->n_operands > 0 ? w->operands[0] : "";
    size_t n_of_key = key_name_kind(name, &key).n;
    if (name[0] == '\0' || (n_of_key > 0 ? n_of_key : strlen(name)) >= ROLL_KIND_BYTES)
        return args_usage(w,
                          "name a kind of 1 to 128 bytes, or a key as 'harbinger keys' shows it");
    if (rabbit_conf(w, true, &all, &errors) < 0)
        return rabbit_conf_failed(&errors);
    int code = queue_choose_one(w, &all, &own);
    if (code == CLI_OK)
        code = tell_replicas(&all, &own, order, name);
    conf_fini(&own);
    conf_fini(&all);
    return code;
}

int cli_pause(struct args *w)
{
    return command(w, ROLL_PAUSES);
}

int cli_resume(struct args *w)
{
    return command(w, ROLL_RESUMES);
}
