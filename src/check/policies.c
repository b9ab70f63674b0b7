#include "check/policies.h"

#include "check/settings.h"
#include "config/work_gaps.h"
#include "config/work_queue.h"
#include "io/amqp/header_names.h"

#include <regex.h>
#include <string.h>

static const char *member(const json_t *policy, const char *name)
{
    const char *text = json_string_value(json_object_get(policy, name));
    return text != NULL ? text : "";
}

/* RabbitMQ's patterns are Perl's. One that POSIX cannot read usually leaves a few queues out, as ^(?!dead$) does. */
static bool may_match(const char *pattern, const char *name)
{
    regex_t compiled;
    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB) != 0)
        return true;
    bool matches = regexec(&compiled, name, 0, NULL, 0) == 0;
    regfree(&compiled);
    return matches;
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
            may_match(member(one, "pattern"), queue))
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
