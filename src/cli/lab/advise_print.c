#include "cli/common/cli.h"
#include "cli/lab/advise.h"
#include "cli/lab/trace.h"
#include "lab/advise/lines.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

enum { NAME_COLUMNS = 19, SENTENCE_BYTES = 256 };

/* ---- what both forms say ---- */

/* Returns NULL for a field that was simulated. */
static const char *why_not_tried(const struct advise_field *f)
{
    if (f->was_tried)
        return NULL;
    if (f->roles == 0)
        return "it is no source of a key";
    if (f->shape.is_constant)
        return "it is the same in all jobs";
    if (f->shape.is_counter)
        return "it grows with time, like an id or a timestamp";
    if (f->shape.has_many_values && !f->shape.is_number)
        return "it has too many different values";
    return "it tells nothing more about durations";
}

static const char *verdict_of(const struct advise *a, char out[SENTENCE_BYTES])
{
    switch (a->verdict) {
    case ADVISE_NOTHING_WAITS:
        return "Leave the keys as they are: jobs hardly wait, so their order does not matter.";
    case ADVISE_NO_CANDIDATE:
        return "Leave the keys as they are: no recorded field tells more about durations.";
    case ADVISE_NO_GAIN:
        return "Leave the keys as they are: no other keys lower the mean latency by 5 %.";
    case ADVISE_NOT_CONFIRMED:
        return "Leave the keys as they are: the best others did not win on the held-out jobs.";
    case ADVISE_CHANGE: break;
    }
    snprintf(out, SENTENCE_BYTES,
             "Change the keys: the mean latency of the held-out jobs falls by %.0f %%.",
             100 * (1 - a->advised->held_out / a->now->held_out));
    return out;
}

static bool is_shown(const struct advise *a, const struct advise_trial *t)
{
    return t < a->trials + a->n_shown || t == a->now || t == a->advised;
}

/* ---- text ---- */

static void print_name(const char *name)
{
    size_t columns = cli_print_text(name, strlen(name), SIZE_MAX);
    printf("%*s", columns < NAME_COLUMNS ? (int)(NAME_COLUMNS - columns) : 1, "");
}

static void print_heading(const struct advise *a, const struct recorded_name *queue)
{
    printf("queue '");
    cli_print_text(queue->queue, strlen(queue->queue), SIZE_MAX);
    printf("' in vhost '");
    cli_print_text(queue->vhost, strlen(queue->vhost), SIZE_MAX);
    printf("': %zu jobs, %" PRIu32 " worker%s, ", a->table->n, a->workers,
           a->workers == 1 ? "" : "s");
    if (a->loads[0] == 0)
        printf("arrivals as recorded");
    for (unsigned i = 0; a->loads[0] > 0 && i < a->n_loads; i++)
        printf("%s%g", i == 0 ? "load " : ", ", a->loads[i]);
    printf("\n\n%*s%s\n  %-*s%-*s%-*s%9s%10s\n", 2 + 3 * NAME_COLUMNS - 6, "",
           "mean latency against FIFO", NAME_COLUMNS, "producer", NAME_COLUMNS, "kind",
           NAME_COLUMNS, "size", "ranking", "held out");
}

static void print_trial(const struct advise *a, const struct advise_trial *t)
{
    printf("%s", t == a->now ? "= " : t == a->advised ? "> " : "  ");
    print_name(advise_column_name(a->table, t->keys.producer));
    print_name(advise_column_name(a->table, t->keys.kind));
    print_name(advise_column_name(a->table, t->keys.size));
    printf("%+7.1f %%%+8.1f %%\n", 100 * (t->ranking - 1), 100 * (t->held_out - 1));
}

static void print_untried(const struct advise *a)
{
    const char *heading = "\nnot simulated:\n";
    for (int i = JOB_TABLE_SIZE; i < a->table->n_columns; i++) {
        const char *why = why_not_tried(&a->fields[i]);
        if (why == NULL)
            continue;
        printf("%s  ", heading);
        print_name(advise_column_name(a->table, i));
        puts(why);
        heading = "";
    }
    if (a->table->n_columns == JOB_TABLE_FIELDS)
        puts("\nThe recording has no fields. List headers and JSON fields in recorder.fields.");
}

int advise_print_text(const struct advise *a, const struct recorded_name *queue)
{
    char sentence[SENTENCE_BYTES], *lines = advise_lines(a);
    if (lines == NULL)
        return cli_no_memory();
    print_heading(a, queue);
    for (const struct advise_trial *t = a->trials; t < a->trials + a->n_trials; t++)
        if (is_shown(a, t))
            print_trial(a, t);
    printf("(= the current keys%s; %zu simulated in all)\n",
           a->advised != a->now ? "; > the advised ones" : "", a->n_trials);
    print_untried(a);
    printf("\n%s\n", verdict_of(a, sentence));
    if (lines[0] != '\0')
        printf("Put these lines into the configuration, or into the queue's entry:\n\n%s", lines);
    free(lines);
    return CLI_OK;
}

/* ---- JSON ---- */

static json_t *trial_json(const struct advise *a, const struct advise_trial *t)
{
    return json_pack("{s:s, s:s, s:s, s:b, s:f, s:o}", "producer",
                     advise_column_name(a->table, t->keys.producer), "kind",
                     advise_column_name(a->table, t->keys.kind), "size",
                     advise_column_name(a->table, t->keys.size), "chain", t->keys.chain, "ranking",
                     t->ranking - 1, "held_out",
                     isnan(t->held_out) ? json_null() : json_real(t->held_out - 1));
}

int advise_print_json(const struct advise *a, const struct recorded_name *queue,
                      const struct rows *rows)
{
    static const char *const reasons[] = {[ADVISE_CHANGE] = "change",
                                          [ADVISE_NOTHING_WAITS] = "nothing_waits",
                                          [ADVISE_NO_CANDIDATE] = "no_candidate",
                                          [ADVISE_NO_GAIN] = "no_gain",
                                          [ADVISE_NOT_CONFIRMED] = "not_confirmed"};
    char sentence[SENTENCE_BYTES], *lines = advise_lines(a);
    json_t *loads = json_array(), *trials = json_array(), *fields = json_array();
    int failed = 0;
    for (unsigned i = 0; a->loads[0] > 0 && i < a->n_loads; i++)
        failed |= json_array_append_new(loads, json_real(a->loads[i]));
    for (size_t i = 0; i < a->n_trials; i++)
        failed |= json_array_append_new(trials, trial_json(a, &a->trials[i]));
    for (int i = JOB_TABLE_SIZE; i < a->table->n_columns; i++)
        failed |= json_array_append_new(
            fields, json_pack("{s:s, s:s?}", "name", advise_column_name(a->table, i),
                              "not_simulated", why_not_tried(&a->fields[i])));
    json_t *all = json_pack(
        "{s:s, s:s, s:I, s:I, s:o, s:s, s:s, s:s, s:o, s:o, s:o, s:o, s:o}", "vhost", queue->vhost,
        "queue", queue->queue, "jobs", (json_int_t)a->table->n, "workers", (json_int_t)a->workers,
        "loads", loads, "result", reasons[a->verdict], "verdict", verdict_of(a, sentence), "config",
        lines, "current", trial_json(a, a->now), "advised", trial_json(a, a->advised), "candidates",
        trials, "fields", fields, "rows", cli_trace_rows_json(rows));
    free(lines);
    if (failed == 0)
        return cli_trace_print_json(all);
    json_decref(all);
    return cli_no_memory();
}
