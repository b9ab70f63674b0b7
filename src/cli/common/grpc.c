#include "cli/common/grpc.h"

#include "base/num.h"
#include "cli/common/cli.h"

#include <string.h>
#include <unistd.h>

#define DEFAULT_ADDRESS "127.0.0.1:50051"

const struct command_option server_options[] = {SERVER_OPTIONS, {0}};

static const char *usual_address(void)
{
    return access(SERVER_USUAL_SOCKET, W_OK) == 0 ? "unix:" SERVER_USUAL_SOCKET : DEFAULT_ADDRESS;
}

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

int server_open(struct server *s, const struct args *w, const struct hb_client_options *defaults)
{
    const char *address = said_or(w, "connect", "HARBINGER_CONNECT", defaults->address);
    *s = (struct server){
        .words = w,
        .client.address = address != NULL ? address : usual_address(),
        .client.ca_file = said_or(w, "ca-file", "HARBINGER_CA_FILE", defaults->ca_file),
        .client.server_name = args_text(w, "server-name", NULL),
        .client.token_file = said_or(w, "token-file", "HARBINGER_TOKEN_FILE", defaults->token_file),
        .usual = address == NULL,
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

int server_ask(const struct args *w)
{
    struct server s;
    int code = server_open(&s, w, &(struct hb_client_options){0});
    if (code == CLI_OK)
        code = queue_options_check(w);
    if (code == CLI_OK)
        code = server_set_queue(&s, args_text(w, "vhost", NULL), args_text(w, "queue", NULL));
    if (code == CLI_OK)
        code = w->command->over_grpc(&s);
    server_close(&s);
    return code;
}

int server_failed(const struct server *s, const struct hb_rpc_error *e)
{
    fprintf(stderr, "harbinger: %s\n", e->text);
    if (s->usual && e->status == HB_RPC_UNAVAILABLE)
        fputs("harbinger: this command needs a running harbingerd with backend: harbinger and "
              "rpc.listen set; give its address with --connect\n",
              stderr);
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
