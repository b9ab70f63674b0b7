/* harbinger jobs: what waits and what runs. */
#include "base/num.h"
#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/common/http_get.h"
#include "cli/ops/commands.h"

#include <math.h>
#include <string.h>

enum { KIND_WIDTH = 32, JOB_WIDTH = 26, WORKER_WIDTH = 24, USUAL_ROWS = 15, MOST_ROWS = 100 };
enum { WORKER_NAME_WIDTH = 50 }; /* in the list of workers */
enum { WIDTH = 80 };

const struct command_option cli_jobs_options[] = {
    HTTP_GET_OPTIONS,
    {"limit", "N", "the number of kinds, running jobs and workers to list for each queue [15]"},
    {"json", NULL, "the answer of /jobs, with up to 100 kinds and running jobs"},
    {0},
};

static bool has(const json_t *o, const char *member)
{
    return json_is_number(json_object_get(o, member));
}

static bool is_of_sidecar(const json_t *q)
{
    return json_is_object(json_object_get(q, "work"));
}

static void print_waiting(const json_t *row)
{
    char waiting[32], oldest[32], work[32], done[32];
    bool is_paused = has(row, "limit") && answer_number(row, "limit") == 0;
    printf(" %8s %9s %9s %9s", answer_format_figure(row, "waiting", waiting),
           answer_format_figure(row, "oldest_ms", oldest),
           answer_number(row, "waiting") > 0 ? answer_format_figure(row, "work_ms", work) : "-",
           is_paused ? "paused" : answer_format_figure(row, "done_in_ms", done));
    if (has(row, "running"))
        printf(" %8.0f", answer_number(row, "running"));
    puts("");
}

static const char *const places[][2] = {
    {"daemon", "(other jobs in Harbinger)"}, {"intake", "(still in RabbitMQ)"},
    {"spilled", "(in spill queues)"},        {"work_queue", "(other jobs in the work queue)"},
    {"replicas", "(at other replicas)"},     {0}};

static void print_rest(double n_all, size_t limit)
{
    if (n_all > (double)limit)
        printf("and %.0f more%s\n", n_all - (double)limit,
               limit < MOST_ROWS ? "; --limit N lists up to 100" : "");
}

static void print_kinds(const json_t *q, size_t limit)
{
    const json_t *kinds = json_object_get(q, "kinds"), *piles = json_object_get(q, "elsewhere");
    if (json_array_size(kinds) + json_array_size(piles) == 0)
        return;
    printf("\n%-*s %8s %9s %9s %9s%s\n", KIND_WIDTH, "kind, by waiting work", "waiting", "oldest",
           "work", "done in", json_is_array(json_object_get(q, "running")) ? "  running" : "");
    for (size_t i = 0; i < json_array_size(kinds) && i < limit; i++) {
        cli_print_column(http_key_name(json_array_get(kinds, i)), KIND_WIDTH);
        print_waiting(json_array_get(kinds, i));
    }
    print_rest((double)json_array_size(kinds) + answer_number(q, "omitted_kinds"), limit);
    for (size_t i = 0; i < json_array_size(piles); i++) {
        const json_t *pile = json_array_get(piles, i);
        cli_print_column(answer_words(places, answer_text(pile, "place")), KIND_WIDTH);
        print_waiting(pile);
    }
}

static void print_running(const json_t *q, size_t limit)
{
    const json_t *jobs = json_object_get(q, "running");
    size_t n = minimum(json_array_size(jobs), limit);
    if (n == 0)
        return;
    printf("\n%-*s %-*s %9s %9s\n", JOB_WIDTH, "running job", WORKER_WIDTH, "worker", "elapsed",
           "estimate");
    for (size_t i = 0; i < n; i++) {
        const json_t *job = json_array_get(jobs, i);
        char elapsed[32], estimate[32];
        cli_print_column(http_key_name(job), JOB_WIDTH);
        fputs(" ", stdout);
        cli_print_column(answer_text(job, "worker"), WORKER_WIDTH);
        printf(" %9s %9s%s", answer_format_figure(job, "elapsed_ms", elapsed),
               answer_format_figure(job, "estimate_ms", estimate),
               json_is_true(json_object_get(job, "overdue")) ? "  overdue" : "");
        answer_print_text("\n  id ", job, "id");
        puts("");
    }
    if (json_array_size(jobs) > n || n == MOST_ROWS)
        print_rest(answer_number(q, "running_jobs"), n);
}

static void print_count(const json_t *row, const char *member)
{
    if (has(row, member))
        printf(" %9.0f", answer_number(row, member));
    else
        printf(" %9s", "-");
}

static void print_workers(const json_t *q, size_t limit)
{
    const json_t *workers = json_object_get(q, "workers");
    if (json_array_size(workers) == 0)
        return;
    printf("\n%-*s %9s %9s %9s\n", WORKER_NAME_WIDTH, "worker", "slots", "running", "prefetch");
    for (size_t i = 0; i < json_array_size(workers) && i < limit; i++) {
        const json_t *worker = json_array_get(workers, i);
        cli_print_column(answer_text(worker, "name"), WORKER_NAME_WIDTH);
        print_count(worker, "slots");
        print_count(worker, "running");
        print_count(worker, "prefetch");
        puts("");
        if (strcmp(answer_text(worker, "only"), "short") == 0)
            puts(json_is_true(json_object_get(worker, "is_short"))
                     ? "  a short worker"
                     : "  a short worker, which runs all jobs for now");
    }
    print_rest((double)json_array_size(workers), limit);
    if (answer_number(q, "unlisted_consumers") > 0)
        printf("Other consumers, whose jobs cannot be listed: %.0f\n",
               answer_number(q, "unlisted_consumers"));
}

static void print_failures(const json_t *q, size_t limit)
{
    const json_t *kinds = json_object_get(q, "failed_kinds");
    const char *mark = has(json_object_get(q, "inexact"), "failed_kinds") ? ">" : "";
    bool has_retries = has(json_array_get(kinds, 0), "retries");
    if (json_array_size(kinds) > 0)
        printf("\n%-*s %8s%s %12s %13s\n", KIND_WIDTH, "kind, since the start", "failures",
               has_retries ? "   retries" : "", "failed jobs", "last failure");
    for (size_t i = 0; i < json_array_size(kinds) && i < limit; i++) {
        const json_t *kind = json_array_get(kinds, i);
        char count[32], share[32], last[32];
        cli_print_column(http_key_name(kind), KIND_WIDTH);
        (void)snprintf(count, sizeof count, "%s%.0f", mark, answer_number(kind, "failures"));
        printf(" %8s", count);
        if (has_retries)
            print_count(kind, "retries");
        printf(" %12s %13s\n", answer_format_failed_share(kind, share) ? share : "-",
               answer_format_last_failure(kind, last) ? last : "-");
    }
    print_rest((double)json_array_size(kinds), limit);
}

static void print_slots(const json_t *q)
{
    char busy[32], slots[32];
    if (answer_number(q, "slots") > 0)
        printf("Worker slots: %s of %s busy", answer_format_figure(q, "busy_slots", busy),
               answer_format_figure(q, "slots", slots));
    else
        fputs("Worker slots: 0 known", stdout);
    printf(", %.0f wanted.\n", ceil(answer_number(q, "wanted_slots")));
}

static void print_backlog(const json_t *q)
{
    char text[32];
    bool is_bound = json_object_get(json_object_get(q, "inexact"), "done_in_ms") != NULL;
    if (!has(q, "waiting_jobs")) {
        puts("The backlog is not known.");
        return;
    }
    printf("%s waiting", answer_format_figure(q, "waiting_jobs", text));
    printf(", %s running", answer_format_figure(q, "running_jobs", text));
    if (answer_number(q, "scheduled_jobs") > 0)
        printf(", %.0f with an ETA", answer_number(q, "scheduled_jobs"));
    if (answer_number(q, "waiting_work_ms") > 0)
        printf("; %s of work", answer_format_figure(q, "waiting_work_ms", text));
    if (answer_number(q, "done_in_ms") > 0)
        printf(", done in %s%s", is_bound ? "" : "about ",
               answer_format_figure(q, "done_in_ms", text));
    puts("");
}

static void print_totals(const json_t *q)
{
    print_backlog(q);
    if (has(q, "wanted_slots"))
        print_slots(q);
    if (answer_number(q, "replicas") > 1)
        printf("These totals cover %.0f replicas. The %s this one's jobs.\n",
               answer_number(q, "replicas"), is_of_sidecar(q) ? "kinds count" : "tables list");
    if (json_is_null(json_object_get(q, "running")))
        puts("Workers consume from RabbitMQ, so the kinds and the running jobs are estimates.");
    else if (is_of_sidecar(q))
        puts("The kinds' counts are estimates. A job is listed after a second or two.");
}

static void print_labelled(const char *label, const char *text)
{
    if (text[0] == '\0')
        return;
    fputs(label, stdout);
    text = cli_print_words(text, WIDTH - strlen(label));
    puts("");
    cli_print_paragraph(text, WIDTH);
}

/* Adds each reason of the row's bounds and gaps to `whys`, which is a set. */
static void collect_reasons(json_t *whys, const json_t *row)
{
    const char *member;
    json_t *inexact;
    json_object_foreach(json_object_get(row, "inexact"), member, inexact)
    {
        const json_t *figure = json_object_get(row, member);
        if (!json_is_array(figure) || json_array_size(figure) > 0) /* an empty table is not shown */
            (void)json_object_set_new(whys, answer_text(inexact, "why"), json_null());
    }
}

static void print_reasons(const json_t *q, size_t limit)
{
    const json_t *kinds = json_object_get(q, "kinds"), *piles = json_object_get(q, "elsewhere");
    json_t *whys = json_object(), *unused;
    const char *why;
    collect_reasons(whys, q);
    for (size_t i = 0; i < json_array_size(kinds) && i < limit; i++)
        collect_reasons(whys, json_array_get(kinds, i));
    for (size_t i = 0; i < json_array_size(piles); i++)
        collect_reasons(whys, json_array_get(piles, i));
    if (json_object_size(whys) > 0)
        puts("\nSome figures are bounds (> and <) or missing (-), because:");
    json_object_foreach(whys, why, unused) print_labelled("  ", why);
    json_decref(whys);
}

static void print_obstacle(const json_t *work)
{
    print_labelled("Not forwarding: ", answer_text(work, "why"));
    print_labelled("Fix: ", answer_text(work, "fix"));
    print_labelled("The backlog is not sorted again: ", answer_text(work, "unsorted"));
}

static void print_queue(const json_t *q, size_t limit)
{
    answer_print_name(q);
    answer_print_text(", problem: ", q, "problem");
    puts(json_is_true(json_object_get(q, "ordered")) ? ", ordered" : ", not ordered now");
    print_obstacle(json_object_get(q, "work"));
    print_totals(q);
    print_failures(q, limit);
    print_kinds(q, limit);
    print_reasons(q, limit);
    print_running(q, limit);
    print_workers(q, limit);
}

int cli_jobs(struct args *w)
{
    uint64_t limit = USUAL_ROWS;
    int code;
    if (!args_number(w, "limit", 1, MOST_ROWS, &limit))
        return CLI_USAGE;
    json_t *answer = http_get(w, "/jobs", &code);
    if (answer == NULL)
        return code;
    answer_print(w, answer, print_queue, limit);
    json_decref(answer);
    return CLI_OK;
}
