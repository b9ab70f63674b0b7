#include "cli/common/grpc.h"

#include "base/num.h"
#include "cli/common/cli.h"
#include "client/admin.h"

#include <string.h>

const struct command_option server_options[] = {CONFIG_OPTION, SERVER_OPTIONS, {0}};

/* False when it is none, which has been said. */
static bool take_timeout(const struct args *w, int64_t *out_ms)
{
    const char *text = args_text(w, "timeout", "5s");
    mono_t ns;
    if (num_parse_duration(text, strlen(text), &ns) < 0 || ns < MONO_MS) {
        args_usage(w, "--timeout: '%s' is not a time such as 500ms", text);
        return false;
    }
    *out_ms = ns / MONO_MS;
    return true;
}

static const char *said_or(const struct args *w, const char *option, const char *variable,
                           const char *otherwise)
{
    const char *said = args_said(w, option, variable);
    return said != NULL ? said : otherwise;
}

static const struct daemon_port no_port;

bool server_is_named(const struct args *w)
{
    return args_said(w, "connect", "HARBINGER_CONNECT") != NULL;
}

int server_open(struct server *s, const struct daemon_port *port)
{
    const struct args *w = s->words;
    if (server_is_named(w))
        port = &no_port;
    const char *name = port->server_name[0] != '\0' ? port->server_name : NULL;
    s->client = (struct hb_client_options){
        .address = said_or(w, "connect", "HARBINGER_CONNECT", port->address),
        .ca_file = said_or(w, "ca-file", "HARBINGER_CA_FILE", port->certificate),
        .server_name = args_text(w, "server-name", name),
        .token_file = said_or(w, "token-file", "HARBINGER_TOKEN_FILE", port->token_file),
    };
    if (!take_timeout(w, &s->client.timeout_ms))
        return CLI_USAGE;
    s->peer = peer_new(&s->client);
    return s->peer != NULL ? CLI_OK : cli_no_memory();
}

void server_close(struct server *s)
{
    if (s->peer != NULL)
        peer_free(s->peer);
    s->peer = NULL;
}

/* HTTP/2 lets a server drop a header whose value has a space at either end. The call would then reach
 * the default queue. */
static bool fits_metadata(const char *name)
{
    return name == NULL || (name[0] != ' ' && name[strlen(name) - 1] != ' ');
}

int server_set_queue(struct server *s, const char *vhost, const char *queue)
{
    if (!fits_metadata(vhost) || !fits_metadata(queue))
        return args_usage(s->words, "gRPC cannot carry a name that begins or ends with a space");
    peer_set_queue(s->peer, vhost, queue);
    return CLI_OK;
}

json_t *server_queues(const HarbingerRpc__StatsResponse *stats)
{
    json_t *all = json_array();
    for (size_t i = 0; i < stats->n_queues; i++) {
        const HarbingerRpc__QueueStats *q = stats->queues[i];
        json_array_append_new(all, json_pack("{s:s, s:s, s:I, s:I}", "name", q->name, "vhost",
                                             q->vhost, "waiting", (json_int_t)q->waiting,
                                             "in_flight", (json_int_t)q->in_flight));
    }
    return all;
}

static int open_for_queue(struct server *s, const struct daemon_port *port)
{
    const struct args *w = s->words;
    int code = server_open(s, port);
    return code != CLI_OK
               ? code
               : server_set_queue(s, args_text(w, "vhost", NULL), args_text(w, "queue", NULL));
}

int server_find(struct server *s)
{
    struct err e = {0};
    if (server_is_named(s->words))
        return open_for_queue(s, &no_port);
    const struct daemon_ports *d = daemon_find(s->words, &e);
    if (d == NULL)
        return cli_failed(&e);
    if (d->problem.code != 0) {
        (void)cli_failed(&d->problem);
        return CLI_UNREACHABLE;
    }
    return d->grpc.address[0] != '\0' ? open_for_queue(s, &d->grpc) : CLI_OK;
}

int server_ask(const struct args *w)
{
    struct server s = {.words = w};
    int code = take_timeout(w, &s.client.timeout_ms) ? queue_options_check(w) : CLI_USAGE;
    if (code == CLI_OK)
        code = w->command->over_grpc(&s);
    server_close(&s);
    return code;
}

int server_failed(const struct server *s, const struct hb_rpc_error *e)
{
    fprintf(stderr, "harbinger: %s\n", e->text);
    return server_exit_code(e);
}

int server_exit_code(const struct hb_rpc_error *e)
{
    switch (e->status) {
    case HB_RPC_UNAVAILABLE:
    case HB_RPC_DEADLINE_EXCEEDED: return CLI_UNREACHABLE;
    case HB_RPC_NOT_FOUND: return CLI_NOT_FOUND;
    default: return CLI_FAILED;
    }
}
