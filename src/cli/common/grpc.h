/* Commands that ask a Harbinger over gRPC: where it is, and the connection. */
#ifndef HARBINGER_CLI_COMMON_GRPC_H
#define HARBINGER_CLI_COMMON_GRPC_H

#include "cli/common/daemon_ports.h"
#include "cli/common/queue_choice.h"
#include "client/admin.h"
#include "client/peer.h"

#include <jansson.h>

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

extern const struct command_option server_options[]; /* these and -c */

struct server {
    const struct args *words; /* of the command line */
    struct hb_client_options client;
    struct peer *peer; /* NULL until server_open; connects with the first call */
};

/* The functions that open a server return CLI_OK, or an exit code after printing the reason. `s` begins as zero, with its
 * `words` set. Call server_close in either case. */

/* Prepares the connection. `port` applies where neither the command line nor the environment says otherwise, and must
 * outlive `s`. */
int server_open(struct server *s, const struct daemon_port *port) MUST_CHECK;
/* Opens the daemon that --connect names, or else the configuration's, for the queue of --queue and --vhost. s->peer stays
 * NULL if the configuration has neither a socket that this user can open nor a gRPC port. */
int server_find(struct server *s) MUST_CHECK;
void server_close(struct server *s);

/* Names the queue in all further calls. Either text may be NULL, and both must outlive `s`. Returns CLI_OK,
 * or an exit code after printing the reason. */
int server_set_queue(struct server *s, const char *vhost, const char *queue) MUST_CHECK;

/* Returns a new array of the daemon's queues, with `name`, `vhost`, `waiting` and `in_flight`. The first is the one that
 * answers the calls. */
json_t *server_queues(const HarbingerRpc__StatsResponse *stats);

/* Whether --connect or HARBINGER_CONNECT gives the address. */
bool server_is_named(const struct args *w);

/* Runs the command, w->command->over_grpc, with a server that is not open yet. An exit code. */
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
