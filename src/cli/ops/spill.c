/* harbinger spill status, and counting and deleting spill queues. */
#include "cli/ops/spill.h"

#include "cli/common/cli.h"
#include "cli/ops/commands.h"
#include "cli/ops/marker.h"
#include "io/http/json.h"
#include "cli/common/answer.h"

#include <inttypes.h>
#include <string.h>

const struct command_option cli_spill_status_options[] = {
    RABBIT_OPTIONS,
    {"json", NULL, "print one JSON object: ready, queues"},
    {0},
};

/* ---- counting ---- */

bool spill_count(struct rabbit *r, struct spill_queues *out)
{
    *out = (struct spill_queues){0};
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++) {
        conf_spill_queue_name(r->conf, lane, out->names[lane]);
        if (lane > SPILL_FIRST_TENANT && lane != SPILL_FIRST_PAUSED &&
            !out->lanes[spill_first_of(lane)].exists)
            continue;
        if (!ask_count(r, out->names[lane], &out->lanes[lane]))
            return false;
        out->ready += out->lanes[lane].ready;
        out->consumers += out->lanes[lane].consumers;
    }
    return true;
}

/* ---- deleting ---- */

/* A quorum queue supports neither if-empty nor if-unused, so it is counted right before it is deleted. */
static bool delete_if_empty(struct rabbit *r, const char *name)
{
    struct queue_facts facts = {0};
    bool conditional = ask_facts(r, name, &facts) && facts.type == TOPOLOGY_CLASSIC;
    amqp_queue_delete_t request = {
        .queue = lib_string(name), .if_unused = conditional, .if_empty = conditional};
    struct queue_count count;
    if (!ask_count(r, name, &count))
        return false;
    if (count.ready == 0 && count.consumers == 0)
        return rabbit_call(r, AMQP_QUEUE_DELETE_METHOD, &request, NULL, NULL);
    err_set(&r->why, ERR_REFUSED, "'%s' is in use again; stop harbingerd first", name);
    return false;
}

/* A place that is left costs only a few questions, so a user who may not remove it is not told. */
static void remove_free_places(struct rabbit *r)
{
    struct pause_record record;
    bool ok = marker_read_pauses(r, &record);
    for (unsigned n = record.n_places; ok && n > 0 && record.kinds[n - 1][0] == '\0'; n--)
        ok = marker_remove_pause(r, n - 1, true);
}

/* Lane 0 goes last, because a daemon looks for the others only if that one exists. */
int spill_delete(struct rabbit *r)
{
    struct spill_queues s;
    unsigned n_deleted = 0;
    bool ok = spill_count(r, &s);
    for (unsigned left = SPILL_QUEUES; ok && left > 0; left--) {
        unsigned lane = left - 1;
        ok = !s.lanes[lane].exists || delete_if_empty(r, s.names[lane]);
        n_deleted += ok && s.lanes[lane].exists;
    }
    if (ok)
        remove_free_places(r);
    printf("deleted: %u spill queues\n", n_deleted);
    return ok ? CLI_OK : ask_failed(r);
}

/* ---- status ---- */

static void print_status(const struct chosen_queue *q, const struct conf *c,
                         const struct spill_queues *s)
{
    struct chosen_queue named = {q->entry, c->vhost, c->intake.queue};
    bool has_header = false;
    queue_print(&named);
    printf(": %" PRIu64 " spilled jobs are ready\n", s->ready);
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++) {
        if (!s->lanes[lane].exists)
            continue;
        if (!has_header)
            printf("%10s  %9s  %s\n", "ready", "consumers", "spill queue");
        has_header = true;
        printf("%10" PRIu32 "  %9" PRIu32 "  ", s->lanes[lane].ready, s->lanes[lane].consumers);
        cli_print_string(s->names[lane], SIZE_MAX);
        putchar('\n');
    }
    if (s->consumers > 0)
        puts("A harbingerd consumes them, and the jobs that it holds are not counted.");
    else if (s->ready > 0)
        puts("Nobody consumes them now. Start harbingerd, or run 'harbinger spill restore'.");
    if (s->lanes[SPILL_FIRST_PAUSED].exists)
        puts("The jobs of a paused kind wait for 'harbinger resume'.");
}

static json_t *status_json(const struct conf *c, const struct spill_queues *s)
{
    json_t *lanes = json_array();
    for (unsigned lane = 0; lane < SPILL_QUEUES; lane++)
        if (s->lanes[lane].exists)
            json_array_append_new(lanes,
                                  json_pack("{s:s, s:o, s:I, s:I}", "lane", spill_lane_name(lane),
                                            "name", text_json(s->names[lane]), "ready",
                                            (json_int_t)s->lanes[lane].ready, "consumers",
                                            (json_int_t)s->lanes[lane].consumers));
    return json_pack("{s:o, s:o, s:I, s:o}", "vhost", text_json(c->vhost), "queue",
                     text_json(c->intake.queue), "ready", (json_int_t)s->ready, "lanes", lanes);
}

struct status {
    json_t *queues; /* NULL: the status is printed as text */
    uint64_t ready;
};

static int add_status(struct status *status, const struct conf *all, const struct chosen_queue *q)
{
    struct conf c;
    struct rabbit r;
    struct spill_queues s = {0};
    int code = queue_conf(all, q, &c);
    if (code != CLI_OK)
        return code;
    if (rabbit_open(&r, &c) < 0 || !spill_count(&r, &s))
        code = ask_failed(&r);
    else if (status->queues == NULL)
        print_status(q, &c, &s);
    else if (json_array_append_new(status->queues, status_json(&c, &s)) < 0)
        code = cli_no_memory();
    status->ready += s.ready;
    rabbit_close(&r);
    conf_fini(&c);
    return code;
}

static int show_status(const struct args *w, const struct conf *all,
                       const struct queue_choice *choice)
{
    struct status status = {.queues = args_given(w, "json") ? json_array() : NULL};
    int code = args_given(w, "json") && status.queues == NULL ? cli_no_memory() : CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < choice->n; i++)
        code = add_status(&status, all, &choice->v[i]);
    if (choice->omits_globs)
        fputs("harbinger: queues that only a match entry covers are left out; name one with "
              "--queue\n",
              stderr);
    if (code == CLI_OK && status.queues != NULL) {
        json_t *result =
            json_pack("{s:I, s:O}", "ready", (json_int_t)status.ready, "queues", status.queues);
        answer_dump(result, 0);
        json_decref(result);
    }
    json_decref(status.queues);
    return code;
}

int cli_spill_status(struct args *w)
{
    struct conf all;
    struct queue_choice choice;
    if (!rabbit_load(w, true, &all))
        return CLI_FAILED;
    int code = queue_choose(w, &all, &choice);
    if (code == CLI_OK)
        code = show_status(w, &all, &choice);
    queue_choice_fini(&choice);
    conf_fini(&all);
    return code;
}
