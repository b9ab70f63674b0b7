/* harbinger why KEY: what would happen to its next message, in sentences. */
#include "base/num.h"
#include "base/text.h"
#include "cli/common/answer.h"
#include "cli/common/cli.h"
#include "cli/common/served_queues.h"
#include "cli/ops/commands.h"
#include "harbinger/workload.h"

#include <event2/http.h>
#include <stdlib.h>
#include <string.h>

const struct command_option cli_why_options[] = {
    HTTP_GET_OPTIONS,
    {"json", NULL, "print the daemon's JSON answer"},
    {0},
};

/* What stands behind the words of HB_REASON_MAP. */
static const char *explain(const char *reason)
{
    static const char *const all[][2] = {
        {"predicted", "from its own durations"},
        {"unready", "too few durations are known yet, of all keys together"},
        {"cold_key", "too few durations of this key are known"},
        {"high_spread", "its durations vary too much for one estimate"},
        {"censored", "too many of its deliveries ended without a duration"},
        {"stale_key", "it was not seen for too long"},
        {"invalid_key", "it is not a valid key"},
        {"family", "from its producer's latest durations, because the key itself is not known"},
        {"pooled", "from the durations of all keys: neither it nor its producer is known"},
        {0},
    };
    return answer_words(all, reason);
}

static const char *explain_estimate(const json_t *o)
{
    const char *reason = answer_text(o, "reason");
    bool chained = json_is_object(json_object_get(o, "chain"));
    if (chained && strcmp(reason, "predicted") == 0)
        return "from its own durations and the chain before it";
    if (chained && strcmp(reason, "family") == 0)
        return "from the chain before it: it has no durations itself";
    return explain(reason);
}

static void print_chain(const json_t *chain)
{
    const json_t *links = json_object_get(chain, "links");
    if (links == NULL)
        return;
    printf("chain       %.4g ms for any job\n", answer_number(chain, "typical_ms"));
    for (size_t i = 0; i < json_array_size(links); i++) {
        const json_t *link = json_array_get(links, i);
        const char *name = http_key_name(link);
        double n = answer_number(link, "samples");
        printf("            %.4g ms for ", answer_number(link, "estimate_ms"));
        cli_print_string(name, 1000);
        if (n > 0)
            printf(" (%.4g ms from %.0f duration%s)\n", answer_number(link, "own_ms"), n,
                   n > 1 ? "s" : "");
        else
            puts(" (no durations)");
    }
}

static void print_class(const json_t *o)
{
    unsigned class = (unsigned)answer_number(o, "class");
    printf("class       %u: %.4g to %.4g ms\n", class, hb_size_class_from(class),
           hb_size_class_from(class + 1));
}

static void print_levels(const json_t *o)
{
    const json_t *at = json_object_get(o, "boundaries_ms");
    printf("levels      ");
    if (json_array_size(at) == 0)
        printf("no boundaries are known yet");
    for (size_t i = 0; i < json_array_size(at); i++)
        printf("%s%zu up to %.4g ms", i > 0 ? ", " : "", i,
               json_number_value(json_array_get(at, i)));
    if (json_array_size(at) > 0)
        printf(", %zu above", json_array_size(at));
    puts("");
}

/* With RabbitMQ's priorities the order is on or off: `least` is where it begins. There are budgets where
 * that is 0. */
static const char *order_words(double dial, double least)
{
    if (dial < 0.05 || dial < least)
        return "does not trust the estimates yet, so the order is FIFO";
    return dial < 0.95 && least == 0 ? "trusts the estimates in part, so budgets are smaller"
                                     : "trusts the estimates";
}

/* What stands behind the words of RESERVE_STATE_MAP. */
static const char *why_not_kept(const char *state)
{
    static const char *const all[][2] = {
        {"unknown_slots", "Harbinger does not serve all workers, or cannot count their slots"},
        {"few_slots", "the workers have too few"},
        {"learning", "the estimates have not proved right yet"},
        {"few_short", "most jobs are not short"},
        {"quiet", "no short job has come lately"},
        {"load", "long jobs need them all to keep up"},
        {"backlog", "too much work waits"},
        {"budget", "the oldest job has been delayed enough"},
        {0},
    };
    return answer_words(all, state);
}

static void print_reserve(const json_t *r)
{
    const char *state = answer_text(r, "state");
    if (strcmp(state, "kept") == 0)
        printf("reserve     %.0f of %.0f slots, for jobs that are expected to take less than %.4g "
               "ms\n",
               answer_number(r, "slots"), answer_number(r, "worker_slots"),
               answer_number(r, "short_below_ms"));
    else if (state[0] != '\0' && strcmp(state, "off") != 0)
        printf("reserve     no slots: %s (%s)\n", why_not_kept(state), state);
}

static void print_policy(const json_t *o)
{
    const json_t *p = json_object_get(o, "policy"), *b = json_object_get(p, "budget");
    if (strcmp(answer_text(p, "name"), "sept") != 0)
        return;
    double dial = answer_number(p, "dial"), cap = answer_number(p, "cap_ms");
    print_class(o);
    printf("dial        %.2f: Harbinger %s\n", dial,
           order_words(dial, answer_number(p, "min_dial")));
    if (!json_is_number(json_object_get(p, "cap_ms")))
        puts("cap         none yet: too few jobs have arrived");
    else
        printf("cap         %.4g ms: %s\n", cap,
               answer_number(o, "estimate_ms") >= cap
                   ? "this job is among the longest, which keep their order"
                   : "this job may overtake jobs that are expected to take longer");
    if (json_is_object(b))
        printf("budget      the oldest has waited %.4g ms, and was delayed by later ones for %.4g "
               "of %.4g "
               "ms\n",
               answer_number(b, "oldest_waited_ms"), answer_number(b, "overtaken_ms"),
               answer_number(b, "limit_ms"));
    print_reserve(json_object_get(p, "reserve"));
}

static void print_short_verdict(const json_t *o, const json_t *s)
{
    double below_ms = answer_number(s, "below_ms");
    if (json_is_object(json_object_get(o, "field")))
        printf(
            "by its field: jobs that are expected to take less than %.4g ms go to short workers\n",
            below_ms);
    else if (json_is_true(json_object_get(s, "is_short")))
        printf(
            "yes, below %.4g ms: it goes to a short worker, unless another would start it sooner\n",
            below_ms);
    else if (strcmp(answer_text(o, "reason"), "predicted") != 0)
        puts("no: only a job with an estimate of its own goes to short workers");
    else
        printf("no: only jobs that are expected to take less than %.4g ms go to short workers\n",
               below_ms);
}

/* In shadow mode, the head has said that all of this is what predictive mode would do. */
static void print_short_workers(const json_t *o)
{
    const json_t *s = json_object_get(o, "short_workers");
    const char *blocker = answer_text(s, "blocker");
    if (!json_is_object(s))
        return;
    fputs("short       ", stdout);
    if (blocker[0] != '\0' && strcmp(blocker, "shadow") != 0) {
        answer_print_text("not now: the short workers run all jobs (", s, "blocker");
        puts(")");
    } else if (answer_number(s, "below_ms") > 0) {
        print_short_verdict(o, s);
    } else {
        puts("not yet: too few durations are known to tell which jobs are short");
    }
}

/* What follows it is the prediction, which only the predictive mode obeys. */
static void print_head(const json_t *o)
{
    const char *key = http_key_name(o);
    const json_t *served = json_object_get(o, "served");
    bool by_hand = strcmp(answer_text(served, "reason"), "static") == 0;
    cli_print_string(key, 1000);
    if (http_says_by_keys(o))
        printf(": class %.0f\n", answer_number(o, "class"));
    else
        printf(": level %.0f\n", answer_number(by_hand ? served : o, "level"));
    if (by_hand)
        puts("mode        static: the level comes from the configuration, not from durations");
    else if (strcmp(answer_text(served, "reason"), "shadow") == 0)
        puts("mode        shadow: it waits in order of arrival; predictive would do this");
}

static void print_waits(const json_t *o)
{
    char median[32], p99[32], latency[32];
    if (!json_is_number(json_object_get(o, "wait_median_ms")))
        return;
    cli_format_ms(answer_number(o, "wait_median_ms"), median);
    cli_format_ms(answer_number(o, "wait_p99_ms"), p99);
    cli_format_ms(answer_number(o, "latency_median_ms"), latency);
    printf("waits       median %s, p99 %s; the median latency is about %s\n", median, p99, latency);
}

static void print_fields(const json_t *o)
{
    const json_t *chosen = json_object_get(o, "field"), *best = json_object_get(o, "candidates");
    if (!json_is_array(best))
        return;
    if (!json_is_object(chosen))
        fputs("field       none tells its durations so far", stdout);
    answer_print_field("field       ", chosen);
    for (size_t i = 0; i < json_array_size(best); i++)
        answer_print_field(i == 0 ? "\ncandidates  " : "\n            ", json_array_get(best, i));
    puts("");
}

static void print_durations(const json_t *o)
{
    char median[32], tail[32];
    answer_format_quantile(o, "median", median);
    answer_format_quantile(o, "tail", tail);
    printf("durations   %.0f, mean %.4g ms, median %s, p99 %s", answer_number(o, "samples"),
           answer_number(o, "mean_ms"), median, tail);
    if (strcmp(answer_text(o, "reason"), "high_spread") == 0)
        printf(" (%.3g medians)", answer_number(o, "spread_ratio"));
    printf("\ncensored    %.1f %% of its deliveries ended without a duration\n",
           100 * answer_number(o, "censored_share"));
}

static void print(const json_t *o)
{
    char failures[ANSWER_FAILURES_BYTES];
    print_head(o);
    const char *source = answer_text(o, "source");
    if (source[0] != '\0') {
        printf("source      ");
        cli_print_string(source, 80);
        puts("");
    }
    printf("estimate    ");
    if (answer_number(o, "estimate_ms") > 0)
        printf("%.4g ms, ", answer_number(o, "estimate_ms"));
    printf("%s (%s)\n", explain_estimate(o), answer_text(o, "reason"));
    if (answer_number(o, "estimate_ms") > 0)
        puts("            This is a rough figure, which serves to order the jobs.");
    print_chain(json_object_get(o, "chain"));
    if (json_is_true(json_object_get(o, "known")))
        print_durations(o);
    else if (answer_number(o, "jobs") > 0)
        printf("durations   none yet, although %.0f jobs have arrived\n", answer_number(o, "jobs"));
    else
        puts("durations   none: no such key was seen; harbinger keys lists those that were");
    if (answer_format_failures(o, failures))
        printf("failures    %s\n", failures);
    print_fields(o);
    print_waits(o);
    if (!http_says_by_keys(o))
        print_levels(o);
    print_policy(o);
    print_short_workers(o);
}

/* ---- which queues ---- */

static bool has_seen_key(const json_t *answer)
{
    return json_is_true(json_object_get(answer, "known")) || answer_number(answer, "jobs") > 0;
}

/* Appends the answers of the queues that have seen the key to `seen`, or else the first queue's answer. */
static int ask_all(const struct args *w, const json_t *queues, const char *path, json_t *seen)
{
    int code = CLI_OK;
    for (size_t i = 0; i < json_array_size(queues) && code == CLI_OK; i++) {
        const json_t *queue = json_array_get(queues, i);
        json_t *answer = served_queue_get(w, queue, path, &code);
        served_queue_tag(queue, answer);
        if (answer != NULL && (i == 0 || has_seen_key(answer)) &&
            json_array_append(seen, answer) < 0)
            code = cli_no_memory();
        json_decref(answer);
    }
    if (json_array_size(seen) > 1 && !has_seen_key(json_array_get(seen, 0)))
        (void)json_array_remove(seen, 0);
    return code;
}

/* ---- a key that no queue has seen ---- */

enum { MOST_SUGGESTED = 5, MOST_TYPOS = 2 };

static bool resembles(const char *typed, const char *name)
{
    const char *slash = strchr(name, '/');
    size_t n_typos = minimum(text_distance(text_of(typed), name),
                             text_distance(text_of(typed), slash != NULL ? slash + 1 : name));
    return strstr(name, typed) != NULL || n_typos <= minimum(MOST_TYPOS, strlen(typed) / 3);
}

/* Returns an object whose members are the names that resemble `typed`. Those with the most work come first. */
static json_t *find_similar(const struct args *w, const json_t *queues, const char *typed)
{
    json_t *names = json_object();
    int code = CLI_OK;
    for (size_t i = 0; i < json_array_size(queues) && code == CLI_OK; i++) {
        json_t *answer = served_queue_get(w, json_array_get(queues, i), "/keys", &code);
        const json_t *keys = json_object_get(answer, "keys");
        for (size_t k = 0; k < json_array_size(keys); k++) {
            const json_t *key = json_array_get(keys, k);
            if (!http_is_family(key) && resembles(typed, http_key_name(key)) &&
                json_object_size(names) < MOST_SUGGESTED)
                (void)json_object_set_new(names, http_key_name(key), json_null());
        }
        json_decref(answer);
    }
    return names;
}

static void say_unknown(const struct args *w, const json_t *queues, const char *typed)
{
    json_t *names = find_similar(w, queues, typed);
    if (json_array_size(queues) > 1)
        fprintf(stderr, "harbinger: none of the %zu queues has seen '", json_array_size(queues));
    else
        fputs("harbinger: the queue has not seen '", stderr);
    cli_write_text(stderr, typed, strlen(typed), SIZE_MAX);
    fputs(json_object_size(names) > 0 ? "'; did you mean:\n"
                                      : "'; 'harbinger keys' lists the known kinds\n",
          stderr);
    for (void *i = json_object_iter(names); i != NULL; i = json_object_iter_next(names, i)) {
        const char *name = json_object_iter_key(i);
        fputs("  ", stderr);
        cli_write_text(stderr, name, strlen(name), SIZE_MAX);
        fputs("\n", stderr);
    }
    json_decref(names);
}

/* ---- the command ---- */

/* The JSON's top level is the first answer, as if there were only one queue. */
static void print_answers(const struct args *w, const json_t *queues, json_t *answers)
{
    bool are_several = json_array_size(queues) > 1;
    if (args_given(w, "json")) {
        json_t *first = json_copy(json_array_get(answers, 0));
        if (are_several)
            (void)json_object_set(first, "queues", answers);
        answer_dump(first, JSON_INDENT(2));
        json_decref(first);
        return;
    }
    for (size_t i = 0; i < json_array_size(answers); i++) {
        fputs(i > 0 ? "\n" : "", stdout);
        if (are_several) {
            answer_print_name(json_array_get(answers, i));
            puts(":");
        }
        print(json_array_get(answers, i));
    }
}

/* A whole key has an answer before its first job. An unknown single word has none, because it would be read as a producer. */
static int respond(const struct args *w, const json_t *queues, json_t *answers)
{
    const char *typed = w->operands[0];
    if (!has_seen_key(json_array_get(answers, 0))) {
        say_unknown(w, queues, typed);
        if (strchr(typed, '/') == NULL && !args_given(w, "json"))
            return CLI_NOT_FOUND;
        served_queues_name_others(queues);
    }
    print_answers(w, queues, answers);
    return CLI_OK;
}

int cli_why(struct args *w)
{
    char path[4096];
    int code;
    if (w->n_operands != 1)
        return args_usage(w, "name a key; 'harbinger keys' lists them");
    char *key = evhttp_encode_uri(w->operands[0]);
    int n = snprintf(path, sizeof path, "/why?key=%s", key != NULL ? key : "");
    free(key);
    if (n >= (int)sizeof path || w->operands[0][0] == '\0')
        return args_usage(w, "a key has 1 to 1000 characters");
    json_t *queues = served_queues(w, &code), *answers = json_array();
    if (code == CLI_OK)
        code = ask_all(w, queues, path, answers);
    if (code == CLI_OK)
        code = respond(w, queues, answers);
    json_decref(answers);
    json_decref(queues);
    return code;
}
