/* harbinger keys: what is known of each key. */
#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/common/served_queues.h"
#include "cli/ops/commands.h"
#include "cli/common/http_get.h"
#include "core/pipeline/key_name.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <event2/http.h>
#include <jansson.h>

#define SORT_FIELDS "key, samples, mean, median, p99, wait, level, class, reason or age"

const struct command_option cli_keys_options[] = {
    HTTP_GET_OPTIONS,
    {"sort", "FIELD", SORT_FIELDS " [age]"},
    {"limit", "N", "list at most N keys, those with the most work [1000]"},
    {"json", NULL, "print the daemon's JSON answer, sorted"},
    {"export", "static", "print the levels as the configuration's section static"},
    {0},
};

enum { USUAL = 1000, MOST = 10000 }; /* what /keys has unasked, and at all */
enum { KEY_WIDTH = 29 };             /* with it, the table fits 80 columns */

/* What can be sorted by, and in which direction. */
static const struct keys_field {
    const char *word, *member;
    bool falls;
} fields[] = {
    {"age", "age_s", false},       {"key", "key", false},    {"samples", "samples", true},
    {"median", "median_ms", true}, {"p99", "tail_ms", true}, {"level", "level", true},
    {"reason", "reason", false},   {"class", "class", true}, {"wait", "wait_median_ms", true},
    {"mean", "mean_ms", true},
};

static const struct keys_field *sorted_by;

static int compare_texts(const json_t *x, const json_t *y, const char *member)
{
    return strcmp(answer_text(x, member), answer_text(y, member));
}

static int compare(const void *a, const void *b)
{
    const json_t *x = *(json_t *const *)a, *y = *(json_t *const *)b;
    double vx = answer_number(x, sorted_by->member), vy = answer_number(y, sorted_by->member);
    if (vx != vy)
        return (vx < vy) != sorted_by->falls ? -1 : 1;
    int texts = compare_texts(x, y, sorted_by->member);
    return texts != 0 ? texts : compare_texts(x, y, "key");
}

static const struct keys_field *find_field(const char *word)
{
    for (const struct keys_field *f = fields; f < fields + ARRAY_SIZE(fields); f++)
        if (strcmp(f->word, word) == 0)
            return f;
    return NULL;
}

/* A new array with the keys in order; NULL when memory is short. */
static json_t *sort(const json_t *keys)
{
    size_t n = json_array_size(keys);
    json_t **sorted = malloc((n + 1) * sizeof(json_t *)), *out = json_array();
    if (sorted == NULL)
        return out;
    for (size_t i = 0; i < n; i++)
        sorted[i] = json_array_get(keys, i);
    qsort(sorted, n, sizeof *sorted, compare);
    for (size_t i = 0; i < n; i++)
        json_array_append(out, sorted[i]);
    free(sorted);
    return out;
}

/* A family's row sums up the kinds of one producer, or all kinds without a producer. Returns the number of columns. */
static size_t print_name(const json_t *k)
{
    const char *name = http_key_name(k);
    if (strcmp(name, KEY_NAME_NO_PRODUCER) == 0)
        return cli_print_string("(all)", SIZE_MAX);
    if (strcmp(name, "-") == 0)
        return cli_print_string("(unnamed jobs)", SIZE_MAX);
    size_t columns = cli_print_string(name, SIZE_MAX);
    return columns + cli_print_string(http_is_family(k) ? " (all)" : "", SIZE_MAX);
}

/* `rank`: the member that says who goes first, level or class. A long key gets a line of its own instead of being cut,
 * because other commands take it as an argument. */
static void print_key(const json_t *k, const char *rank)
{
    char failures[ANSWER_FAILURES_BYTES];
    size_t columns = print_name(k);
    if (columns > KEY_WIDTH) {
        puts("");
        columns = 0;
    }
    printf("%*s %8.0f", KEY_WIDTH - (int)columns, "", answer_number(k, "samples"));
    answer_print_durations(k);
    answer_print_time(k, "wait_median_ms");
    printf(" %5.0f", answer_number(k, rank));
    answer_print_text(" ", k, "reason");
    answer_print_field("\n  split by ", json_object_get(k, "field"));
    if (answer_format_failures(k, failures))
        printf("\n  %s", failures);
    puts("");
}

static void print_ignored_labels(const json_t *ignored)
{
    const char *source = json_string_value(json_object_get(ignored, "source"));
    if (source == NULL)
        return;
    printf("The labels of %.0f jobs were ignored because ", answer_number(ignored, "jobs"));
    cli_print_string(source, 80);
    puts(" keeps producing new values.\nSet key.label to a source without ids.");
}

/* ---- --export static: what was learned, as a map that could be written by hand ---- */

/* The second part of PRODUCER/LABEL[/SIZE], plain; NULL when there is none. The caller frees it. */
static char *label_of(const char *key)
{
    const char *slash = strchr(key, '/');
    size_t n = slash != NULL ? strcspn(slash + 1, "/") : 0;
    char *escaped = n > 0 ? strndup(slash + 1, n) : NULL;
    char *plain = escaped != NULL ? evhttp_uridecode(escaped, 0, NULL) : NULL;
    free(escaped);
    return plain;
}

/* The map has one level for a label, whoever the producer is: that of the most durations. */
static void add_label(json_t *labels, const char *label, const json_t *key)
{
    json_t *known = json_object_get(labels, label);
    json_int_t level = json_integer_value(json_object_get(key, "level"));
    json_int_t samples = json_integer_value(json_object_get(key, "samples"));
    bool differ = known != NULL && json_integer_value(json_object_get(known, "level")) != level;
    differ = differ || json_is_true(json_object_get(known, "differ"));
    if (known == NULL || samples > json_integer_value(json_object_get(known, "samples")))
        json_object_set_new(labels, label,
                            json_pack("{s:I, s:I, s:b}", "level", level, "samples", samples,
                                      "differ", (int)differ));
    else
        json_object_set_new(known, "differ", json_boolean(differ));
}

/* A JSON text is a YAML text. */
static int print_label(const char *label, const json_t *entry)
{
    json_t *text = json_string(label);
    char *quoted = json_dumps(text, JSON_ENCODE_ANY);
    json_decref(text);
    if (quoted == NULL)
        return CLI_FAILED;
    printf("  %s: %" JSON_INTEGER_FORMAT "%s\n", quoted,
           json_integer_value(json_object_get(entry, "level")),
           json_is_true(json_object_get(entry, "differ"))
               ? " # other producers' durations say another level"
               : "");
    free(quoted);
    return CLI_OK;
}

/* Prints the configuration's section `static`. Returns an exit code. */
static int export_static(const json_t *keys)
{
    json_t *labels = json_object();
    const json_t *key;
    size_t i, n_left_out = 0;
    int code = CLI_OK;
    json_array_foreach(keys, i, key)
    {
        if (http_is_family(key))
            continue;
        char *label = label_of(answer_text(key, "key"));
        if (label != NULL && strcmp(answer_text(key, "reason"), "predicted") == 0)
            add_label(labels, label, key);
        else
            n_left_out++;
        free(label);
    }
    puts("static:");
    const char *label;
    json_t *entry;
    json_object_foreach(labels, label, entry) if (code == CLI_OK) code = print_label(label, entry);
    if (n_left_out > 0)
        printf("  # left out: %zu keys without a label, or without a prediction\n", n_left_out);
    json_decref(labels);
    return code;
}

/* ---- the command ---- */

static void print_table(const json_t *all, const json_t *keys)
{
    const char *rank = http_says_by_keys(all) ? "class" : "level";
    printf("%-*s  samples    mean     p99    wait %s why\n", KEY_WIDTH, "key", rank);
    for (size_t i = 0; i < json_array_size(keys); i++)
        print_key(json_array_get(keys, i), rank);
    size_t there = (size_t)json_integer_value(json_object_get(all, "total"));
    if (there > json_array_size(keys))
        printf("and %zu more\n", there - json_array_size(keys));
    print_ignored_labels(json_object_get(all, "ignored_labels"));
}

/* Of several queues, each key says which one it belongs to. */
static int add_rows(json_t *rows, json_t *keys, const json_t *queue)
{
    for (size_t i = 0; i < json_array_size(keys); i++)
        served_queue_tag(queue, json_array_get(keys, i));
    return json_array_extend(rows, keys) == 0 ? CLI_OK : cli_no_memory();
}

/* With --json, the keys are only added to `rows`. */
static int print_queue(const struct args *w, const json_t *queue, const char *path, json_t *rows)
{
    int code;
    json_t *all = served_queue_get(w, queue, path, &code);
    if (all == NULL)
        return code;
    json_t *keys = sort(json_object_get(all, "keys"));
    if (keys == NULL)
        code = cli_no_memory();
    else if (args_given(w, "export"))
        code = export_static(keys);
    else if (args_given(w, "json"))
        code = add_rows(rows, keys, queue);
    else
        print_table(all, keys);
    json_decref(keys);
    json_decref(all);
    return code;
}

/* The export has room for one queue. */
static int print_queues(const struct args *w, const json_t *queues, const char *path)
{
    if (args_given(w, "export")) {
        served_queues_name_others(queues);
        return print_queue(w, json_array_get(queues, 0), path, NULL);
    }
    int code = CLI_OK;
    bool is_json = args_given(w, "json");
    json_t *rows = json_array();
    for (size_t i = 0; i < json_array_size(queues) && code == CLI_OK; i++) {
        if (!is_json) {
            fputs(i > 0 ? "\n" : "", stdout);
            served_queue_print(json_array_get(queues, i));
        }
        code = print_queue(w, json_array_get(queues, i), path, rows);
    }
    if (is_json && code == CLI_OK)
        answer_dump(rows, JSON_INDENT(2));
    json_decref(rows);
    return code;
}

int cli_keys(struct args *w)
{
    uint64_t limit = USUAL;
    char path[40];
    int code;
    if (strcmp(args_text(w, "export", "static"), "static") != 0)
        return args_usage(w, "--export: '%s' is not static", args_text(w, "export", ""));
    sorted_by = find_field(args_text(w, "sort", args_given(w, "export") ? "key" : "age"));
    if (sorted_by == NULL)
        return args_usage(w, "--sort: '%s' is not one of " SORT_FIELDS, args_text(w, "sort", ""));
    if (!args_number(w, "limit", 1, UINT64_MAX, &limit))
        return CLI_USAGE;
    if (args_given(w, "export") || limit > MOST)
        limit = MOST;
    snprintf(path, sizeof path, "/keys?limit=%" PRIu64, limit);
    json_t *queues = served_queues(w, &code);
    if (queues != NULL)
        code = print_queues(w, queues, path);
    json_decref(queues);
    return code;
}
