/* harbinger bypass: records a bypass in RabbitMQ, and waits until every replica has acted on it. */
#include "cli/common/cli.h"
#include "cli/ops/caller.h"
#include "cli/ops/commands.h"
#include "cli/ops/marker.h"
#include "cli/ops/spill.h"
#include "config/bypass.h"
#include "io/os/clock.h"

#include <inttypes.h>
#include <string.h>

#define ROUND_PAUSE    (100 * MONO_MS)
#define PROGRESS_EVERY (1 * MONO_S)

const struct command_option cli_bypass_options[] = {
    RABBIT_OPTIONS,
    {"off", NULL, "end the bypass, so that Harbinger orders the queue again"},
    {"timeout", "SECONDS", "how long to wait for the replicas [60]"},
    {0},
};

struct switching {
    struct rabbit rabbit;
    struct caller *caller;
    enum peer_query_expectation expects;
    mono_t timeout;
    uint64_t n_spilled, n_paused; /* the first includes the second */
    struct buf told;              /* the latest progress that was printed */
};

static bool turns_on(const struct switching *s)
{
    return s->expects == PEER_QUERY_EXPECTS_BYPASS;
}

/* ---- who is not done ---- */

static int describe_answer(const struct switching *s, const struct peer_answer *a, struct buf *out)
{
    if (turns_on(s) && a->is_blind)
        return buf_printf(out,
                          "'%s' may not read the marker; grant its user configure on names that "
                          "begin with " CONF_BYPASS_MARKER "\n",
                          a->instance);
    if (a->is_bypassed != turns_on(s))
        return buf_printf(out, "'%s' has not read the marker yet\n", a->instance);
    return buf_printf(out, "'%s' is %s, and holds %" PRIu32 " waiting jobs\n", a->instance,
                      a->state, a->n_waiting);
}

/* Writes one line for each thing that the command waits for. */
static int describe(const struct switching *s, struct buf *out)
{
    const struct peer_answers *answers = &s->caller->answers;
    uint32_t n_silent = peer_answers_n_silent(answers);
    int r = 0;
    for (size_t i = 0; r == 0 && i < answers->n_answers; i++)
        if (!peer_answer_meets(&answers->answers[i], s->expects))
            r = describe_answer(s, &answers->answers[i], out);
    if (r == 0 && n_silent > 0)
        r = buf_printf(out, "no answer from %" PRIu32 " of the queue's daemons\n", n_silent);
    if (r == 0 && s->n_spilled > 0)
        r = buf_printf(out, "%" PRIu64 " jobs are in spill queues\n", s->n_spilled);
    if (r == 0 && s->n_paused > 0)
        r = buf_printf(
            out, "%" PRIu64 " of them belong to paused kinds; 'harbinger resume' returns them\n",
            s->n_paused);
    return r;
}

/* Progress is for people, so it goes where errors go. The names come from other processes. */
static void print_lines(const char *prefix, const struct buf *lines)
{
    bool begins = true;
    for (size_t i = 0; i < lines->n; i++) {
        unsigned char c = (unsigned char)lines->p[i];
        fputs(begins ? prefix : "", stderr);
        begins = c == '\n';
        fputc(begins || (c >= ' ' && c != 0x7f) ? c : '?', stderr);
    }
}

static void print_progress(struct switching *s)
{
    struct buf lines = {0};
    if (describe(s, &lines) == 0 && !text_equal(buf_text(&lines), buf_text(&s->told)))
        print_lines("waiting: ", &lines);
    buf_fini(&s->told);
    s->told = lines;
}

static void print_fixes(const struct switching *s)
{
    const struct caller *c = s->caller;
    if (link_is_blocked(s->rabbit.link))
        fprintf(stderr, "harbinger: %s\n", c->problem);
    else if (c->problem[0] != '\0')
        fprintf(stderr,
                "harbinger: %s. A daemon also reads the marker when it starts and on SIGHUP, and "
                "'harbinger top' shows its state\n",
                c->problem);
    else if (peer_answers_n_silent(&c->answers) > 0)
        fprintf(stderr,
                "harbinger: a silent daemon is frozen, is older than this command, or cannot use "
                "'%s'; the consumers of '%s' at RabbitMQ show its address. Stop it, or see its "
                "log\n",
                c->exchange, c->answers.reports_queue);
    else if (s->n_spilled > 0 && c->answers.n_answers == 0)
        fputs("harbinger: no daemon runs; 'harbinger spill restore' moves them back\n", stderr);
}

static void print_what_stays(const struct switching *s)
{
    fputs(turns_on(s) ? "harbinger: jobs may still wait outside the queue. The bypass stays "
                        "recorded: run the command again to wait for it, or end it with --off\n"
                      : "harbinger: the marker is removed, but a daemon may still bypass the "
                        "queue for a few seconds\n",
          stderr);
}

static int fail(const struct switching *s)
{
    struct buf lines = {0};
    if (describe(s, &lines) == 0)
        print_lines("harbinger: ", &lines);
    buf_fini(&lines);
    print_fixes(s);
    print_what_stays(s);
    return CLI_FAILED;
}

static int fail_at_rabbitmq(const struct switching *s)
{
    int code = ask_failed(&s->rabbit);
    print_what_stays(s);
    return code;
}

static int succeed(const struct switching *s)
{
    const struct conf *c = s->rabbit.conf;
    const struct peer_answers *answers = &s->caller->answers;
    uint64_t n_running = 0;
    for (size_t i = 0; i < answers->n_answers; i++)
        n_running += answers->answers[i].n_running;
    queue_print(&(struct chosen_queue){.vhost = c->vhost, .name = c->intake.queue});
    fputs(turns_on(s) ? " is bypassed" : " is not bypassed", stdout);
    if (answers->n_answers == 0)
        puts("; no daemon serves it now");
    else
        printf(" on %zu %s%s\n", answers->n_answers,
               answers->n_answers == 1 ? "replica" : "replicas",
               turns_on(s) ? "; all waiting jobs are in RabbitMQ" : "");
    if (turns_on(s) && n_running > 0)
        printf("workers have not yet acknowledged %" PRIu64 " of the jobs from Harbinger\n",
               n_running);
    return CLI_OK;
}

/* ---- switching ---- */

/* Spill queues exist only if the first one does, or the first one of the paused kinds. A daemon without the permission for
 * them has never spilled. */
static bool count_spilled(struct switching *s)
{
    struct rabbit *r = &s->rabbit;
    struct spill_queues spill = {0};
    struct queue_count first;
    conf_spill_queue_name(r->conf, 0, spill.names[0]);
    conf_spill_queue_name(r->conf, SPILL_FIRST_PAUSED, spill.names[SPILL_FIRST_PAUSED]);
    if (!ask_count(r, spill.names[0], &first) ||
        (!first.exists && !ask_count(r, spill.names[SPILL_FIRST_PAUSED], &first)))
        return r->refused_with == AMQP_ACCESS_REFUSED && !r->conf->spill.enabled;
    bool is_counted = !first.exists || spill_count(r, &spill);
    s->n_spilled = spill.ready;
    s->n_paused = 0;
    for (unsigned lane = SPILL_FIRST_PAUSED; lane < SPILL_QUEUES; lane++)
        s->n_paused += spill.lanes[lane].ready;
    return is_counted;
}

static bool is_hopeless(const struct switching *s)
{
    const struct peer_answers *answers = &s->caller->answers;
    return s->caller->problem[0] != '\0' || (answers->n_answers == 0 && answers->n_consumers == 0);
}

/* Without a call, nothing shows that no daemon runs: one may have a reports queue of its own. */
static int await_replicas(struct switching *s)
{
    static const bool never = false;
    mono_t start = clock_now(), told_at = start;
    for (;;) {
        bool is_counted = caller_count(s->caller); /* the call goes out in any case */
        if (!caller_call(s->caller, s->expects) || !is_counted)
            return fail_at_rabbitmq(s);
        bool are_done = peer_answers_meets(&s->caller->answers, s->expects);
        if (turns_on(s) && s->caller->problem[0] != '\0')
            return fail(s);
        if (are_done && turns_on(s) && !count_spilled(s))
            return fail_at_rabbitmq(s);
        if (are_done && s->n_spilled == 0)
            return succeed(s);
        mono_t now = clock_now();
        if (is_hopeless(s) || now - start >= s->timeout)
            return fail(s);
        if (now - told_at >= PROGRESS_EVERY) {
            print_progress(s);
            told_at = now;
        }
        if (!rabbit_run(&s->rabbit, &never, are_done ? PROGRESS_EVERY : ROUND_PAUSE) &&
            s->rabbit.lost)
            return fail_at_rabbitmq(s);
    }
}

static int marker_failed(const struct rabbit *r)
{
    int code = ask_failed(r);
    if (r->refused_with == AMQP_ACCESS_REFUSED)
        fputs("harbinger: nothing was changed. Grant the user in amqp.uri configure, write and "
              "read on names that begin with " CONF_BYPASS_MARKER "\n",
              stderr);
    return code;
}

static int switch_queue(struct switching *s, const struct conf *all, const struct conf *own)
{
    struct rabbit *r = &s->rabbit;
    const char *queue = own->intake.queue;
    if (own->backend == CONF_BACKEND_SIDECAR) {
        fprintf(stderr,
                "harbinger: '%s' has backend: sidecar, which cannot be bypassed. Its waiting jobs "
                "are in RabbitMQ already, in the work queue; stop harbingerd to keep new ones in "
                "the intake\n",
                queue);
        return CLI_FAILED;
    }
    int code = caller_open(r, all, own, &s->caller);
    if (code == CLI_OK) {
        bool is_recorded = turns_on(s) ? marker_set(r, queue) : marker_remove(r, queue);
        code = is_recorded ? await_replicas(s) : marker_failed(r);
    }
    caller_free(s->caller);
    rabbit_close(r);
    buf_fini(&s->told);
    return code;
}

/* ---- listing ---- */

/* Covers the queues from `first` on that are in its vhost, over one connection. */
static int list_vhost(const struct conf *all, const struct queue_choice *choice, size_t first)
{
    struct conf own;
    struct rabbit r;
    bool has_any = false, is_set;
    int code = queue_conf(all, &choice->v[first], &own);
    if (code != CLI_OK)
        return code;
    bool ok = rabbit_open(&r, &own) == 0 && marker_read(&r, NULL, &has_any);
    for (const struct chosen_queue *q = &choice->v[first];
         ok && has_any && q < choice->v + choice->n; q++) {
        if (strcmp(q->vhost, own.vhost) != 0)
            continue;
        ok = marker_read(&r, q->name, &is_set);
        if (ok && is_set) {
            queue_print(q);
            puts(" is bypassed");
        }
    }
    code = ok ? CLI_OK : marker_failed(&r);
    rabbit_close(&r);
    conf_fini(&own);
    return code;
}

static int list(const struct conf *all, const struct queue_choice *choice)
{
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < choice->n; i++) {
        size_t first = 0;
        while (strcmp(choice->v[first].vhost, choice->v[i].vhost) != 0)
            first++;
        if (first == i)
            code = list_vhost(all, choice, i);
    }
    if (choice->omits_globs)
        fputs("harbinger: queues that only a match entry covers are left out; RabbitMQ lists an "
              "exchange " CONF_BYPASS_MARKER ".QUEUE for each bypass\n",
              stderr);
    return code;
}

/* ---- the command ---- */

static int take_arguments(struct args *w, struct switching *s)
{
    uint64_t seconds = 60;
    if (w->n_operands > 1)
        return args_usage(w, "unexpected argument '%s'", w->operands[1]);
    if (w->n_operands == 1 && args_given(w, "queue"))
        return args_usage(w, "name the queue only once");
    if (w->n_operands == 1)
        args_set(w, "queue", w->operands[0]);
    if (args_given(w, "off") && !args_given(w, "queue"))
        return args_usage(w, "--off needs the name of a queue");
    if (!args_number(w, "timeout", 1, 86400, &seconds))
        return CLI_USAGE;
    s->timeout = (mono_t)seconds * MONO_S;
    s->expects = args_given(w, "off") ? PEER_QUERY_EXPECTS_NO_BYPASS : PEER_QUERY_EXPECTS_BYPASS;
    return CLI_OK;
}

int cli_bypass(struct args *w)
{
    struct switching s = {0};
    struct conf all, own = {0};
    struct queue_choice choice;
    int code = take_arguments(w, &s);
    if (code != CLI_OK)
        return code;
    if (!rabbit_load(w, true, &all))
        return CLI_FAILED;
    code = queue_choose(w, &all, &choice);
    if (code == CLI_OK && !args_given(w, "queue"))
        code = list(&all, &choice);
    else if (code == CLI_OK && (code = queue_conf(&all, &choice.v[0], &own)) == CLI_OK)
        code = switch_queue(&s, &all, &own);
    conf_fini(&own);
    queue_choice_fini(&choice);
    conf_fini(&all);
    return code;
}
