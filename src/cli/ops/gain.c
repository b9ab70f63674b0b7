/* harbinger gain: what ordering would do to a queue's latest jobs, or has done. */
#include "base/time_pair.h"
#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/common/http_get.h"
#include "cli/ops/commands.h"
#include "core/pipeline/key_name.h"
#include "io/os/clock.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#define ASK_EVERY     (100 * MONO_MS)
#define GIVE_UP_AFTER (60 * MONO_S)

enum { WIDTH = 80, NAME_WIDTH = 26, USUAL_KINDS = 15, MOST_KINDS = 100 };

const struct command_option cli_gain_options[] = {
    HTTP_GET_OPTIONS,
    {"limit", "N", "the number of kinds to list, those with the most work [15]"},
    {"json", NULL, "the answer of /gain, with up to 100 kinds"},
    {0},
};

static struct time_pair times_of(const json_t *o, const char *from, const char *to,
                                 const char *figure)
{
    return time_pair_of(answer_number(json_object_get(o, from), figure),
                        answer_number(json_object_get(o, to), figure));
}

static void print_change(const json_t *o, const char *from, const char *to, const char *figure)
{
    double before = answer_number(json_object_get(o, from), figure);
    double percent = round(100 * (answer_number(json_object_get(o, to), figure) - before) / before);
    if (!isfinite(percent))
        printf(" %7s", "-");
    else
        printf(fabs(percent) < 1 ? " %5.0f %%" : " %+5.0f %%", percent + 0.0);
}

static void print_change_or_luck(const json_t *o, const char *figure, const json_t *luck)
{
    if (json_is_object(luck))
        printf(" %7s", "varies");
    else
        print_change(o, "fifo", "harbinger", figure);
}

static void print_luck(const json_t *luck)
{
    if (json_is_object(luck))
        printf("\n  changes by %+.0f to %+.0f %%",
               round(100 * json_number_value(json_object_get(luck, "least"))) + 0.0,
               round(100 * json_number_value(json_object_get(luck, "most"))) + 0.0);
}

static void print_row(const char *title, const json_t *o, const char *figure)
{
    struct time_pair times = times_of(o, "fifo", "harbinger", figure);
    const json_t *luck = strcmp(figure, "mean_ms") == 0 ? json_object_get(o, "luck") : NULL;
    printf("%-16s %16s %21s", title, times.from, times.to);
    print_change_or_luck(o, figure, luck);
    print_luck(luck);
    puts("");
}

static void print_figures(const json_t *q)
{
    static const char *const rows[][2] = {{"mean latency", "mean_ms"},
                                          {"median latency", "median_ms"},
                                          {"p99 latency", "p99_ms"},
                                          {"longest wait", "longest_wait_ms"}};
    bool is_forecast = strcmp(answer_text(q, "measured"), "fifo") == 0;
    printf("\n%-16s %16s %21s %7s\n", "", is_forecast ? "FIFO (measured)" : "FIFO (replayed)",
           is_forecast ? "Harbinger (replayed)" : "Harbinger (measured)", "change");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        print_row(rows[i][0], q, rows[i][1]);
    const json_t *workflows = json_object_get(q, "workflows");
    if (json_is_object(workflows)) {
        print_row("mean workflow", workflows, "mean_ms");
        print_row("p99 workflow", workflows, "p99_ms");
    }
}

static void print_kind(const char *name, const json_t *k)
{
    struct time_pair mean = times_of(k, "fifo", "harbinger", "mean_ms");
    struct time_pair wait = times_of(k, "fifo", "harbinger", "longest_wait_ms");
    const json_t *luck = json_object_get(k, "luck");
    cli_print_column(name, NAME_WIDTH);
    printf(" %6.0f %8s %9s", answer_number(k, "jobs"), mean.from, mean.to);
    print_change_or_luck(k, "mean_ms", luck);
    printf(" %8s %9s", wait.from, wait.to);
    print_luck(luck);
}

static void print_slow_part(const json_t *slow)
{
    char above[32], name[48];
    cli_format_ms(answer_number(slow, "above_ms"), above);
    snprintf(name, sizeof name, "  those above %s", above);
    print_kind(name, slow);
    puts("");
}

static void print_kinds(const json_t *kinds, size_t limit, bool names_queues)
{
    printf("\n%-*s %6s %-26s %18s\n", NAME_WIDTH, "", "", "  ----- mean latency -----",
           "-- longest wait --");
    printf("%-*s %6s %8s %9s %7s %8s %9s\n", NAME_WIDTH, "kind, by work", "jobs", "FIFO",
           "Harbinger", "change", "FIFO", "Harbinger");
    for (size_t i = 0; i < json_array_size(kinds) && i < limit; i++) {
        const json_t *k = json_array_get(kinds, i);
        print_kind(key_name_shown(answer_text(k, "name")), k);
        if (names_queues)
            answer_print_text("\n  in the queue ", k, "queue");
        answer_print_field("\n  split by ", json_object_get(k, "field"));
        puts("");
        if (json_is_object(json_object_get(k, "slow")))
            print_slow_part(json_object_get(k, "slow"));
    }
    if (json_array_size(kinds) > limit)
        printf("and %zu more; --limit N lists them\n", json_array_size(kinds) - limit);
}

static void print_sides(const char *title, const json_t *r)
{
    static const char *const rows[][3] = {{"short jobs' mean latency", "short", "mean_ms"},
                                          {"short jobs' p99 latency", "short", "p99_ms"},
                                          {"long jobs' mean latency", "long", "mean_ms"},
                                          {"long jobs' longest wait", "long", "longest_wait_ms"}};
    printf("\n%-*s %18s %16s %7s\n", NAME_WIDTH, title, "without (replayed)", "with (replayed)",
           "change");
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const json_t *side = json_object_get(r, rows[i][1]);
        if (answer_number(side, "jobs") < 1)
            continue;
        struct time_pair times = times_of(side, "without", "with", rows[i][2]);
        printf("%-*s %18s %16s", NAME_WIDTH, rows[i][0], times.from, times.to);
        print_change(side, "without", "with", rows[i][2]);
        puts("");
    }
    char below[32];
    cli_format_ms(answer_number(r, "short_below_ms"), below);
    printf("Short jobs take less than %s.", below);
}

static void print_option(const json_t *r, bool is_on)
{
    char title[48];
    snprintf(title, sizeof title, "sept.reserve: %.8s", answer_text(r, "setting"));
    if (!json_is_true(json_object_get(r, "has_effect"))) {
        printf("\n%s makes no difference to these jobs.\n", title);
        return;
    }
    print_sides(title, r);
    puts(is_on ? " The option is set." : " The option is off; it needs late acks.");
}

static void print_short_workers(const json_t *r, bool is_on)
{
    char title[48];
    double slots = answer_number(r, "slots");
    if (!is_on && !json_is_true(json_object_get(r, "helps")))
        return;
    snprintf(title, sizeof title, "%.0f slot%s for short jobs", slots, slots > 1 ? "s" : "");
    print_sides(title, r);
    puts(is_on ? " The short workers are there."
               : " To get this, replace one slot by a worker\n"
                 "with one slot and HARBINGER_WORKER_ONLY=short.");
}

static void print_reserve(const json_t *r)
{
    bool is_on = json_is_true(json_object_get(r, "configured"));
    if (strcmp(answer_text(r, "setting"), "short") == 0)
        print_short_workers(r, is_on);
    else
        print_option(r, is_on);
}

static void print_sample(const json_t *q)
{
    char span[32];
    cli_format_ms(answer_number(q, "span_ms"), span);
    printf("The latest %.0f jobs, over %s, with %.0f worker%s.\n", answer_number(q, "jobs"), span,
           answer_number(q, "workers"), answer_number(q, "workers") > 1 ? "s" : "");
    if (answer_number(q, "compared_queues") > 1)
        printf("These workers serve %.0f queues, so the figures cover them all.\n",
               answer_number(q, "compared_queues"));
    if (answer_number(q, "unfinished") > 0)
        printf("%.0f of them have not finished, so both orders count only the time until now.\n",
               answer_number(q, "unfinished"));
    if (answer_number(q, "idle_share") >= 0.01)
        printf("Workers sat idle for %.0f %% of their time while jobs waited.\n",
               100 * answer_number(q, "idle_share"));
}

static void print_queue(const json_t *q, size_t limit)
{
    answer_print_name(q);
    fputs(", mode ", stdout);
    cli_print_string(answer_text(q, "mode"), SIZE_MAX);
    puts("");
    if (json_is_object(json_object_get(q, "fifo"))) {
        print_sample(q);
        print_figures(q);
        print_kinds(json_object_get(q, "kinds"), limit, answer_number(q, "compared_queues") > 1);
        if (json_is_object(json_object_get(q, "reserve")))
            print_reserve(json_object_get(q, "reserve"));
        puts("");
    }
    const char *notes = answer_text(q, "notes");
    if (notes[0] != '\0') {
        cli_print_paragraph(notes, WIDTH);
        puts("");
    }
    cli_print_paragraph(answer_text(q, "verdict"), WIDTH);
}

static bool is_pending(const json_t *answer)
{
    const json_t *q;
    size_t i;
    json_array_foreach(json_object_get(answer, "queues"), i, q)
    {
        if (json_is_true(json_object_get(q, "pending")))
            return true;
    }
    return false;
}

/* The daemon answers at once with what it has. Asks until every queue has been replayed since the command began. */
static json_t *ask(const struct args *w, int *code)
{
    mono_t began_at = clock_now();
    for (int64_t max_age_ms = 0;;) {
        char path[64];
        snprintf(path, sizeof path, "/gain?max_age_ms=%" PRId64, max_age_ms);
        json_t *answer = http_get(w, path, code);
        if (!is_pending(answer))
            return answer;
        if (clock_now() - began_at > GIVE_UP_AFTER) {
            fputs("harbinger: the replay is still under way, so these figures are older\n", stderr);
            return answer;
        }
        json_decref(answer);
        clock_sleep_until(clock_now() + ASK_EVERY);
        max_age_ms = (clock_now() - began_at + MONO_S) / MONO_MS; /* the request takes time too */
    }
}

int cli_gain(struct args *w)
{
    uint64_t limit = USUAL_KINDS;
    int code;
    if (!args_number(w, "limit", 1, MOST_KINDS, &limit))
        return CLI_USAGE;
    json_t *answer = ask(w, &code);
    if (answer == NULL)
        return code;
    answer_print(w, answer, print_queue, limit);
    json_decref(answer);
    return CLI_OK;
}
