#include "cli/common/answer.h"

#include "base/time_pair.h"
#include "cli/common/cli.h"

#include <string.h>

double answer_number(const json_t *o, const char *member)
{
    return json_number_value(json_object_get(o, member));
}

const char *answer_text(const json_t *o, const char *member)
{
    const char *text = json_string_value(json_object_get(o, member));
    return text != NULL ? text : "";
}

void answer_print_text(const char *before, const json_t *o, const char *member)
{
    const char *text = answer_text(o, member);
    if (text[0] == '\0')
        return;
    fputs(before, stdout);
    cli_print_string(text, SIZE_MAX);
}

int answer_dump(const json_t *json, size_t flags)
{
    int r = json_dumpf(json, stdout, flags);
    puts("");
    return r == 0 ? CLI_OK : CLI_FAILED;
}

const char *answer_words(const char *const pairs[][2], const char *name)
{
    for (size_t i = 0; pairs[i][0] != NULL; i++)
        if (strcmp(pairs[i][0], name) == 0)
            return pairs[i][1];
    return name;
}

void answer_write_name(FILE *f, const char *name, const char *vhost)
{
    fputs("queue '", f);
    cli_write_text(f, name, strlen(name), SIZE_MAX);
    fputs("' in vhost '", f);
    cli_write_text(f, vhost, strlen(vhost), SIZE_MAX);
    fputs("'", f);
}

void answer_print_name(const json_t *queue)
{
    answer_write_name(stdout, answer_text(queue, "queue"), answer_text(queue, "vhost"));
}

const char *answer_format_figure(const json_t *o, const char *member, char out[32])
{
    static const char *const marks[][2] = {
        {"at_least", ">"}, {"at_most", "<"}, {"unknown", ""}, {0}};
    const json_t *inexact = json_object_get(json_object_get(o, "inexact"), member);
    char text[32] = "-";
    if (json_is_number(json_object_get(o, member)) && strstr(member, "_ms") != NULL)
        cli_format_ms(answer_number(o, member), text);
    else if (json_is_number(json_object_get(o, member)))
        snprintf(text, sizeof text, "%.0f", answer_number(o, member));
    snprintf(out, 32, "%.1s%.30s", answer_words(marks, answer_text(inexact, "is")), text);
    return out;
}

void answer_print_time(const json_t *key, const char *member)
{
    char text[32] = "-";
    if (json_is_number(json_object_get(key, member)))
        cli_format_ms(answer_number(key, member), text);
    printf(" %7s", text);
}

void answer_format_quantile(const json_t *key, const char *quantile, char out[32])
{
    char bound[32], guess[32];
    snprintf(bound, sizeof bound, "%s_below_ms", quantile);
    snprintf(guess, sizeof guess, "%s_ms", quantile);
    if (json_is_number(json_object_get(key, bound)))
        cli_format_below(answer_number(key, bound), out);
    else
        cli_format_ms(answer_number(key, guess), out);
}

void answer_print_durations(const json_t *key)
{
    const json_t *learned = answer_number(key, "samples") > 0 ? key : NULL;
    char tail[32] = "-";
    if (learned != NULL)
        answer_format_quantile(key, "tail", tail);
    answer_print_time(learned, "mean_ms");
    printf(" %7s", tail);
}

bool answer_format_failed_share(const json_t *kind, char out[32])
{
    double failed = answer_number(kind, "failed_jobs"), ended = answer_number(kind, "ended_jobs");
    if (failed <= 0 || ended < failed)
        return false;
    if (100 * failed < ended)
        snprintf(out, 32, "<1 %%");
    else
        snprintf(out, 32, "%.0f %%", 100 * failed / ended);
    return true;
}

bool answer_format_last_failure(const json_t *kind, char out[32])
{
    char age[32];
    if (!json_is_number(json_object_get(kind, "last_failure_ms")))
        return false;
    cli_format_ms(answer_number(kind, "last_failure_ms"), age);
    snprintf(out, 32, "%.27s ago", age);
    return true;
}

bool answer_format_failures(const json_t *kind, char out[ANSWER_FAILURES_BYTES])
{
    char share[32], last[32];
    if (!answer_format_failed_share(kind, share) || !answer_format_last_failure(kind, last))
        return false;
    snprintf(out, ANSWER_FAILURES_BYTES, "%.0f of %.0f jobs failed (%s), last %s",
             answer_number(kind, "failed_jobs"), answer_number(kind, "ended_jobs"), share, last);
    return true;
}

void answer_print_field(const char *before, const json_t *field)
{
    const char *name = answer_text(field, "name");
    if (!json_is_object(field))
        return;
    struct time_pair range =
        time_pair_of(answer_number(field, "shortest_ms"), answer_number(field, "longest_ms"));
    fputs(before, stdout);
    cli_print_string(name, SIZE_MAX);
    printf(": %s to %s, explains %.0f %%", range.from, range.to,
           100 * answer_number(field, "explains"));
}

void answer_print(const struct args *w, const json_t *answer,
                  void (*print)(const json_t *queue, size_t limit), size_t limit)
{
    const json_t *queues = json_object_get(answer, "queues");
    if (args_given(w, "json")) {
        answer_dump(answer, JSON_INDENT(2) | JSON_REAL_PRECISION(9));
        return;
    }
    if (json_array_size(queues) == 0)
        puts("The daemon has not taken on any queue yet.");
    for (size_t i = 0; i < json_array_size(queues); i++) {
        fputs(i > 0 ? "\n" : "", stdout);
        print(json_array_get(queues, i), limit);
    }
}
