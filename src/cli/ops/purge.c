/*
 * harbinger purge: drops the jobs that wait, wherever they wait.
 *
 * RabbitMQ's own purge covers only ready messages, so it misses the jobs that Harbinger holds, has spilled or has
 * forwarded. The intake is purged first, because it would refill the later stage.
 */
#include "cli/common/cli.h"
#include "cli/common/grpc.h"
#include "cli/common/rabbit.h"
#include "cli/ops/commands.h"
#include "cli/ops/spill.h"
#include "client/admin.h"
#include "io/http/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HELD_JOBS "the jobs that harbingerd holds"

const struct command_option cli_purge_options[] = {
    RABBIT_OPTIONS,
    {"yes", NULL, "confirm that the jobs are to be dropped"},
    {"json", NULL, "print one JSON object: intake, spilled, work, held, complete, not_covered"},
    SERVER_OPTIONS,
    {0},
};

struct purge {
    const struct args *words;
    struct conf conf;
    struct rabbit rabbit;
    struct server server;
    char address[256]; /* of the daemon, as the configuration gives it */
    json_t *result;
    bool prints_json;
    bool has_spill_queues;
    uint64_t n_spilled; /* purged from them */
};

/* ---- the result ---- */

static void purged(struct purge *p, const char *member, uint64_t n, const char *stage,
                   const char *name)
{
    json_object_set_new(p->result, member, json_integer((json_int_t)n));
    if (!p->prints_json)
        printf("purged: %" PRIu64 " %s '%s'\n", n, stage, name);
}

static void not_covered(struct purge *p, const char *what, const char *why)
{
    json_array_append_new(json_object_get(p->result, "not_covered"),
                          json_pack("{s:s, s:o}", "what", what, "why", text_json(why)));
    if (p->prints_json)
        return;
    printf("not covered: %s: ", what);
    cli_print_text(why, strlen(why), SIZE_MAX);
    putchar('\n');
}

/* ---- RabbitMQ ---- */

static int rabbit_failed(struct purge *p, const char *what)
{
    not_covered(p, what, p->rabbit.why.msg);
    return p->rabbit.why.code == ERR_REFUSED ? CLI_FAILED : CLI_UNREACHABLE;
}

static void on_purged(void *ctx, const void *decoded)
{
    uint64_t *n = ctx;
    *n = ((const amqp_queue_purge_ok_t *)decoded)->message_count;
}

static bool purge_queue(struct purge *p, const char *queue, const char *member)
{
    amqp_queue_purge_t purge = {.queue = lib_bytes(text_of(queue))};
    uint64_t n = 0;
    if (!rabbit_call(&p->rabbit, AMQP_QUEUE_PURGE_METHOD, &purge, on_purged, &n))
        return false;
    purged(p, member, n, "from the queue", queue);
    return true;
}

/* The first lane exists if any does. A user who may not even see it has never spilled, unless spilling is on. */
static bool purge_spilled(struct purge *p)
{
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++) {
        char name[CONF_QUEUE_NAME_BYTES];
        struct queue_count count;
        uint64_t n = 0;
        conf_spill_queue_name(&p->conf, lane, name);
        if (!spill_count_one(&p->rabbit, name, &count))
            return lane == 0 && p->rabbit.refused_with == AMQP_ACCESS_REFUSED &&
                   !p->conf.spill.enabled;
        if ((lane == 0 || lane == SPILL_FIRST_TENANT) && !count.exists)
            break;
        p->has_spill_queues = true;
        amqp_queue_purge_t purge = {.queue = lib_bytes(text_of(name))};
        if (count.exists &&
            !rabbit_call(&p->rabbit, AMQP_QUEUE_PURGE_METHOD, &purge, on_purged, &n))
            return false;
        p->n_spilled += n;
    }
    return true;
}

static int purge_work(struct purge *p)
{
    if (p->conf.work.exchange[0] != '\0') {
        not_covered(p, "the queues behind work.exchange",
                    "Harbinger does not know their names; purge them at RabbitMQ");
        return CLI_FAILED;
    }
    if (!purge_queue(p, p->conf.work.queue, "work"))
        return rabbit_failed(p, "the work queue");
    not_covered(p, "jobs that harbingerd was about to forward",
                "if the work queue was full, run this command again");
    return CLI_OK;
}

/* ---- the daemon ---- */

/* The Unix socket comes first, because it needs no token. */
static void find_daemon(struct purge *p)
{
    const struct conf *c = &p->conf;
    const char *socket =
        strcmp(c->admin.socket, CONF_PATH_AUTO) == 0 ? SERVER_USUAL_SOCKET : c->admin.socket;
    const char *port = strrchr(c->rpc.listen, ':');
    if (port == NULL)
        return;
    if (access(socket, W_OK) == 0)
        snprintf(p->address, sizeof p->address, "unix:%s", socket);
    else if (strncmp(c->rpc.listen, "0.0.0.0:", 8) == 0)
        snprintf(p->address, sizeof p->address, "127.0.0.1%s", port);
    else if (strncmp(c->rpc.listen, "[::]:", 5) == 0)
        snprintf(p->address, sizeof p->address, "[::1]%s", port);
    else
        snprintf(p->address, sizeof p->address, "%s", c->rpc.listen);
}

static const char *if_set(const char *option)
{
    return option[0] != '\0' ? option : NULL;
}

/* Connects only with the first call, so a wrong command line is found before anything is purged. */
static int prepare_daemon(struct purge *p)
{
    struct hb_client_options configured = {0};
    if (args_said(p->words, "connect", "HARBINGER_CONNECT") == NULL) {
        find_daemon(p);
        if (p->address[0] == '\0')
            return CLI_OK;
        configured.address = p->address;
        if (strncmp(p->address, "unix:", 5) != 0) {
            configured.token_file = if_set(p->conf.admin.token_file);
            configured.ca_file = if_set(p->conf.rpc.certificate);
        }
    }
    int code = server_open(&p->server, p->words, &configured);
    if (code != CLI_OK || !p->conf.is_listed)
        return code;
    return server_set_queue(&p->server, p->conf.vhost, p->conf.intake.queue);
}

static int purge_held(struct purge *p)
{
    struct hb_rpc_error e = {0};
    uint64_t n = 0;
    if (p->server.peer == NULL) {
        not_covered(p, HELD_JOBS,
                    "rpc.listen is off; send queue.purge for the intake to proxy.listen instead");
        return CLI_UNREACHABLE;
    }
    if (admin_purge_intake(p->server.peer, p->conf.intake.queue, &n, &e) != HB_RPC_OK) {
        not_covered(p, HELD_JOBS, e.text);
        return server_exit_code(&e);
    }
    purged(p, "held", n, "from harbingerd at", p->server.client.address);
    not_covered(p, "the jobs that other replicas hold",
                "if there are any, run this command with --connect for each of them");
    return CLI_OK;
}

/* ---- the command ---- */

/* The spill queues refill the daemon, and the daemon may spill what it holds. So they are purged before and after it. */
static int purge_stages(struct purge *p)
{
    if (rabbit_open(&p->rabbit, &p->conf) < 0 || !purge_queue(p, p->conf.intake.queue, "intake"))
        return rabbit_failed(p, "any job, because the intake could not be purged");
    int spilled = purge_spilled(p) ? CLI_OK : rabbit_failed(p, "the spill queues");
    int code = p->conf.backend == CONF_BACKEND_HARBINGER ? purge_held(p) : purge_work(p);
    if (spilled == CLI_OK && p->has_spill_queues && !purge_spilled(p))
        spilled = rabbit_failed(p, "the spill queues");
    if (p->has_spill_queues)
        purged(p, "spilled", p->n_spilled, "from the spill queues of", p->conf.intake.queue);
    return code != CLI_OK ? code : spilled;
}

static int purge_and_report(struct purge *p)
{
    p->result = json_pack("{s:n, s:n, s:n, s:n, s:b, s:[]}", "intake", "spilled", "work", "held",
                          "complete", false, "not_covered");
    if (p->result == NULL)
        return cli_no_memory();
    int code = purge_stages(p);
    rabbit_close(&p->rabbit);
    json_object_set_new(p->result, "complete", json_boolean(code == CLI_OK));
    if (p->prints_json && json_dumpf(p->result, stdout, 0) == 0)
        putchar('\n');
    json_decref(p->result);
    if (code != CLI_OK)
        fputs("harbinger: the purge is incomplete\n", stderr);
    return code;
}

static int run(struct purge *p)
{
    if (!args_given(p->words, "yes"))
        return args_usage(p->words,
                          "this drops all waiting jobs of '%s' and cannot be undone: add --yes",
                          p->conf.intake.queue);
    int code = p->conf.backend == CONF_BACKEND_HARBINGER ? prepare_daemon(p) : CLI_OK;
    if (code == CLI_OK)
        code = purge_and_report(p);
    server_close(&p->server);
    return code;
}

int cli_purge(struct args *w)
{
    struct purge p = {.words = w, .prints_json = args_given(w, "json")};
    if (w->n_operands > 0)
        return args_usage(w,
                          "unexpected argument '%s': the configuration or --queue names the queue",
                          w->operands[0]);
    int code = queue_load_one(w, true, &p.conf);
    if (code == CLI_OK)
        code = run(&p);
    conf_fini(&p.conf);
    return code;
}
