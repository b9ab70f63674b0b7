#include "core/inventory/summary.h"

#include <string.h>

static struct summary because(const char *state, enum summary_tone tone, const char *text,
                              const char *why)
{
    return (struct summary){state, tone, text, {"", why, ""}};
}

static struct summary say(const char *state, enum summary_tone tone, const char *text)
{
    return because(state, tone, text, "");
}

/* An obstacle with another reason is only an effect. */
static struct summary of_unready(const struct summary_facts *f)
{
    struct summary s =
        because("not ready", SUMMARY_BAD, "No job can pass through Harbinger.", f->not_ready);
    if (strcmp(f->cause.why, f->not_ready) == 0)
        s.cause = f->cause;
    return s;
}

/* A queue that is new or scaled to zero has no worker either, so only waiting jobs make that a warning. */
static struct summary of_obstacle(const struct summary_facts *f)
{
    struct summary s = say(f->is_starting ? "starting" : "not ordering", SUMMARY_NEUTRAL,
                           "Harbinger leaves new jobs in your queue, where they keep their order.");
    if (f->lacks_workers && f->has_backlog)
        s = say("no workers", SUMMARY_WARNING, "Jobs wait for a worker.");
    else if (f->lacks_workers)
        s = say("no workers", SUMMARY_NEUTRAL, "No job waits.");
    if (f->restore == SUMMARY_RESTORE_MOVES)
        s.text = "The jobs in the work queue are moving back to your queue.";
    else if (f->restore == SUMMARY_RESTORE_LACKS_ROOM)
        s.text =
            "The jobs in the work queue stay there until workers have made room in your queue.";
    s.cause = f->cause;
    return s;
}

static struct summary of_order(const struct summary_facts *f)
{
    if (f->is_shadow)
        return say("shadow", SUMMARY_NEUTRAL,
                   "Harbinger only watches. Set `mode: predictive` to order the jobs.");
    if (f->is_static)
        return say("static", SUMMARY_NEUTRAL,
                   "Harbinger orders the jobs by the levels in its configuration.");
    if (f->is_learning)
        return say("learning", SUMMARY_NEUTRAL,
                   "Jobs keep their order until the estimates have proved right.");
    bool is_held_back = f->in_order[0] != '\0' || f->unsorted[0] != '\0';
    if (f->is_sorting)
        return say("sorting", is_held_back ? SUMMARY_NEUTRAL : SUMMARY_GOOD,
                   "Harbinger sorts the backlog again while the workers go on.");
    if (f->in_order[0] != '\0')
        return because("not ordering", SUMMARY_NEUTRAL,
                       "New jobs keep their order of arrival for now.", f->in_order);
    if (f->unsorted[0] != '\0')
        return because("unsorted", SUMMARY_NEUTRAL,
                       "Harbinger orders new jobs, but cannot sort those that already wait.",
                       f->unsorted);
    return say("ordering", SUMMARY_GOOD, "Harbinger lets short jobs go first.");
}

/* A cause ranks before its effects. */
static struct summary of_facts(const struct summary_facts *f)
{
    if (f->is_node_down)
        return say("node down", SUMMARY_BAD,
                   "The jobs on that RabbitMQ node wait until it is back.");
    if (f->not_ready[0] != '\0')
        return of_unready(f);
    if (f->is_unanswered)
        return (struct summary){
            "no answer",
            SUMMARY_BAD,
            "RabbitMQ does not answer, so Harbinger cannot tell whether jobs get done.",
            {"", "", "make sure that RabbitMQ runs, and that the daemon can reach it"}};
    if (f->cause.obstacle[0] != '\0' || f->is_starting || f->lacks_workers)
        return of_obstacle(f);
    return of_order(f);
}

/* A problem names the state only if it is worse, because the facts are newer than the verdict. */
struct summary summary_decide(const struct summary_facts *f)
{
    struct summary s = of_facts(f);
    enum summary_tone tone = f->is_outage ? SUMMARY_BAD : SUMMARY_WARNING;
    if (f->condition != NULL && tone > s.tone) {
        s.state = f->condition;
        s.tone = tone;
    }
    return s;
}

const char *summary_tone_name(enum summary_tone tone)
{
    static const char *const names[] = {[SUMMARY_GOOD] = "good",
                                        [SUMMARY_NEUTRAL] = "neutral",
                                        [SUMMARY_WARNING] = "warning",
                                        [SUMMARY_BAD] = "bad"};
    return names[tone];
}
