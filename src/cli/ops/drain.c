/* harbinger drain: nothing new comes in; --wait stays until what is there is done. */
#include "cli/common/cli.h"
#include "cli/common/grpc.h"
#include "cli/ops/commands.h"
#include "client/admin.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_EVERY (500 * MONO_MS)

const struct command_option cli_drain_options[] = {
    SERVER_OPTIONS,
    QUEUE_OPTIONS,
    {"json", NULL, "print one JSON object instead of text"},
    {"wait", NULL, "wait until no job is waiting or in flight"},
    {0},
};

struct left {
    uint64_t waiting, in_flight;
};

/* Asking again changes nothing, and says what is left. */
static int ask(struct server *s, struct left *out)
{
    HarbingerRpc__DrainResponse *r;
    struct hb_rpc_error e = {0};
    if (admin_drain(s->peer, &r, &e) != HB_RPC_OK)
        return server_failed(s, &e);
    *out = (struct left){r->waiting, r->in_flight};
    harbinger_rpc__drain_response__free_unpacked(r, NULL);
    return CLI_OK;
}

/* Progress is for people, so it goes where errors go. */
static int wait_for_it(struct server *s, struct left *l)
{
    struct left told = {UINT64_MAX, UINT64_MAX};
    int code = CLI_OK;
    while (code == CLI_OK && (l->waiting > 0 || l->in_flight > 0)) {
        if (l->waiting != told.waiting || l->in_flight != told.in_flight)
            fprintf(stderr, "%" PRIu64 " waiting, %" PRIu64 " in flight\n", l->waiting,
                    l->in_flight);
        told = *l;
        peer_sleep(s->peer, LOOK_EVERY);
        code = ask(s, l);
    }
    return code;
}

int cli_drain(struct server *s)
{
    const struct args *words = s->words;
    struct left l = {0};
    if (words->n_operands > 0)
        return args_usage(words, "unexpected argument '%s'", words->operands[0]);
    int code = ask(s, &l);
    if (code == CLI_OK && args_given(words, "wait"))
        code = wait_for_it(s, &l);
    if (code != CLI_OK)
        return code;
    if (args_given(words, "json"))
        printf("{\"draining\": true, \"waiting\": %" PRIu64 ", \"in_flight\": %" PRIu64 "}\n",
               l.waiting, l.in_flight);
    else
        printf("draining: %" PRIu64 " waiting, %" PRIu64 " in flight\n", l.waiting, l.in_flight);
    return CLI_OK;
}
