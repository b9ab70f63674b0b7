/*
 * A requeue is the default, because it needs no publish and so cannot fail for an alarm, a permission or a full
 * queue. Each rule below names a harm that a requeue would do, and the conditions under which a copy does less.
 *
 * The rules rest on three facts about RabbitMQ, each with a test in tests/sim/test_quirks.py. From 3.10 to 4.3, a
 * requeue marks a job but keeps its deadline, and a length limit counts only ready jobs. Up to 4.2, a quorum queue
 * counts every return against its delivery limit; 4.3 does not count a nack, which the caller tells in `is_counted`.
 */
#include "core/intake/exit.h"

/* If the delivery is lost or the daemon stops first, the job stays in its spill queue and comes again. */
static enum delivery_exit send_home(const struct exit_facts *f)
{
    if (f->has_tag && f->can_copy && (f->drains || !f->is_cancelling))
        return EXIT_COPY;
    return f->has_tag && !f->drains ? EXIT_LATER : EXIT_NACK;
}

/* Whether to copy a job only so that it is not marked as redelivered. That is honest only if no consumer can have
 * had the job. By default it must also be free of side effects: a copy would restart a TTL, could push a job out of
 * a bounded queue, and would lose its place if jobs were ready behind it. The place and the route are given up only
 * for a framework that discards marked jobs. */
static bool spares_mark(const struct exit_facts *f)
{
    if (!f->is_unseen || f->has_rule)
        return false;
    if (f->way != WAY_BACK_AUTO)
        return f->way == WAY_BACK_COPY;
    return !f->expires && !f->is_bounded && (f->shuns_marks || (f->is_last && f->is_faithful));
}

/* Whether a copy may replace a job that has no delivery left. The copy expires when the job would have. But it could
 * push a ready job out of a full queue, so a bounded queue must have none. */
static bool is_replaceable(const struct exit_facts *f)
{
    return f->is_spent && (!f->is_bounded || f->is_last) && f->way != WAY_BACK_REQUEUE;
}

/* Whether to copy a job because a requeue could drop it. */
static bool spares_life(const struct exit_facts *f)
{
    return f->is_counted && is_replaceable(f);
}

/* A spent job that cannot be copied stays for a worker here, because being done is its other way out. */
static enum delivery_exit give_back(const struct exit_facts *f)
{
    if (f->is_spilled)
        return f->can_copy ? send_home(f) : EXIT_NACK;
    if (!f->has_tag || !(spares_mark(f) || spares_life(f)))
        return EXIT_NACK;
    if (!f->can_copy)
        return spares_life(f) && !f->drains ? EXIT_KEEP : EXIT_NACK;
    return f->is_unseen && f->is_faithful && !f->expires ? EXIT_BARE_COPY : EXIT_COPY;
}

/* The intake keeps its prefetch, so a requeued job may come straight back, and would lose a delivery each time. A
 * spent job starts first where it is, and a copy would restart its count. */
static enum delivery_exit give_away(const struct exit_facts *f)
{
    enum delivery_exit exit = give_back(f);
    return !f->has_tag || (f->is_counted && (exit == EXIT_NACK || f->is_spent)) ? EXIT_KEEP : exit;
}

/* A lost connection can spend a job while a worker has it. That worker's return must not be its end.
 *
 * If the worker that has rejected the job was the last one, the job would come straight back, and lose a second
 * delivery when the intake goes to sleep. So the reject waits until the intake knows that a worker is left, or has
 * cancelled its subscriptions. */
static enum delivery_exit pass_return_on(enum delivery_reason why, const struct exit_facts *f)
{
    if (f->is_overcounted && f->has_tag && f->can_copy && is_replaceable(f))
        return EXIT_COPY;
    if (why == END_NACKED)
        return EXIT_NACK;
    return f->is_counted && f->has_tag && !f->drains ? EXIT_LATER : EXIT_REJECT;
}

bool exit_needs_way_back(enum delivery_reason why, const struct exit_facts *f)
{
    if (why == END_RETURNED || why == END_NACKED)
        return f->is_overcounted;
    return why == END_GIVEN_BACK || why == END_GIVEN_AWAY || why == END_STUCK;
}

enum delivery_exit exit_choose(enum delivery_reason why, const struct exit_facts *f)
{
    switch (why) {
    case END_DONE: return EXIT_ACK;
    case END_REJECTED: return f->is_spilled ? send_home(f) : EXIT_DISCARD;
    case END_RETURNED:
    case END_NACKED: return f->is_spilled ? send_home(f) : pass_return_on(why, f);
    case END_RESTORED: return f->is_spilled ? send_home(f) : EXIT_REJECT;
    /* RabbitMQ still knows the deadline of a requeued job, and dead-letters it with the reason `expired`. See
     * `a_requeued_job_keeps_its_deadline` in the suite `peer` (RabbitMQ 3.10 to 4.3). */
    case END_EXPIRED: return f->is_spilled ? send_home(f) : EXIT_NACK;
    case END_GIVEN_BACK: return give_back(f);
    case END_GIVEN_AWAY: return give_away(f);
    case END_STUCK: return f->has_tag && f->can_copy && spares_life(f) ? EXIT_COPY : EXIT_KEEP;
    case END_UNCOPIED: return f->has_tag && !f->drains ? EXIT_KEEP : EXIT_NACK;
    /* A job without a tag was ready in RabbitMQ, so the purge has dropped it there. An ack would wait for its redelivery,
     * and could hit an identical message. */
    case END_PURGED: return f->has_tag ? EXIT_ACK : EXIT_NACK;
    case END_ABANDONED:
    case END_N_REASONS: break;
    }
    return EXIT_NACK;
}
