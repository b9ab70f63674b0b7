#include "core/forward/words.h"

#include "core/forward/worker_queues.h"

#include <stdio.h>

#define ADD_THE_LINE(arguments)                                                                    \
    "add Harbinger's package to every worker (docs/workers.md)%s. The packages serve Celery, "     \
    "pika, aio-pika, amqplib and the Java client; for other libraries use the proxy. For Celery, " \
    "the line "                                                                                    \
    "`harbinger_celery.use_work_queue(app, " arguments ")` is enough"

enum { LITERAL_BYTES = 512 };

static const char *failure_or(const struct forward_subject *s, const char *otherwise)
{
    return s->failure != NULL && s->failure[0] != '\0' ? s->failure : otherwise;
}

static bool knows_stray(const struct forward_subject *s)
{
    return s->stray != NULL && s->stray[0] != '\0';
}

static const char *why(enum forward_obstacle obstacle, const struct forward_subject *s)
{
    switch (obstacle) {
    case FORWARD_NO_OBSTACLE: break;
    case FORWARD_CONNECTION: return failure_or(s, "the publishing connection is not up yet");
    case FORWARD_BLOCKED: return "RabbitMQ has blocked publishing (memory or disk alarm)";
    case FORWARD_REFUSED:
    case FORWARD_FAILING: return failure_or(s, "RabbitMQ refuses the jobs");
    case FORWARD_FULL: return "the work queue is full";
    case FORWARD_UNCOUNTED:
        return "the workers have not been counted yet, or the policies not read";
    case FORWARD_NO_WORKERS: return "no worker consumes the work queue";
    case FORWARD_INTAKE_WORKERS:
        return s->may_be_replicas && !knows_stray(s)
                   ? "some workers do not consume the work queue, or a replica "
                     "that this one cannot hear forwards the jobs"
                   : "some workers do not consume the work queue";
    case FORWARD_SINGLE_ACTIVE:
        return "the queue has a single active consumer, and workers of two queues would run its "
               "jobs out of order";
    case FORWARD_DELIVERY_LIMIT:
        return s->may_crash_again ? "Harbinger has crashed as it took the queue's oldest jobs, and "
                                    "more crashes could use up their deliveries"
                                  : "the queue's delivery limit is so low that crashes of "
                                    "Harbinger could drop a job";
    case FORWARD_NO_PRIORITIES:
        return "a quorum queue has no priorities before RabbitMQ 4.0, so forwarding would gain "
               "nothing";
    case FORWARD_UNSEEN_POLICIES:
        return "the management API does not show the queue's policies, which may set a TTL or a "
               "limit";
    case FORWARD_DROP_HEAD:
        return "the queue has a length limit with drop-head, and forwarded jobs would run in place "
               "of newer ones";
    case FORWARD_LENGTH_LIMIT:
        return "the quorum work queue has a length limit below 100, or too low for the backlog, "
               "so a job that fails could get both queues' deliveries";
    case FORWARD_OLD_BACKLOG:
        return "jobs that can expire have waited in the queue, and forwarding would start their "
               "time again";
    case FORWARD_WORK_DROPS: return s->loss != NULL ? s->loss : "the work queue could drop jobs";
    }
    return "";
}

/* The operator will paste the name into Python, between double quotes. */
static const char *escaped(const char *name, char out[LITERAL_BYTES])
{
    size_t n = 0;
    for (; *name != '\0' && n + 2 < LITERAL_BYTES; name++) {
        if (*name == '"' || *name == '\\')
            out[n++] = '\\';
        out[n++] = *name;
    }
    out[n] = '\0';
    return out;
}

static void name_the_line(const struct forward_subject *s, struct forward_words *out)
{
    char intake[LITERAL_BYTES], work[LITERAL_BYTES];
    char entry[WORKER_QUEUES_ENTRY_BYTES], variable[WORKER_QUEUES_ENTRY_BYTES + 48] = "";
    if (worker_queues_entry(s->intake, s->work_queue, entry))
        (void)snprintf(variable, sizeof variable, ", and list `%s` in " WORKER_QUEUES_VARIABLE,
                       entry);
    if (worker_queues_is_default(s->intake, s->work_queue))
        (void)snprintf(out->fix, sizeof out->fix, ADD_THE_LINE("queue=[\"%s\"]"), variable,
                       escaped(s->intake, intake));
    else
        (void)snprintf(out->fix, sizeof out->fix, ADD_THE_LINE("queue=\"%s\", work=\"%s\""),
                       variable, escaped(s->intake, intake), escaped(s->work_queue, work));
}

void forward_words(enum forward_obstacle obstacle, const struct forward_subject *subject,
                   struct forward_words *out)
{
    const char *fix = "";
    if (obstacle == FORWARD_NO_WORKERS)
        fix =
            "start workers that consume the work queue. Until then the jobs stay in your queue, so "
            "autoscalers must read that one. A worker that polls with basic.get, as Symfony "
            "Messenger does, cannot join the sidecar: use the proxy for it";
    else if (obstacle == FORWARD_DROP_HEAD)
        fix = "set overflow to reject-publish, or remove the limit, or use the proxy";
    else if (obstacle == FORWARD_LENGTH_LIMIT)
        fix = "raise the limit and replace the work queue, or use the proxy. With a limit of 100 "
              "or more, Harbinger also resumes when the backlog has fallen to half of it";
    else if (obstacle == FORWARD_OLD_BACKLOG)
        fix = "wait until the workers have emptied the queue";
    else if (obstacle == FORWARD_SINGLE_ACTIVE)
        fix = "remove the queue from Harbinger's configuration, because its jobs must keep their "
              "order";
    else if (obstacle == FORWARD_DELIVERY_LIMIT && subject->may_crash_again)
        fix = "find the cause, such as a job that is too large for Harbinger's memory. Harbinger "
              "resumes when the workers have emptied the queue";
    else if (obstacle == FORWARD_DELIVERY_LIMIT)
        fix =
            "raise the delivery limit to 10 or more, and to at least twice the number of replicas";
    else if (obstacle == FORWARD_NO_PRIORITIES)
        fix = "upgrade RabbitMQ, or use the proxy, or set work.type: classic (not replicated) and "
              "replace the work queue";
    else if (obstacle == FORWARD_UNSEEN_POLICIES && subject->policy_fix != NULL)
        fix = subject->policy_fix;
    else if (obstacle == FORWARD_WORK_DROPS && subject->loss_fix != NULL)
        fix = subject->loss_fix;
    (void)snprintf(out->why, sizeof out->why, "%s", why(obstacle, subject));
    (void)snprintf(out->fix, sizeof out->fix, "%s", fix);
    if (obstacle == FORWARD_INTAKE_WORKERS && knows_stray(subject))
        (void)snprintf(out->why, sizeof out->why, "%s (%s)", why(obstacle, subject),
                       subject->stray);
    if (obstacle == FORWARD_INTAKE_WORKERS)
        name_the_line(subject, out);
}

const char *forward_sort_blocker_words(enum forward_sort_blocker sort_blocker)
{
    switch (sort_blocker) {
    case FORWARD_NO_SORT_BLOCKER: break;
    case FORWARD_QUEUE_RULES:
        return "the queue has a near length limit, a low delivery limit, a rule about its "
               "consumers, or rules that Harbinger has not seen";
    case FORWARD_TENANTS: return "fair.tenant orders the jobs";
    case FORWARD_TIGHT_JOBS: return "some jobs are close to their deadlines";
    case FORWARD_UNMOVABLE_JOBS:
        return "some jobs would not stay as they are, for example because the queue's TTL is newer "
               "than they are";
    case FORWARD_OTHER_REPLICAS: return "another replica objects to it, or cannot be heard";
    case FORWARD_UNFIT_WORKERS:
        return "some workers consume only the work queue, or lack Harbinger's package";
    case FORWARD_MOVE_FAILED: return "the latest attempt has failed (see work.sorted in the log)";
    }
    return "";
}
