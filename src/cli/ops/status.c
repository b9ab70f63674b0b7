/* harbinger status: the levels, the totals, and the AMQP workers. */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/common/grpc.h"
#include "cli/common/http_get.h"
#include "cli/ops/commands.h"
#include "cli/ops/top.h"
#include "client/admin.h"
#include "io/os/clock.h"
#include "cli/common/answer.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

const struct command_option cli_status_options[] = {
    CONFIG_OPTION,
    SERVER_OPTIONS,
    QUEUE_OPTIONS,
    {"json", NULL, "print one JSON object instead of text"},
    {"watch", "[=SECONDS]", "refresh every 2 seconds, or every SECONDS"},
    {"http", "HOST:PORT", "the daemon's http.listen [that of the configuration]"},
    {0},
};

/* The totals, for both forms. */
#define TOTALS(X) \
    X(submitted)  \
    X(refused)    \
    X(acked)      \
    X(nacked) X(retried) X(leases_expired) X(ttl_expired) X(dropped_dead) X(learned) X(censored)

static json_t *client_json(const HarbingerRpc__AmqpClient *c)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:I, s:o, s:I, s:I, s:I}", "peer", c->peer, "user",
                     c->user, "product", c->product, "state", c->state, "channels",
                     (json_int_t)c->channels, "consumers", (json_int_t)c->consumers, "window",
                     c->window > 0 ? json_integer((json_int_t)c->window) : json_null(), "in_flight",
                     (json_int_t)c->in_flight, "delivered", (json_int_t)c->delivered, "held_bytes",
                     (json_int_t)c->held_bytes);
}

static int print_json(const HarbingerRpc__StatsResponse *s)
{
    json_t *levels = json_array(), *totals = json_object(), *clients = json_array();
    for (size_t i = 0; i < s->n_amqp_clients; i++)
        json_array_append_new(clients, client_json(s->amqp_clients[i]));
    for (size_t i = 0; i < s->n_levels; i++) {
        const HarbingerRpc__LevelStats *l = s->levels[i];
        json_array_append_new(levels,
                              json_pack("{s:I, s:I, s:I, s:I, s:I, s:f, s:f, s:f}", "waiting",
                                        (json_int_t)l->waiting, "promoted", (json_int_t)l->promoted,
                                        "oldest_wait_ms", (json_int_t)l->oldest_wait_ms, "pulls",
                                        (json_int_t)l->pulls, "promotions",
                                        (json_int_t)l->promotions, "clock_ms", l->clock_ms,
                                        "charged_ms", l->charged_ms, "average_ms", l->average_ms));
    }
#define TOTAL_JSON(name) json_object_set_new(totals, #name, json_integer((json_int_t)s->name));
    TOTALS(TOTAL_JSON)
#undef TOTAL_JSON
    json_t *all =
        json_pack("{s:I, s:I, s:I, s:b, s:o, s:o, s:I, s:o}", "waiting", (json_int_t)s->waiting,
                  "in_flight", (json_int_t)s->in_flight, "dead", (json_int_t)s->dead, "draining",
                  (int)s->draining, "levels", levels, "totals", totals, "amqp_connections",
                  (json_int_t)s->amqp_connections, "amqp_clients", clients);
    json_object_set_new(all, "queues", server_queues(s));
    json_object_set_new(all, "summary", json_pack("{s:s}", "state", s->state));
    json_object_set_new(all, "hold",
                        json_pack("{s:s, s:s, s:s}", "state", s->hold_state, "obstacle",
                                  s->hold_obstacle, "reason", s->hold_reason));
    int code = answer_dump(all, JSON_COMPACT);
    json_decref(all);
    return code;
}

static void print_level(size_t number, const HarbingerRpc__LevelStats *l)
{
    char age[32] = "-";
    if (l->waiting > 0)
        cli_format_age(l->oldest_wait_ms, age);
    printf("%5zu %10" PRIu64 " %10" PRIu64 " %10s %12" PRIu64 " %10" PRIu64 " %12.1f\n", number,
           l->waiting, l->promoted, age, l->pulls, l->promotions, l->clock_ms);
}

/* What a client says of itself, in a column. */
static void print_text(size_t width, const char *text)
{
    size_t columns = cli_print_string(text, 63);
    printf("%*s", (int)(columns < width ? width - columns + 1 : 1), "");
}

static void print_client(const HarbingerRpc__AmqpClient *c)
{
    char window[16] = "-";
    if (c->window > 0)
        snprintf(window, sizeof window, "%" PRIu32, c->window);
    print_text(24, c->peer);
    print_text(12, c->user);
    print_text(16, c->product);
    print_text(10, c->state);
    printf("%9" PRIu32 " %7s %9" PRIu32 " %10" PRIu64 " %10" PRIu64 "\n", c->consumers, window,
           c->in_flight, c->delivered, c->held_bytes);
}

static void print_clients(const HarbingerRpc__StatsResponse *s)
{
    if (s->amqp_connections == 0)
        return;
    printf("\n%-24s %-12s %-16s %-10s %9s %7s %9s %10s %10s\n", "AMQP client", "user", "product",
           "state", "consumers", "window", "in flight", "delivered", "bytes held");
    for (size_t i = 0; i < s->n_amqp_clients; i++)
        print_client(s->amqp_clients[i]);
    if (s->amqp_connections > s->n_amqp_clients)
        printf("and %" PRIu64 " more\n", s->amqp_connections - s->n_amqp_clients);
}

static void print_line(const char *label, const char *text, const char *obstacle)
{
    if (text[0] == '\0')
        return;
    fputs(label, stdout);
    cli_print_string(text, SIZE_MAX);
    fputs(obstacle[0] != '\0' ? ", obstacle " : "", stdout);
    cli_print_string(obstacle, SIZE_MAX);
    puts("");
}

static void print_queues(const HarbingerRpc__StatsResponse *s)
{
    for (size_t i = 0; i < s->n_queues; i++) {
        const HarbingerRpc__QueueStats *q = s->queues[i];
        answer_write_name(stdout, q->name, q->vhost);
        printf(": %" PRIu64 " waiting, %" PRIu64 " in flight\n", q->waiting, q->in_flight);
    }
    puts("The details are about the first queue; --queue NAME chooses another.\n");
}

static int print_table(const struct server *server, const HarbingerRpc__StatsResponse *s)
{
    if (s->n_queues > 1 && !args_given(server->words, "queue"))
        print_queues(s);
    printf("%s: %" PRIu64 " waiting, %" PRIu64 " in flight, %" PRIu64 " dead%s\n",
           server->client.address, s->waiting, s->in_flight, s->dead,
           s->draining ? ", draining" : "");
    print_line("state    ", s->state, "");
    print_line("proxy    ", s->hold_state, s->hold_obstacle);
    print_line("because  ", s->hold_reason, "");
    puts("");
    printf("%5s %10s %10s %10s %12s %10s %12s\n", "level", "waiting", "promoted", "oldest", "pulls",
           "promotions", "clock ms");
    for (size_t i = 0; i < s->n_levels; i++)
        print_level(i, s->levels[i]);
    puts("");
#define TOTAL_LINE(name) printf("%-16s %" PRIu64 "\n", #name, s->name);
    TOTALS(TOTAL_LINE)
#undef TOTAL_LINE
    print_clients(s);
    return CLI_OK;
}

static int over_http(const struct args *w)
{
    int code;
    struct err e = {0};
    if (args_given(w, "json")) {
        json_t *status = http_try_queue(w, "/status", &code, &e);
        if (status != NULL)
            answer_dump(status, JSON_COMPACT);
        json_decref(status);
    } else {
        code = top_once(w, &e);
    }
    if (code != CLI_OK)
        cli_failed(&e);
    return code;
}

static int print_once(struct server *server)
{
    const struct args *w = server->words;
    bool json = args_given(w, "json");
    HarbingerRpc__StatsResponse *s;
    struct hb_rpc_error e;
    if (server->peer == NULL)
        return over_http(w);
    if (admin_stats(server->peer, &s, &e) != HB_RPC_OK)
        return server_failed(server, &e);
    if (args_given(w, "watch") && !json && isatty(STDOUT_FILENO))
        fputs("\033[H\033[2J", stdout);
    int code = json ? print_json(s) : print_table(server, s);
    harbinger_rpc__stats_response__free_unpacked(s, NULL);
    return code;
}

/* The time between two looks, seconds where it has no unit; 0: one look. False when it is none, which has been said. */
static bool take_watch(const struct args *w, mono_t *out)
{
    const char *text = args_text(w, "watch", "0");
    char seconds[40];
    snprintf(seconds, sizeof seconds, "%ss", text[0] != '\0' ? text : "2");
    if (num_parse_duration(text, strlen(text), out) == 0 ||
        num_parse_duration(seconds, strlen(seconds), out) == 0)
        return true;
    args_usage(w, "--watch: '%s' is not a time such as 5 or 500ms", text);
    return false;
}

int cli_status(struct server *s)
{
    const struct args *w = s->words;
    mono_t every;
    if (!take_watch(w, &every))
        return CLI_USAGE;
    int code = server_is_named(w) && !args_given(w, "http") ? server_find(s) : CLI_OK;
    if (code == CLI_OK)
        code = print_once(s);
    while (every > 0 && code == CLI_OK && fflush(stdout) == 0) {
        clock_sleep_until(clock_now() + every);
        code = print_once(s);
    }
    return code;
}
