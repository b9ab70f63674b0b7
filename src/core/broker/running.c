/*
 * Jobs that do not run from their pull to their settlement.
 *
 * A job's attempt is the one record of its run. Fair share and the limits count the jobs that the policy has handed out, and the
 * reserve looks at their attempts. So two corrections are enough for all of them:
 *
 *   A job that its worker keeps until it is due does not count until then.
 *   A job that is acked at its start stays handed out. Its owner is told of the ack and its bytes are released, but its record
 *   moves to `acked` until the owner tells of the end.
 *
 * So a job counts for its tenant and its limit from its delivery, or from its ETA, until its ack or the event of its end. Tasks that
 * a worker has prefetched before another tenant arrives still run first.
 *
 * If a Celery task's last event is missing, as after `Ignore`, the heartbeats end the task, or at the latest a timeout of 11 minutes
 * or ten times its estimate. Without heartbeats the timeout is three times the estimate plus 10 s, and without any events about 5 s.
 * After a timeout the daemon warns, and for two minutes that worker's tasks count only until their acks. If a task ends without an
 * event, another one can stop counting in its place.
 */
#include "core/broker/broker_internal.h"

/* ---- jobs that start later ---- */

void broker_keep_until(struct hb_broker *b, const struct hb_delivery *d, int64_t due_at)
{
    struct attempt *a = inflight_find(&b->inflight, d->id);
    if (a == NULL || a->token != d->token || a->m->policy.is_kept)
        return;
    a->runs_from = due_at;
    b->next_due = mono_min(b->next_due, due_at);
    policy_keep(b->policy, &a->m->policy, true);
    broker_leave(b);
}

void hb_broker_keep(struct hb_broker *b, const struct hb_delivery *d)
{
    broker_keep_until(b, d, MONO_NEVER);
}

/* Workers can keep many thousands of jobs. A walk also starts those of the next second, so there is at most one in a second. */
void running_start_due(struct hb_broker *b)
{
    const struct list *const lists[] = BROKER_AT_WORKERS(b);
    b->next_due = MONO_NEVER;
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        for (struct list *node = lists[i]->next; node != lists[i]; node = node->next) {
            const struct attempt *a = LIST_ENTRY(node, struct attempt, link);
            if (!a->m->policy.is_kept)
                continue;
            if (a->runs_from - MONO_S <= b->now)
                policy_keep(b->policy, &a->m->policy, false);
            else
                b->next_due = mono_min(b->next_due, a->runs_from);
        }
    }
}

/* ---- jobs that end later ---- */

enum { WAITS_AVERAGED = 16 };

static void outlast_ack(struct hb_broker *b, const struct attempt *a)
{
    if (a == NULL || !a->m->has_owner || !inflight_reserve(&b->acked))
        return;
    struct attempt *run = inflight_add(&b->acked, a->m, MONO_NEVER);
    run->consumer = a->consumer;
    run->runs_from = mono_min(a->runs_from, b->now);
    run->is_short = a->is_short;
    b->wait_in_worker_ms +=
        (mono_to_ms(b->now - run->runs_from) - b->wait_in_worker_ms) / WAITS_AVERAGED;
}

static void end_run(struct hb_broker *b, struct attempt *run)
{
    struct hb_message *m = run->m;
    inflight_remove(&b->acked, run);
    if (b->acked.n == 0)
        b->wait_in_worker_ms = 0;
    reserving_review(b);
    policy_done(b->policy, &m->policy, -1, b->now);
    fairness_count_running(b, m, false);
    fairness_leave(b, m);
    record_free(m);
}

void broker_follow_run(struct hb_broker *b, uint64_t id, bool goes_on, int64_t now)
{
    struct attempt *run = inflight_find(&b->acked, id);
    broker_see(b, now);
    if (goes_on && run == NULL)
        outlast_ack(b, inflight_find(&b->inflight, id));
    else if (!goes_on && run != NULL)
        end_run(b, run);
    broker_leave(b);
}
