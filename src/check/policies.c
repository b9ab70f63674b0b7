#include "check/policies.h"

#include "check/settings.h"
#include "config/work_gaps.h"
#include "config/work_queue.h"
#include "io/amqp/header_names.h"

#include <regex.h>
#include <stdio.h>
#include <string.h>

static const char *member(const json_t *policy, const char *name)
{
    const char *text = json_string_value(json_object_get(policy, name));
    return text != NULL ? text : "";
}

enum { PATTERN_BYTES = 1024 };
enum match { MATCH_UNKNOWN, MATCH_NO, MATCH_YES };

/* Takes the first `n` bytes of `pattern`. Perl's group "(?:" becomes a plain one. */
static enum match match_posix(const char *start, const char *pattern, size_t n, const char *name)
{
    char plain[PATTERN_BYTES];
    regex_t compiled;
    if (snprintf(plain, sizeof plain, "%s%.*s", start, (int)n, pattern) >= (int)sizeof plain)
        return MATCH_UNKNOWN;
    for (char *p = plain; (p = strstr(p, "(?:")) != NULL; p++)
        memmove(p + 1, p + 3, strlen(p + 3) + 1);
    if (regcomp(&compiled, plain, REG_EXTENDED | REG_NOSUB) != 0)
        return MATCH_UNKNOWN;
    bool is_found = regexec(&compiled, name, 0, NULL, 0) == 0;
    regfree(&compiled);
    return is_found ? MATCH_YES : MATCH_NO;
}

/* The length of a group's content with its closing parenthesis, or 0 if it has none. */
static size_t group_length(const char *content)
{
    unsigned depth = 1;
    for (size_t n = 0; content[n] != '\0'; n++) {
        if (content[n] == '\\' && content[n + 1] != '\0')
            n++;
        else if (content[n] == '(')
            depth++;
        else if (content[n] == ')' && --depth == 0)
            return n + 1;
    }
    return 0;
}

/* RabbitMQ's patterns are Perl's. Beyond POSIX, this reads the usual way to leave queues out, as in ^(?!dead$). Any other pattern
 * matches nothing here, and the daemon reports its effect once the work queue exists. */
static bool matches(const char *pattern, const char *name)
{
    static const char unless[] = "^(?!";
    if (strncmp(pattern, unless, strlen(unless)) != 0)
        return match_posix("", pattern, strlen(pattern), name) == MATCH_YES;
    const char *left_out = pattern + strlen(unless), *rest = left_out + group_length(left_out);
    return match_posix("^(", left_out, (size_t)(rest - left_out), name) == MATCH_NO &&
           match_posix("^", rest, strlen(rest), name) == MATCH_YES;
}

static bool applies_to(const json_t *policy, enum topology_queue_type type)
{
    const char *kind = member(policy, "apply-to");
    return strcmp(kind, "all") == 0 || strcmp(kind, "queues") == 0 ||
           strcmp(kind, type == TOPOLOGY_QUORUM ? "quorum_queues" : "classic_queues") == 0;
}

static json_int_t priority_of(const json_t *policy)
{
    return json_integer_value(json_object_get(policy, "priority"));
}

static const json_t *policy_of(const json_t *policies, const char *vhost, const char *queue,
                               enum topology_queue_type type)
{
    const json_t *best = NULL;
    for (size_t i = 0; i < json_array_size(policies); i++) {
        const json_t *one = json_array_get(policies, i);
        if (strcmp(member(one, "vhost"), vhost) == 0 && applies_to(one, type) &&
            (best == NULL || priority_of(one) > priority_of(best)) &&
            matches(member(one, "pattern"), queue))
            best = one;
    }
    return best;
}

/* The facts of a new work queue under this policy. Returns false if memory is short. */
static bool predict(const struct work_view *v, const json_t *policy, struct queue_facts *out)
{
    struct shape shape;
    struct settings settings;
    shape_init(&shape);
    work_queue_shape(v, 0, &shape);
    if (!settings_of_shape(work_queue_type(v), &shape, v->version, &settings))
        return false;
    settings.policy = json_incref(json_object_get(policy, "definition"));
    *out = settings_facts(&settings);
    settings_fini(&settings);
    return true;
}

struct rival_policy policies_find_rival(const json_t *policies, const struct policy_subject *s)
{
    struct queue_facts work;
    struct work_view v = s->view;
    v.work = &work;
    v.way_back = BACK_EXCHANGE_PREFIX "intake";
    const json_t *rival = policy_of(policies, s->vhost, s->work_queue, work_queue_type(&v));
    if (rival == NULL || rival == policy_of(policies, s->vhost, s->intake, v.intake->type) ||
        !predict(&v, rival, &work))
        return (struct rival_policy){0};
    enum work_gap loss = work_queue_loss(&v);
    if (loss == WORK_N_GAPS)
        return (struct rival_policy){0};
    return (struct rival_policy){member(rival, "name"), work_gap_words(&v, loss).effect};
}
