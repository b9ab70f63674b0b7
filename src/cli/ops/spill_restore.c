/*
 * harbinger spill restore and harbinger work restore: they move jobs back into the intake.
 *
 * A job leaves its queue only after RabbitMQ has confirmed it in the intake. A kill can therefore duplicate one
 * batch, and loses nothing. SIGINT and SIGTERM let the batch finish.
 *
 * A worker that consumes the intake directly gets the job's routing key, properties, headers and remaining TTL, and
 * the copy's headers besides. A daemon uses those to restore the exchange, the arrival time and the failed attempts.
 */
#include "base/num.h"
#include "check/inquiry.h"
#include "cli/common/cli.h"
#include "cli/ops/commands.h"
#include "cli/ops/sender.h"
#include "cli/ops/spill_reader.h"
#include "io/amqp/codec.h"
#include "io/amqp/copier.h"
#include "io/amqp/header_names.h"
#include "io/amqp/uri.h"
#include "io/os/clock.h"
#include "io/os/timer.h"

#include <inttypes.h>
#include <signal.h>
#include <unistd.h>

enum { USUAL_BATCH = 100, LARGEST_BATCH = 1000 };

const struct command_option cli_spill_restore_options[] = {
    RABBIT_OPTIONS,
    {"batch", "N", "jobs moved at a time, and held in memory per spill queue; 1 to 1000 [100]"},
    {"delete", NULL, "delete the spill queues once they are empty"},
    {"ignore-limit", NULL, "continue even if the queue's length limit may drop jobs"},
    {0},
};

const struct command_option cli_work_restore_options[] = {
    RABBIT_OPTIONS,
    {"batch", "N", "jobs moved at a time, and held in memory; 1 to 1000 [100]"},
    {"ignore-limit", NULL, "continue even if the queue's length limit may drop jobs"},
    {0},
};

struct restore {
    struct conf conf;
    struct rabbit rabbit;
    struct spill_queues queues;
    struct spill_reader *reader;
    struct copier *copier;
    struct copier_stats stats; /* as of the latest batch */
    uint16_t batch;
    unsigned only; /* the lanes, as for spill_restore_resumed; 0 for all spill queues */
    uint64_t n_moved;
    bool is_idle; /* the copier has no job */
    char login[256];
    bool from_work_queue, ignores_limit, is_interrupted;
    mono_t shown_at;
    struct err why; /* it has stopped early */

    /* The intake. */
    struct queue_facts facts;
    bool rejects_when_full;
    struct queue_count count; /* before the current batch */
    uint64_t room_jobs, room_bytes;
};

/* ---- the intake's rules ---- */

static void take_rules(struct restore *r, const struct evidence *e)
{
    struct settings s;
    if (evidence_settings(e, r->conf.intake.queue, &s)) {
        r->facts = settings_facts(&s);
        r->rejects_when_full =
            queue_rejects_when_full(r->facts.type, settings_text(&s, "overflow"));
    }
    settings_fini(&s);
    if (!r->facts.policies_known)
        fprintf(
            stderr,
            "harbinger: the queue's %s cannot be seen (%s), so a length limit or a TTL that they "
            "set is not taken into account\n",
            r->facts.arguments_known ? "policies" : "arguments and policies",
            e->no_management.code != 0 ? e->no_management.msg
                                       : "the management API does not show them");
}

static bool learn_rules(struct restore *r)
{
    struct evidence e;

    evidence_init(&e, &r->conf);
    struct inquiry_job job = {.evidence = &e, .topology = true, .own_queues = true};
    bool learned = ask_evidence(&r->rabbit, job, ASK_PATIENCE) != ASK_UNANSWERED && e.has_topology;
    if (learned)
        take_rules(r, &e);
    else
        err_set(&r->why, ERR_LOST, "RabbitMQ has not shown the queue's rules");

    evidence_fini(&e);
    return learned;
}

/* ---- room in the intake ---- */

static bool stop(struct restore *r, const struct err *why)
{
    if (r->why.code == 0)
        r->why = *why;
    return false;
}

static bool stop_without_memory(struct restore *r)
{
    err_plain(&r->why, ERR_NOMEM);
    return false;
}

static bool stop_when_full(struct restore *r, const char *limit)
{
    err_set(&r->why, ERR_REFUSED, "the queue has reached its %s. Run this command again when %s",
            limit, "workers have made room");
    return false;
}

/* AMQP does not tell a queue's bytes. They are known only from the moment when it was empty. */
static bool measure_room(struct restore *r)
{
    struct queue_number jobs = r->facts.max_length, bytes = r->facts.max_length_bytes;
    if (!ask_count(&r->rabbit, r->conf.intake.queue, &r->count))
        return stop(r, &r->rabbit.why);
    if (!r->count.exists) {
        err_set(&r->why, ERR_REFUSED, "the queue does not exist; declare it first");
        return false;
    }
    r->room_jobs = r->batch;
    if (jobs.is_set && !r->ignores_limit && jobs.value - r->count.ready < (int64_t)r->room_jobs)
        r->room_jobs = jobs.value > r->count.ready ? (uint64_t)(jobs.value - r->count.ready) : 0;
    if (!bytes.is_set || r->rejects_when_full || r->ignores_limit)
        r->room_bytes = UINT64_MAX;
    else if (r->count.ready == 0)
        r->room_bytes = (uint64_t)bytes.value;
    return r->room_jobs > 0 || stop_when_full(r, "length limit");
}

static bool stop_at_bytes(struct restore *r)
{
    err_set(&r->why, ERR_REFUSED,
            "the queue's max-length-bytes could drop jobs. Run this command again when workers "
            "have emptied the queue");
    return false;
}

/* An unseen limit with drop-head shows only in a queue that does not grow. */
static bool has_grown(struct restore *r, uint64_t n_moved)
{
    struct queue_count before = r->count;
    if (!measure_room(r))
        return false;
    if (r->facts.policies_known || r->ignores_limit || r->facts.message_ttl_ms.is_set ||
        before.consumers + r->count.consumers > 0 || r->count.ready >= before.ready + n_moved)
        return true;
    err_set(
        &r->why, ERR_REFUSED,
        "the queue has %" PRIu64 " jobs fewer than it should, so a policy's length limit may have "
        "dropped them. Set management.uri, or add --ignore-limit if they expired or were fetched",
        before.ready + n_moved - r->count.ready);
    return false;
}

/* ---- moving ---- */

static bool has_expiration(const struct spilled *job)
{
    struct props props = message_props(job->message);
    return props_text(&props, PROP_EXPIRATION).p != NULL;
}

static void on_copied(void *ctx, void *cookie, enum copier_result result)
{
    struct restore *r = ctx;
    struct spilled *job = cookie;
    r->stats = copier_stats(r->copier);
    r->is_idle = copier_pending(r->copier) == 0;
    job->is_moved = result == COPIER_COPIED;
    r->n_moved += job->is_moved;
    if (r->stats.cause == COPIER_FULL)
        stop_when_full(r, "length limit, or has failed");
    else if (!job->is_moved && r->why.code == 0)
        err_set(&r->why, ERR_REFUSED, "%s",
                r->stats.cause == COPIER_FRAME
                    ? "the headers do not fit into a frame of amqp.frame_max"
                    : copier_problem(r->copier));
}

static bool put(struct restore *r, struct spilled *job)
{
    struct copier_item item = {.message = job->message,
                               .history = job->history,
                               .queue_ttl_ms = r->facts.message_ttl_ms,
                               .is_bare = job->is_plain,
                               .cookie = job};
    item.history.generation = copy_next_generation(job->history.generation);
    return copier_put(r->copier, &item) == 0 || stop_without_memory(r);
}

/* A copier that still has jobs is freed, because the reader is about to free them. */
static void await_copies(struct restore *r)
{
    struct err why;
    r->is_idle = copier_pending(r->copier) == 0;
    if (sender_await(&r->rabbit, &r->is_idle, &why))
        return;
    stop(r, &why);
    copier_free(r->copier, NULL);
    r->copier = NULL;
}

/* Returns the number of published jobs that cannot expire. */
static uint64_t publish_batch(struct restore *r)
{
    struct spilled *job;
    uint64_t n_lasting = 0;
    for (uint64_t n = 0; n < r->room_jobs && (job = spill_reader_peek(r->reader)) != NULL; n++) {
        if (job->message->n_body > r->room_bytes) {
            if (n == 0)
                stop_at_bytes(r);
            break;
        }
        r->room_bytes -= job->message->n_body;
        n_lasting += !has_expiration(job);
        spill_reader_take(r->reader);
        if (!put(r, job))
            break;
    }
    await_copies(r);
    return n_lasting;
}

static void show_progress(struct restore *r)
{
    bool is_terminal = isatty(STDERR_FILENO);
    if (clock_now() - r->shown_at < (is_terminal ? MONO_S / 4 : 5 * MONO_S))
        return;
    r->shown_at = clock_now();
    fprintf(stderr, "%" PRIu64 " of %" PRIu64 "%c", r->n_moved, r->queues.ready,
            is_terminal ? '\r' : '\n');
}

/* Returns whether another batch follows. */
static bool move_batch(struct restore *r)
{
    if (!spill_reader_fill(r->reader))
        return stop(r, &r->rabbit.why);
    if (spill_reader_peek(r->reader) == NULL)
        return false;
    uint64_t n_lasting = publish_batch(r);
    if (!spill_reader_acknowledge(r->reader))
        return stop(r, &r->rabbit.why);
    show_progress(r);
    if (r->why.code != 0)
        return false;
    if (r->is_interrupted) {
        err_set(&r->why, ERR_REFUSED, "interrupted. Run this command again to go on");
        return false;
    }
    bool goes_on = has_grown(r, n_lasting);
    if (r->n_moved == r->queues.ready && r->room_jobs == 0)
        r->why = (struct err){0}; /* the last job has just fitted */
    return goes_on;
}

static void on_signal(evutil_socket_t signal, short what, void *ctx)
{
    struct restore *r = ctx;
    r->is_interrupted = true;
}

static void move_all(struct restore *r)
{
    struct event *signals[] = {evsignal_new(r->rabbit.base, SIGINT, on_signal, r),
                               evsignal_new(r->rabbit.base, SIGTERM, on_signal, r)};
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
        if (signals[i] != NULL)
            event_add(signals[i], NULL);
    r->shown_at = clock_now();
    r->reader = spill_reader_new(&r->rabbit, &r->queues, r->login, r->batch);
    if (r->reader == NULL)
        stop_without_memory(r);
    while (r->reader != NULL && move_batch(r))
        continue;
    spill_reader_free(r->reader);
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
        timer_free(signals[i]);
}

/* Nothing is consumed until publishing is known to work, because a quorum queue counts each return. */
static void restore(struct restore *r)
{
    struct copier_options options = {
        .link = r->rabbit.link,
        .queue = r->conf.intake.queue,
        .login = r->login,
        .impersonate = true, /* the first job of another user shows whether that is so */
        .may_declare = r->conf.amqp.topology == CONF_TOPOLOGY_DECLARE,
        .command_window = r->batch,
        .window_bytes = UINT64_MAX,
        /* Longer than await_copies, for this timeout ends the connection. */
        .confirm_timeout_for = 2 * r->conf.amqp.confirm_timeout,
    };
    struct copier_events events = {.done = on_copied, .ctx = r};
    if (!learn_rules(r) || !measure_room(r))
        return;
    if (r->room_bytes == 0 && r->count.ready > 0)
        stop_at_bytes(r);
    else if (copier_new(&options, &events, &r->copier) < 0)
        stop_without_memory(r);
    else if (sender_can_publish(&r->rabbit, options.queue, &r->why))
        move_all(r);
    copier_free(r->copier, NULL);
}

/* ---- the command ---- */

static bool count_work_queue(struct rabbit *r, struct spill_queues *out)
{
    *out = (struct spill_queues){.is_work_queue = true};
    snprintf(out->names[0], sizeof out->names[0], "%s", r->conf->work.queue);
    if (!ask_count(r, out->names[0], &out->lanes[0]))
        return false;
    out->ready = out->lanes[0].ready;
    out->consumers = out->lanes[0].consumers;
    return true;
}

static bool count_source(struct restore *r, struct spill_queues *out)
{
    if (r->from_work_queue)
        return count_work_queue(&r->rabbit, out);
    bool ok = spill_count(&r->rabbit, out);
    for (unsigned k = 0; r->only != 0 && k < SPILL_QUEUES; k++) {
        if (r->only & spill_pause_bit(k))
            continue;
        out->ready -= out->lanes[k].ready;
        out->consumers -= out->lanes[k].consumers;
        out->lanes[k] = (struct queue_count){0};
    }
    return ok;
}

static int report(struct restore *r)
{
    struct spill_queues now;
    uint64_t left = r->queues.ready - r->n_moved;
    printf("restored: %" PRIu64 "\n", r->n_moved);
    if (r->stats.n_misrouted > 0)
        printf("%" PRIu64 " of them have the queue's name as their routing key, because this user "
               "cannot publish through the exchange " COPIES_EXCHANGE_PREFIX "QUEUE\n",
               r->stats.n_misrouted);
    if (r->stats.n_other_user > 0)
        printf("%" PRIu64 " of them have their user_id in the header " COPY_PREFIX
               "-user-id, because this user is no impersonator\n",
               r->stats.n_other_user);
    if (r->why.code == 0 && r->n_moved + left > 0) {
        if (!count_source(r, &now))
            return ask_failed(&r->rabbit);
        left = now.ready;
        if (left > 0)
            err_set(&r->why, ERR_REFUSED,
                    "more jobs have come meanwhile. Stop harbingerd, and run this command again");
    }
    if (r->why.code == 0)
        return CLI_OK;
    printf("left: %" PRIu64 "\n", left);
    fflush(stdout);
    err_prefix(&r->why, "'%.100s'", r->conf.intake.queue);
    cli_failed(&r->why);
    return r->why.code == ERR_LOST || r->why.code == ERR_TIMEOUT ? CLI_UNREACHABLE : CLI_FAILED;
}

/* Sets r->why if somebody else uses the queues. A daemon would forward the jobs again, and it shows at the reports queue. */
static bool find_users(struct restore *r)
{
    struct queue_count reports = {0};
    bool may_forward = r->from_work_queue && r->conf.backend == CONF_BACKEND_RABBITMQ;
    if (may_forward && !ask_count(&r->rabbit, r->conf.reports.queue, &reports))
        return false;
    if (reports.consumers > 0)
        err_set(&r->why, ERR_REFUSED,
                "a harbingerd consumes '%.100s' and would forward the jobs again, so nothing was "
                "moved. Stop it first",
                r->conf.reports.queue);
    else if (r->queues.consumers > 0 && r->from_work_queue)
        err_set(
            &r->why, ERR_REFUSED,
            "'%.100s' has workers, so nothing was moved. Stop them, or let them finish its jobs",
            r->conf.work.queue);
    else if (r->queues.consumers > 0)
        err_set(&r->why, ERR_REFUSED,
                "the spill queues of '%.100s' have consumers, so nothing was moved. Stop every "
                "harbingerd that serves this queue, or leave the jobs to it",
                r->conf.intake.queue);
    return true;
}

static int run(struct restore *r, bool deletes)
{
    struct uri uri;
    if (uri_parse(r->conf.amqp.uri.v[0], &uri, &r->why) < 0)
        return cli_failed(&r->why);
    snprintf(r->login, sizeof r->login, "%s", uri.user);
    explicit_bzero(&uri, sizeof uri);
    r->conf.amqp.frame_max = CODEC_FRAME_MOST; /* whatever was spilled must fit */
    if (r->from_work_queue && r->conf.work.exchange[0] != '\0') {
        err_set(&r->why, ERR_REFUSED,
                "with work.exchange the jobs are in your own queues, so there is nothing to move");
        return cli_failed(&r->why);
    }
    if (rabbit_open(&r->rabbit, &r->conf) < 0 || !count_source(r, &r->queues) || !find_users(r))
        return ask_failed(&r->rabbit);
    if (r->why.code != 0)
        return cli_failed(&r->why);
    if (r->queues.ready > 0)
        restore(r);
    int code = report(r);
    return code == CLI_OK && deletes ? spill_delete(&r->rabbit) : code;
}

static int command(struct args *w, bool from_work_queue)
{
    struct restore r = {.from_work_queue = from_work_queue,
                        .ignores_limit = args_given(w, "ignore-limit")};
    const char *given = args_text(w, "batch", NULL);
    uint64_t batch = USUAL_BATCH;
    if (given != NULL &&
        (num_parse_u64(given, strlen(given), &batch) < 0 || batch == 0 || batch > LARGEST_BATCH))
        return args_usage(w, "--batch: expected a number from 1 to %d", LARGEST_BATCH);
    r.batch = (uint16_t)batch;
    int code = queue_load_one(w, true, &r.conf);
    if (code == CLI_OK)
        code = run(&r, !from_work_queue && args_given(w, "delete"));
    rabbit_close(&r.rabbit);
    conf_fini(&r.conf);
    return code;
}

int spill_restore_resumed(const struct conf *conf, unsigned lanes)
{
    struct restore r = {.conf = *conf,
                        .batch = USUAL_BATCH,
                        .only = lanes}; /* it owns nothing of the configuration */
    int code = run(&r, false);
    rabbit_close(&r.rabbit);
    return code;
}

int cli_spill_restore(struct args *w)
{
    return command(w, false);
}

int cli_work_restore(struct args *w)
{
    return command(w, true);
}
