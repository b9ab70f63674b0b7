/* Commands that ask a Harbinger over gRPC: where the command line and the environment say that it is, and the connection. */
#ifndef HARBINGER_CLI_COMMON_GRPC_H
#define HARBINGER_CLI_COMMON_GRPC_H

#include "cli/common/args.h"
#include "cli/common/queue_choice.h"
#include "client/peer.h"

/* Where the systemd unit has admin.socket: who may open it needs no token. */
#define SERVER_USUAL_SOCKET "/run/harbinger/admin.sock"

/* The rows of such a command. */
#define SERVER_OPTIONS                                                                        \
    {"connect", "ADDRESS",                                                                    \
     "the daemon's rpc.listen as HOST:PORT, or its admin.socket as unix:PATH"},               \
        {"token-file", "FILE", "send the first line of FILE as a bearer token"},              \
        {"ca-file", "FILE", "use TLS, and trust the certificate authority in FILE"},          \
        {"server-name", "NAME", "the name to expect in the server's certificate [the host]"}, \
        {"timeout", "DURATION", "how long to wait for each answer [5s]"},                     \
    {                                                                                         \
        "version", NULL, "print the version"                                                  \
    }

extern const struct command_option server_options[]; /* these alone */

struct server {
    const struct args *words; /* of the command line */
    struct hb_client_options client;
    struct peer *peer; /* connects with the first call */
    bool usual;        /* nobody said where it is */
};

/* Prepares the connection. The address, ca_file and token_file of `defaults` apply where neither the
 * command line nor the environment gives one; they may be NULL, and must outlive `s`. Returns CLI_OK,
 * or an exit code after printing the reason. Call server_close in either case. */
int server_open(struct server *s, const struct args *w,
                const struct hb_client_options *defaults) MUST_CHECK;
void server_close(struct server *s);

/* Names the queue in all further calls. Either text may be NULL, and both must outlive `s`. Returns CLI_OK,
 * or an exit code after printing the reason. */
int server_set_queue(struct server *s, const char *vhost, const char *queue) MUST_CHECK;

/* Runs the command, w->command->over_grpc. An exit code. */
int server_ask(const struct args *w);

/* Says why a call failed, on standard error. The exit code for it. */
int server_failed(const struct server *s, const struct hb_rpc_error *e);
/* The exit code alone. */
int server_exit_code(const struct hb_rpc_error *e);

int cli_dlq_list(struct server *s);
int cli_dlq_purge(struct server *s);
int cli_dlq_redrive(struct server *s);
int cli_dlq_show(struct server *s);
int cli_drain(struct server *s);
int cli_status(struct server *s);

extern const struct command_option cli_dlq_list_options[];
extern const struct command_option cli_dlq_purge_options[];
extern const struct command_option cli_dlq_redrive_options[];
extern const struct command_option cli_dlq_show_options[];
extern const struct command_option cli_drain_options[];
extern const struct command_option cli_status_options[];

#endif
