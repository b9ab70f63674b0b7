#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/lab/advise.h"
#include "cli/lab/simulate.h"
#include "cli/lab/trace.h"

#include <inttypes.h>

enum { SENTENCE_BYTES = 256 };

/* ---- what both forms say ---- */

static const char *verdict_of(const struct advise *a, char out[SENTENCE_BYTES])
{
    switch (a->verdict) {
    case ADVISE_NOTHING_WAITS:
        return "Leave the keys as they are: jobs hardly wait, so their order does not matter.";
    case ADVISE_NO_CANDIDATE:
        return a->conf->policy == CONF_POLICY_SEPT
                   ? "Leave the keys as they are: no recorded field tells more about durations."
                   : "Leave the keys as they are: only policy: sept splits a kind by a field.";
    case ADVISE_NO_GAIN:
        return a->now == ADVISE_WITH
                   ? "Leave the keys as they are: the daemon finds these fields by itself."
                   : "Leave the keys as they are: the fields do not lower the mean latency by 5 %.";
    case ADVISE_NOT_CONFIRMED:
        return "Leave the keys as they are: the fields did not win on the held-out jobs.";
    case ADVISE_CHANGE: break;
    }
    snprintf(out, SENTENCE_BYTES,
             "Change the keys: the mean latency of the held-out jobs falls by %.0f %%.",
             100 * (1 - a->trials[a->advised].held_out / a->trials[a->now].held_out));
    return out;
}

/* The YAML of the options that must change. */
static const char *lines_of(const struct advise *a)
{
    if (a->verdict != ADVISE_CHANGE)
        return "";
    if (a->conf->mode == CONF_MODE_STATIC)
        return "mode: predictive\nkey:\n  fields: auto\n  size: none\n";
    return a->size != JOB_TABLE_NONE ? "key:\n  fields: auto\n  size: none\n"
                                     : "key:\n  fields: auto\n";
}

/* A column's source, as the configuration spells it. */
static const char *name_of(const struct advise *a, int column)
{
    if (column == JOB_TABLE_NONE)
        return "none";
    return column == JOB_TABLE_SIZE ? "body" : a->table->columns[column].name;
}

/* ---- text ---- */

static void print_heading(const struct advise *a, const struct recorded_name *queue)
{
    answer_write_name(stdout, queue->queue, queue->vhost);
    printf(": %zu jobs, %" PRIu32 " worker%s, ", a->table->n, a->workers,
           a->workers == 1 ? "" : "s");
    if (a->loads[0] == 0)
        printf("arrivals as recorded");
    for (unsigned i = 0; a->loads[0] > 0 && i < a->n_loads; i++)
        printf("%s%g", i == 0 ? "load " : ", ", a->loads[i]);
    printf("\n\n%-26s%14s%12s\n", "mean latency against FIFO", "second third", "last third");
}

int advise_print_text(const struct advise *a, const struct recorded_name *queue, size_t limit)
{
    static const char *const titles[] = {"without fields", "with fields"};
    char sentence[SENTENCE_BYTES];
    print_heading(a, queue);
    for (size_t k = 0; k < ADVISE_N_KEYS; k++)
        printf("%-15s%-11s%+12.1f %%%+10.1f %%\n", titles[k], k == a->now ? "(now)" : "",
               100 * (a->trials[k].ranking - 1), 100 * (a->trials[k].held_out - 1));
    puts("");
    simulate_print_choices("", &a->choices, limit);
    if (a->table->n_columns == JOB_TABLE_FIELDS)
        puts("The recording has no fields. List headers and JSON fields in recorder.fields.");
    puts(verdict_of(a, sentence));
    if (a->verdict == ADVISE_CHANGE)
        printf("Put these lines into the configuration, or into the queue's entry:\n\n%s",
               lines_of(a));
    return CLI_OK;
}

/* ---- JSON ---- */

static json_t *trial_json(const struct advise *a, enum advise_keys k)
{
    return json_pack("{s:s, s:s, s:s, s:b, s:s, s:f, s:f}", "producer", "as recorded", "kind",
                     "as recorded", "size", name_of(a, k == ADVISE_WITH ? JOB_TABLE_NONE : a->size),
                     "chain", a->conf->key.chain && a->conf->policy == CONF_POLICY_SEPT, "fields",
                     k == ADVISE_WITH ? "auto" : "off", "ranking", a->trials[k].ranking - 1,
                     "held_out", a->trials[k].held_out - 1);
}

static json_t *field_json(const struct advise *a, int column)
{
    bool is_used = column == a->size;
    for (size_t i = 0; i < a->choices.n; i++)
        is_used = is_used || strcmp(a->choices.v[i].column, name_of(a, column)) == 0;
    return json_pack("{s:s, s:s?}", "name", name_of(a, column), "not_simulated",
                     is_used ? NULL : "no kind has chosen it");
}

int advise_print_json(const struct advise *a, const struct recorded_name *queue,
                      const struct rows *rows)
{
    static const char *const reasons[] = {[ADVISE_CHANGE] = "change",
                                          [ADVISE_NOTHING_WAITS] = "nothing_waits",
                                          [ADVISE_NO_CANDIDATE] = "no_candidate",
                                          [ADVISE_NO_GAIN] = "no_gain",
                                          [ADVISE_NOT_CONFIRMED] = "not_confirmed"};
    char sentence[SENTENCE_BYTES];
    json_t *loads = json_array(), *fields = json_array();
    int failed = 0;
    for (unsigned i = 0; a->loads[0] > 0 && i < a->n_loads; i++)
        failed |= json_array_append_new(loads, json_real(a->loads[i]));
    for (int i = JOB_TABLE_SIZE; i < a->table->n_columns; i++)
        failed |= json_array_append_new(fields, field_json(a, i));
    enum advise_keys best = a->trials[ADVISE_WITH].ranking < a->trials[ADVISE_WITHOUT].ranking
                                ? ADVISE_WITH
                                : ADVISE_WITHOUT;
    json_t *all = json_pack(
        "{s:s, s:s, s:I, s:I, s:o, s:s, s:s, s:s, s:o, s:o, s:[o, o], s:o, s:o, s:o}", "vhost",
        queue->vhost, "queue", queue->queue, "jobs", (json_int_t)a->table->n, "workers",
        (json_int_t)a->workers, "loads", loads, "result", reasons[a->verdict], "verdict",
        verdict_of(a, sentence), "config", lines_of(a), "current", trial_json(a, a->now), "advised",
        trial_json(a, a->advised), "candidates", trial_json(a, best),
        trial_json(a, best == ADVISE_WITH ? ADVISE_WITHOUT : ADVISE_WITH), "fields", fields,
        "splits", simulate_choices_json(&a->choices), "rows", cli_trace_rows_json(rows));
    if (failed == 0)
        return cli_trace_print_json(all);
    json_decref(all);
    return cli_no_memory();
}
