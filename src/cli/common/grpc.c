#include "cli/common/grpc.h"

#include "base/num.h"
#include "cli/common/cli.h"

#include <string.h>
#include <unistd.h>

#define DEFAULT_ADDRESS "127.0.0.1:50051"

/* Where the systemd unit has admin.socket: who may open it needs no token. */
#define DEFAULT_SOCKET "/run/harbinger/admin.sock"

const struct command_option server_options[] = {SERVER_OPTIONS, {0}};

static const char *usual_address(void)
{
    return access(DEFAULT_SOCKET, W_OK) == 0 ? "unix:" DEFAULT_SOCKET : DEFAULT_ADDRESS;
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

int server_ask(const struct args *w)
{
    const char *address = args_said(w, "connect", "HARBINGER_CONNECT");
    struct server s = {
        .words = w,
        .client.address = address != NULL ? address : usual_address(),
        .client.ca_file = args_said(w, "ca-file", "HARBINGER_CA_FILE"),
        .client.server_name = args_text(w, "server-name", NULL),
        .client.token_file = args_said(w, "token-file", "HARBINGER_TOKEN_FILE"),
        .usual = address == NULL,
    };
    if (!take_timeout(w, &s.client.timeout_ms))
        return CLI_USAGE;
    s.peer = peer_new(&s.client);
    if (s.peer == NULL)
        return cli_no_memory();
    int code = w->command->over_grpc(&s);
    peer_free(s.peer);
    return code;
}

int server_failed(const struct server *s, const struct hb_rpc_error *e)
{
    fprintf(stderr, "harbinger: %s\n", e->text);
    if (s->usual && e->status == HB_RPC_UNAVAILABLE)
        fputs("harbinger: this asks a harbingerd with backend: harbinger; --connect says where it "
              "is\n",
              stderr);
    switch (e->status) {
    case HB_RPC_UNAVAILABLE:
    case HB_RPC_DEADLINE_EXCEEDED: return CLI_UNREACHABLE;
    case HB_RPC_NOT_FOUND: return CLI_NOT_FOUND;
    default: return CLI_FAILED;
    }
}
