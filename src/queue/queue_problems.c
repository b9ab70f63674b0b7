/* Gathers a queue's problems, and the facts for its state, from its parts and its backend. */
#include "queue/queue_impl.h"

#include <string.h>

/* Starting and stopping are no problems, but they still hide their effects. */
static void add_not_ready(const struct queue *q, struct problems *out)
{
    const char *why = queue_not_ready(q);
    if (why[0] == '\0')
        return;
    struct problem p = problem_saying(PROBLEM_NOT_READY, why);
    if (q->was_missing)
        p.fix = "start the application that declares it, or correct its name in the configuration";
    p.is_hidden = strcmp(why, sm_name(&q->sm)) == 0 || strcmp(why, QUEUE_OPENS_REPORTS) == 0 ||
                  strcmp(why, QUEUE_SUBSCRIBES) == 0;
    problems_add(out, &p);
}

static void add_findings(const struct verdict *v, struct problems *out)
{
    for (size_t i = 0; v != NULL && i < json_array_size(v->findings); i++) {
        struct problem p = *problem_usual(PROBLEM_FINDING);
        if (json_unpack(json_array_get(v->findings, i), "{s:s, s:s, s:s}", "where", &p.topic,
                        "what", &p.what, "fix", &p.fix) == 0)
            problems_add(out, &p);
    }
}

void queue_list_problems(const struct queue *q, struct problems *out)
{
    out->n = 0;
    add_not_ready(q, out);
    add_findings(queue_check_verdict(q->check), out);
    health_check_add_problems(&q->health_check, out);
    advice_add_problems(&q->advice, out);
    survey_add_problems(&q->survey, out);
    parking_add_problems(q->parking, out);
    if (snapshots_are_failing(q->snapshots))
        problems_add(out, problem_usual(PROBLEM_NOT_SAVED));
    if (q->limited[0] != '\0')
        problems_add(out, &(struct problem){PROBLEM_LIMITED, q->limited, q->limited_fix,
                                            .remedy = REMEDY_CHECK});
    q->ops->add_problems(q, out);
}

struct summary queue_summarize(const struct queue *q, const struct problems *problems)
{
    const struct problem_kind *worst = problems_condition(problems);
    struct summary_facts facts = {
        .is_node_down = worst == problem_kind(PROBLEM_NODE_DOWN),
        .not_ready = queue_not_ready(q),
        .is_unanswered = queue_is_unanswered(q),
        .has_backlog = queue_backlog(q) > 0,
        .condition = worst != NULL ? worst->condition : NULL,
        .is_outage = worst != NULL && worst->is_outage,
        .is_shadow = q->options.conf->mode == CONF_MODE_SHADOW,
        .is_static = q->options.conf->mode == CONF_MODE_STATIC,
        .cause = {"", "", ""},
        .in_order = "",
        .unsorted = "",
    };
    q->ops->summarize(q, &facts);
    return summary_decide(&facts);
}

void queue_log_problems(struct queue *q)
{
    struct problems list;
    queue_list_problems(q, &list);
    problems_log(&list, &q->logged, q->options.log, name_of(q));
}
