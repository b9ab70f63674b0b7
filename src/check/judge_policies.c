/* Whether Harbinger sees the intake's policies, without which it does not order the queue. */
#include "check/judge_internal.h"
#include "config/known_rules.h"

/* A command has one attempt. The API may know a new queue before its policies, and cannot know a missing one. */
static enum policy_sight sight_of(const struct check_facts *e)
{
    if (e->intake_in_force != NULL)
        return e->intake_in_force->policy_sight;
    if (policies_are_waived(e->conf) || check_facts_shows_policies(e))
        return POLICIES_SEEN;
    bool is_early = check_facts_awaits_policies(e, e->conf->intake.queue) ||
                    (e->no_management.code == 0 && (check_facts_lacks(e, 0) || e->found[0].away));
    return is_early ? POLICIES_AWAITED : POLICIES_UNSEEN;
}

void judge_policies(const struct judge *j, const struct judged_queue *intake)
{
    enum policy_sight sight = sight_of(j->check_facts);
    const char *why;
    if (sight != POLICIES_FADING && sight != POLICIES_UNSEEN)
        return;
    if (check_facts_answer(j->check_facts, QUESTION_QUEUE(j->conf->intake.queue), &why) != NULL)
        why = "the management API has no statistics of it, which RabbitMQ 3 needs to show policies";
    verdict_found(
        j->verdict, intake->where, step_aside_policy_fix(j->conf),
        "Harbinger cannot see its policies (%s), and %s its jobs to the workers that consume it",
        why, sight == POLICIES_FADING ? "after a minute will leave" : "leaves");
}
