/*
 * harbinger dlq: the dead letters of the proxy backend. list has a line for each, show one of them, redrive has them live
 * again, purge drops them for good, when --yes says so.
 */
#include "base/num.h"
#include "cli/common/cli.h"
#include "cli/common/grpc.h"
#include "cli/common/served_queues.h"
#include "cli/ops/commands.h"
#include "client/admin.h"
#include "io/grpc/harbinger.pb-c.h"
#include "io/http/json.h"
#include "cli/common/answer.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define PAGE          100 /* what the server gives at most */
#define DEFAULT_LIMIT 20
#define DETAILS_BYTES 60

/* The id among the words, "" where one of the options says which ones instead; NULL: neither or both, or an empty id, which
 * would mean all of them to the server. */
static const char *choice(const struct args *w, int n_options)
{
    const char *id = w->n_operands > 0 ? w->operands[0] : "";
    bool one = w->n_operands + n_options == 1;
    return one && (n_options == 1 || id[0] != '\0') ? id : NULL;
}

/* A call that names no queue is about the daemon's default queue. A failure is left to the command's own call. */
static void name_other_queues(const struct server *s)
{
    HarbingerRpc__StatsResponse *stats;
    struct hb_rpc_error e;
    if (args_given(s->words, "queue") || admin_stats(s->peer, &stats, &e) != HB_RPC_OK)
        return;
    json_t *queues = server_queues(stats);
    served_queues_name_others(queues);
    json_decref(queues);
    harbinger_rpc__stats_response__free_unpacked(stats, NULL);
}

static int find_daemon(struct server *s)
{
    int code = server_find(s);
    if (code == CLI_OK && s->peer != NULL)
        name_other_queues(s);
    if (code != CLI_OK || s->peer != NULL)
        return code;
    fprintf(
        stderr,
        "harbinger: dead letters are jobs that were submitted over gRPC, and %s has no rpc.listen, "
        "and no admin.socket that you can open. "
        "For jobs from RabbitMQ, use 'harbinger parked list'. For another daemon, use -c or "
        "--connect\n",
        daemon_conf_name(s->words));
    return CLI_UNREACHABLE;
}

static const char *reason_of(HarbingerRpc__DlqReason reason)
{
    switch (reason) {
    case HARBINGER_RPC__DLQ_REASON__DLQ_MAX_RETRIES_EXCEEDED: return "max_retries";
    case HARBINGER_RPC__DLQ_REASON__DLQ_TTL_EXPIRED: return "ttl_expired";
    case HARBINGER_RPC__DLQ_REASON__DLQ_PROCESSING_ERROR: return "processing_error";
    default: return "unknown";
    }
}

/* Asks for at most `limit` of them from `offset` on and calls `each`, until it says false. *total is how many there are.
 * An exit code. */
static int walk(struct server *s, uint64_t offset, uint64_t limit, uint64_t *total,
                bool (*each)(void *ctx, const HarbingerRpc__DlqEntry *d), void *ctx)
{
    bool more = true;
    while (more && limit > 0 && offset <= INT32_MAX) {
        HarbingerRpc__InspectDlqResponse *page;
        struct hb_rpc_error e;
        int32_t n = (int32_t)minimum(limit, PAGE);
        if (admin_inspect(s->peer, n, (int32_t)offset, &page, &e) != HB_RPC_OK)
            return server_failed(s, &e);
        *total = page->total_size;
        for (size_t i = 0; i < page->n_entries && more; i++)
            more = each(ctx, page->entries[i]);
        /* An answer may be cut short by its size: only one without entries is the end. */
        more = more && page->n_entries > 0;
        offset += page->n_entries;
        limit -= minimum(page->n_entries, limit);
        harbinger_rpc__inspect_dlq_response__free_unpacked(page, NULL);
    }
    return CLI_OK;
}

/* NULL when memory is short. A payload that is no UTF-8 stands in "payload_hex". */
static json_t *describe(const HarbingerRpc__DlqEntry *d)
{
    json_t *headers = json_object();
    for (size_t i = 0; i < d->n_headers; i++) {
        json_t *name = text_json(d->headers[i]->key);
        if (name != NULL)
            json_object_set_new(headers, json_string_value(name), text_json(d->headers[i]->value));
        json_decref(name);
    }
    json_t *out = json_pack("{s:o, s:s, s:o, s:I, s:I, s:o}", "id", text_json(d->message_id),
                            "reason", reason_of(d->reason), "details", text_json(d->details),
                            "failures", (json_int_t)d->retry_count, "age_ms",
                            (json_int_t)d->dlq_age_ms, "headers", headers);
    text_json_payload(out, d->payload.data, d->payload.len);
    return out;
}

/* ---- list ---- */

const struct command_option cli_dlq_list_options[] = {
    CONFIG_OPTION,
    SERVER_OPTIONS,
    QUEUE_OPTIONS,
    {"json", NULL, "print one JSON object instead of text"},
    {"limit", "N", "list at most N dead letters [20]"},
    {"offset", "N", "skip the first N dead letters"},
    {0},
};

struct dlq_listing {
    bool json, any;
};

static bool print_line(void *ctx, const HarbingerRpc__DlqEntry *d)
{
    struct dlq_listing *l = ctx;
    char age[32];
    if (l->json) {
        json_t *one = describe(d);
        fputs(l->any ? ",\n" : "", stdout);
        l->any = true;
        bool done = json_dumpf(one, stdout, JSON_COMPACT) == 0;
        json_decref(one);
        return done;
    }
    if (!l->any)
        printf("%-28s %-16s %8s %10s %10s  %s\n", "id", "reason", "failures", "age", "bytes",
               "details");
    l->any = true;
    cli_format_age(d->dlq_age_ms, age);
    printf("%-28s %-16s %8" PRIu32 " %10s %10zu  ", d->message_id, reason_of(d->reason),
           d->retry_count, age, d->payload.len);
    cli_print_string(d->details, DETAILS_BYTES);
    puts("");
    return true;
}

int cli_dlq_list(struct server *s)
{
    const struct args *words = s->words;
    struct dlq_listing l = {.json = args_given(words, "json")};
    uint64_t total = 0, offset = 0, limit = DEFAULT_LIMIT;
    if (!args_number(words, "limit", 1, INT32_MAX, &limit) ||
        !args_number(words, "offset", 0, INT32_MAX, &offset))
        return CLI_USAGE;
    int code = find_daemon(s);
    if (code != CLI_OK)
        return code;
    if (l.json)
        fputs("{\"entries\": [", stdout);
    code = walk(s, offset, limit, &total, print_line, &l);
    if (code != CLI_OK)
        return code;
    if (l.json)
        printf("], \"total\": %" PRIu64 "}\n", total);
    else
        printf("%s%" PRIu64 " dead letters in all\n", l.any ? "\n" : "", total);
    return CLI_OK;
}

/* ---- show: there is no call for one, so the list is walked ---- */

const struct command_option cli_dlq_show_options[] = {
    CONFIG_OPTION, SERVER_OPTIONS,
    QUEUE_OPTIONS, {"json", NULL, "print one JSON object instead of text"},
    {0},
};

struct dlq_search {
    const char *id;
    bool json, found;
    int code; /* of printing it */
};

static void print_entry(const HarbingerRpc__DlqEntry *d)
{
    char age[32];
    cli_format_age(d->dlq_age_ms, age);
    printf("id        %s\nreason    %s\ndetails   ", d->message_id, reason_of(d->reason));
    cli_print_string(d->details, SIZE_MAX);
    printf("\nfailures  %" PRIu32 "\nage       %s\n", d->retry_count, age);
    for (size_t i = 0; i < d->n_headers; i++) {
        fputs("header    ", stdout);
        cli_print_string(d->headers[i]->key, SIZE_MAX);
        fputs(": ", stdout);
        cli_print_string(d->headers[i]->value, SIZE_MAX);
        puts("");
    }
    printf("payload   %zu bytes\n", d->payload.len);
    cli_print_text((const char *)d->payload.data, d->payload.len, SIZE_MAX);
    puts("");
}

static bool print_if_it(void *ctx, const HarbingerRpc__DlqEntry *d)
{
    struct dlq_search *s = ctx;
    if (strcmp(d->message_id, s->id) != 0)
        return true;
    s->found = true;
    if (!s->json) {
        print_entry(d);
        return false;
    }
    json_t *one = describe(d);
    s->code = answer_dump(one, JSON_COMPACT);
    json_decref(one);
    return false;
}

int cli_dlq_show(struct server *s)
{
    struct dlq_search it = {.id = choice(s->words, 0), .json = args_given(s->words, "json")};
    uint64_t total = 0;
    if (it.id == NULL)
        return args_usage(s->words,
                          "name a dead letter by its id; 'harbinger dlq list' shows the ids");
    int code = find_daemon(s);
    if (code == CLI_OK)
        code = walk(s, 0, UINT64_MAX, &total, print_if_it, &it);
    if (code != CLI_OK)
        return code;
    if (it.found)
        return it.code;
    fprintf(stderr, "harbinger: there is no dead letter '%s' at %s\n", it.id, s->client.address);
    return CLI_NOT_FOUND;
}

/* ---- redrive and purge ---- */

const struct command_option cli_dlq_redrive_options[] = {
    CONFIG_OPTION,
    SERVER_OPTIONS,
    QUEUE_OPTIONS,
    {"limit", "N", "redrive the oldest N dead letters"},
    {"all", NULL, "select all dead letters"},
    {0},
};

int cli_dlq_redrive(struct server *s)
{
    const struct args *w = s->words;
    const char *id = choice(w, args_given(w, "all") + args_given(w, "limit"));
    struct hb_rpc_error e;
    uint64_t n = 0, limit = 0;
    if (id == NULL)
        return args_usage(w, "give exactly one of an id, --all and --limit");
    if (!args_number(w, "limit", 1, INT32_MAX, &limit))
        return CLI_USAGE;
    int code = find_daemon(s);
    if (code != CLI_OK)
        return code;
    if (admin_redrive(s->peer, id, (uint32_t)limit, &n, &e) != HB_RPC_OK)
        return server_failed(s, &e);
    printf("redriven: %" PRIu64 "\n", n);
    return CLI_OK;
}

const struct command_option cli_dlq_purge_options[] = {
    CONFIG_OPTION,
    SERVER_OPTIONS,
    QUEUE_OPTIONS,
    {"all", NULL, "select all dead letters"},
    {"yes", NULL, "confirm the deletion"},
    {0},
};

int cli_dlq_purge(struct server *s)
{
    const char *id = choice(s->words, args_given(s->words, "all"));
    struct hb_rpc_error e;
    uint64_t n = 0;
    if (id == NULL)
        return args_usage(s->words, "give either an id or --all");
    if (!args_given(s->words, "yes"))
        return args_usage(s->words, "this cannot be undone: add --yes to confirm");
    int code = find_daemon(s);
    if (code != CLI_OK)
        return code;
    if (admin_purge(s->peer, id, &n, &e) != HB_RPC_OK)
        return server_failed(s, &e);
    printf("purged: %" PRIu64 "\n", n);
    return CLI_OK;
}
