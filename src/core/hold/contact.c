/*
 * Finds out whether the queue still hears the intake.
 *
 * RabbitMQ does not answer an ack. When the link is cut or the node is parted from the queue, the workers could run every
 * held job while RabbitMQ gives the same jobs to others. On plain RabbitMQ they would pause, because no delivery comes. So
 * an ack needs a barrier: a delivery, or the answer to a question about the queue's consumers. The question is asked as soon
 * as an ack lacks one. Jobs go on starting until the answer is late, because waiting for it would idle the workers after
 * each job. So a cut link repeats one more job for each slot than on plain RabbitMQ, and several if they are very short.
 *
 * Matching redeliveries against such acks would not do. Other consumers may get those jobs, and an ack that did arrive would
 * let an identical message pass for its job.
 *
 * An answer can be late on a healthy link, because the link is long or because deliveries are ahead of it. So the patience
 * follows the round trip, and counts from the latest byte that has arrived. But those bytes may belong to other queues.
 * After PATIENCE, only an answer or a delivery of this queue will do.
 *
 * A node that cannot reach a quorum queue answers with zeros. So does one whose queue is busy or elects a leader, and a
 * client cannot always tell these apart. Closing the channel in an election would lose acks. So the intake waits until the
 * queue is heard again and then requeues its waiting jobs, which a queue that has taken them back ignores.
 *
 * The channel of RabbitMQ 4.2 never resends the acks that a partition has swallowed, and once 32 are pending it sends no
 * further ones. So if too many jobs have ended without a barrier, the intake closes its channel instead, after a pause in which a
 * queue that was only slow applies them.
 *
 * tests/sim/test_cluster_quirks.py shows the zeros and the swallowed settlements on RabbitMQ 4.2.
 *
 * In doubt the intake *pauses*: no held job starts or goes back. These are the signs:
 *
 *   - An answer is late, which takes 10 ms or two round trips, whichever is longer. The pause lasts until the answer comes.
 *   - The daemon wakes after more than 3 s, as a frozen process does. The pause lasts until a new question is answered.
 *   - The queue is silent for 5 s. It is then not ready, and the workers that have room are passed.
 *   - A quorum queue answers with zeros. After 2 s it is not ready, and the waiting jobs start only if RabbitMQ delivers them again.
 *     If the queue has or gains other consumers, prompt zeros have that effect at once.
 *
 * A partition that begins while the intake has no subscription goes unnoticed, also by /readyz. So does one that falls between two
 * questions, unless one of the held jobs is redelivered to the same replica. The questions are 100 ms apart while a replica holds
 * jobs beside others.
 */
#include "core/hold/hold_internal.h"

#define PROVES_FOR        (2 * MONO_MS)
#define LATE_AFTER        (10 * MONO_MS)
#define UNREACHABLE_AFTER (2 * MONO_S)
#define CATCHES_UP_IN     (1 * MONO_S)

/* Half of the 32 commands that a channel may have pending at a quorum queue, because copies are acked too. */
enum { MOST_UNPROVEN_ACKS = 16 };

/* A node that is parted from the queue does not confirm a cancel, and the workers would finish all held jobs unheard. */
static bool drains_unconfirmed(const struct step *s)
{
    const struct hold *h = s->h;
    return s->now < h->drains_until && h->decision.state == HOLD_LEAVING &&
           h->decision.limit == 0 && s->f->intake.most_subscribed > 0 &&
           has_lasted(s, h->changed_at, PROMPT);
}

/* Once zeros have begun, the intake may have lost its subscription. The workers' consumers then stand in for it. */
static bool expects_consumers(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    const struct hold_facts *f = s->f;
    if (c->has_zeros)
        return f->intake.most_subscribed + f->workers.local + f->workers.passed > 0;
    return ((c->was_subscribed && is_subscribed(s)) || drains_unconfirmed(s)) &&
           !f->queue.is_classic;
}

/* A refusal has no numbers, but it proves the link. */
static bool shows_zeros(const struct step *s)
{
    const struct hold_answer *a = &s->f->answer;
    return a->is_new && a->ready == 0 && a->consumers == 0 && expects_consumers(s);
}

/* An intake that is alone gets the jobs again after a short partition, and recognises them. So prompt zeros are enough only if its
 * channel may have ceased to send settlements, or beside other consumers (note_sharing). */
static bool may_be_parted(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    return has_lasted(s, c->silent_since, UNREACHABLE_AFTER) ||
           (c->round_trips[0] < PROMPT && c->n_swallowed > MOST_UNPROVEN_ACKS);
}

/* After a partition the queue answers before it delivers again, and then serves one subscription after another. A job that
 * ended before its redelivery would run a second time. An election brings no delivery, and costs the longest wait. */
static bool awaits_delivery(const struct step *s)
{
    return s->now < s->h->contact.resumes_at;
}

/* Whether a partition may have swallowed the last settlements of an intake that has cancelled its subscriptions. The passed
 * workers would be in a true answer, and so would a backlog that nobody consumes.
 * Only the jobs of the present channel count. Otherwise a silent queue would make the intake close one channel after another, and
 * would later deliver the same job to each of them. */
static bool has_left_unheard(const struct step *s)
{
    const struct hold_answer *a = &s->f->answer;
    const struct headcount *before = &s->h->count;
    return a->is_new && a->ready == 0 && a->consumers == 0 && !s->f->queue.is_classic &&
           s->h->contact.had_jobs_at > before->as_of &&
           (before->ready > 0 ||
            (s->f->workers.passed > 0 && has_lasted(s, s->h->workers_since, PROMPT)));
}

static void note_answer(const struct step *s)
{
    struct contact *c = &s->h->contact;
    bool had_zeros = c->has_zeros;
    c->round_trips[1] = c->round_trips[0];
    c->round_trips[0] = s->now - s->h->count.asked_at;
    c->has_zeros = shows_zeros(s);
    c->is_asking = c->is_late = false;
    if (s->h->count.asked_at >= c->woke_at)
        c->woke_at = 0;
    c->n_swallowed += c->has_zeros && !had_zeros; /* a requeue, or an ack before the question */
    c->n_swallowed += c->n_swallowed == 0 && has_left_unheard(s);
    if (c->has_zeros && (c->round_trips[0] < PROMPT || awaits_delivery(s))) {
        c->zeros_at = s->now;
        c->resumes_at = s->now + UNREACHABLE_AFTER;
    }
    if (!c->has_zeros) {
        c->silent_since = 0;
        c->n_proven = c->n_asked_about;
    } else if (may_be_parted(s)) {
        c->parted_at = s->now;
        c->heard_again_at = 0;
    }
}

/* A single slow answer may have been a cut, so it does not count. */
static mono_t round_trip(const struct contact *c)
{
    return mono_min(c->round_trips[0], c->round_trips[1]);
}

/* A worker that polls would take even a short pause for an empty queue. */
static bool has_only_consumers(const struct step *s)
{
    return !was_within(s, s->h->pulled_at, PATIENCE);
}

static mono_t late_at(const struct step *s)
{
    return mono_max(s->h->count.asked_at, s->f->intake.heard_at) +
           mono_max(has_only_consumers(s) ? LATE_AFTER : PROMPT, 2 * round_trip(&s->h->contact));
}

/* A swallowed settlement leaves its job on a cancelled subscription, which looks like a foreign consumer. A channel that
 * sends no settlements looks like a stall. Both last until the channel closes. */
static void note_leftovers(const struct step *s)
{
    struct contact *c = &s->h->contact;
    if (c->n_swallowed == 0 || c->has_zeros ||
        (s->h->count.foreign == 0 && s->h->setback != HOLD_STALL))
        return;
    c->n_swallowed = MOST_UNPROVEN_ACKS + 1;
    if (c->parted_at == 0)
        c->parted_at = c->heard_again_at = s->now;
}

/* Deliveries that were on their way can hide a short partition. A stall without a waiting job is then its only sign. */
void contact_note_stall(const struct step *s)
{
    struct contact *c = &s->h->contact;
    if (!s->f->queue.is_classic && s->f->intake.waiting == 0 && s->h->count.ready > 0 &&
        !c->is_lost && c->had_jobs_at != 0)
        c->n_swallowed++;
}

/* After an election, the queue fills the room in the prefetch. If it keeps its ready jobs instead, the lack of redeliveries
 * does not rule a partition out. */
static void note_missing_deliveries(const struct step *s)
{
    struct contact *c = &s->h->contact;
    const struct hold_intake *i = &s->f->intake;
    if (!c->lacks_delivery || c->has_zeros || awaits_delivery(s))
        return;
    c->lacks_delivery = false;
    if (c->resumes_at != 0 && c->parted_at == 0 && is_subscribed(s) && i->waiting > 0 &&
        i->unacked < i->prefetch && s->h->count.ready >= i->unacked)
        c->parted_at = c->heard_again_at = s->now;
}

/* The consumer timeout may be about to take the jobs of a daemon that was frozen, and an answer from before does not show that. */
void contact_wake(const struct step *s)
{
    struct contact *c = &s->h->contact;
    if (c->had_jobs_at == s->h->stepped_at)
        c->woke_at = s->now;
}

void contact_note(const struct step *s, bool starts_over)
{
    struct contact *c = &s->h->contact;
    const struct hold_facts *f = s->f;
    bool has_delivered = f->intake.n_received != c->n_received;
    bool has_answer = c->is_asking && !f->answer.is_due;
    /* A partition may swallow these acks, which count for as long as the channel lives. */
    bool may_swallow = c->has_zeros || (has_answer && shows_zeros(s));
    if (may_swallow)
        c->n_swallowed += f->workers.n_finished - c->n_proven;
    /* A delivery says nothing about the acks that have followed it. */
    bool is_delivering = has_delivered && !has_lasted(s, f->intake.heard_at, PROVES_FOR);
    if (may_swallow || is_delivering || !f->intake.link_is_up)
        c->n_proven = c->n_asked_about = f->workers.n_finished;
    if (f->intake.unacked > 0 && (has_delivered || c->had_jobs_at != 0))
        c->had_jobs_at = s->now;
    if (has_answer)
        note_answer(s);
    if (starts_over || has_delivered || f->queue.is_unchecked || f->queue.is_in_doubt ||
        (c->has_zeros && !expects_consumers(s))) {
        if (c->has_zeros && c->parted_at != 0 && !has_delivered) /* the queue is not heard yet */
            c->n_swallowed += MOST_UNPROVEN_ACKS + 1;
        c->has_zeros = c->is_late = false;
        c->silent_since = c->is_asking ? s->now : 0;
    }
    if (has_delivered)
        c->resumes_at = mono_min(c->resumes_at, s->now + CATCHES_UP_IN);
    if (!f->intake.link_is_up)
        c->resumes_at = c->parted_at = c->had_jobs_at = c->woke_at = c->n_swallowed = 0;
    c->lacks_delivery = c->has_zeros ? awaits_delivery(s) : c->lacks_delivery && !has_delivered;
    note_missing_deliveries(s);
    note_leftovers(s);
    if (c->parted_at != 0 && c->heard_again_at == 0 && !c->has_zeros)
        c->heard_again_at = s->now;
    c->n_received = f->intake.n_received;
    c->is_late = c->is_asking && (c->is_late || s->now >= late_at(s));
    c->is_lost = has_lasted(s, c->silent_since, c->has_zeros ? UNREACHABLE_AFTER : PATIENCE);
    /* Questions are rare from now on, so the partition may end before another answer shows it. */
    if (c->is_lost && c->has_zeros && c->parted_at == 0) {
        c->parted_at = s->now;
        c->heard_again_at = 0;
    }
}

void contact_ask(const struct step *s)
{
    struct contact *c = &s->h->contact;
    c->is_asking = true;
    c->was_subscribed = is_subscribed(s);
    c->n_asked_about = s->f->workers.n_finished;
    if (c->silent_since == 0)
        c->silent_since = s->now;
}

/* A running job may come to wait again. */
static bool has_jobs_at_stake(const struct step *s)
{
    return s->f->intake.waiting > 0 || s->f->intake.unacked > 0;
}

/* Without waiting jobs nothing can run twice, but many swallowed acks would still jam the channel. */
bool contact_needs_barrier(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    uint64_t n_unproven = s->f->workers.n_finished - c->n_proven;
    if (c->has_zeros)
        return false;
    return s->f->intake.waiting > 0 ? n_unproven > 0 || c->woke_at != 0
                                    : n_unproven > MOST_UNPROVEN_ACKS && !s->f->queue.is_classic;
}

/* Replicas would not notice a short partition in which no job ends. They also need a fresh count to give jobs away. */
bool contact_is_watched(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    return c->has_zeros ? !c->is_lost : s->f->intake.waiting > 0 && s->peers.consumers > 0;
}

/* Beside other consumers, the intake may never see the jobs again that a short partition has taken back. A consumer that has come
 * during the partition shows only afterwards, so the question stays open for as long as the jobs wait for their redeliveries. */
static void note_sharing(const struct step *s, const struct hold_decision *d)
{
    struct contact *c = &s->h->contact;
    if (!d->is_shared || !awaits_delivery(s) || c->parted_at >= c->zeros_at)
        return;
    c->parted_at = c->zeros_at;
    c->heard_again_at = c->has_zeros ? 0 : s->now;
}

/* The queue is heard again after a possible partition. */
static void recover(const struct step *s, struct hold_decision *d)
{
    struct contact *c = &s->h->contact;
    if (c->n_swallowed <= MOST_UNPROVEN_ACKS) {
        d->renews_before = c->parted_at;
    } else if (has_lasted(s, c->heard_again_at, CATCHES_UP_IN)) {
        d->drops_channels = true;
        c->had_jobs_at = c->n_swallowed = 0;
    } else {
        return;
    }
    c->parted_at = c->resumes_at = 0;
}

void contact_decide(const struct step *s, struct hold_decision *d)
{
    const struct contact *c = &s->h->contact;
    note_sharing(s, d);
    if (c->parted_at != 0 && c->heard_again_at != 0)
        recover(s, d);
    bool is_in_doubt = c->is_late || c->has_zeros || c->is_lost || c->parted_at != 0;
    d->is_out_of_reach = c->is_lost;
    d->pauses = (is_in_doubt || d->drops_channels || awaits_delivery(s) || c->woke_at != 0) &&
                has_jobs_at_stake(s);
    /* A copy might be confirmed while the ack of its original is lost, or the queue has taken the original back. */
    d->is_in_doubt = is_in_doubt || d->drops_channels;
    if (d->is_in_doubt)
        d->give_back = 0;
    if (c->parted_at != 0 || d->drops_channels)
        d->may_copy = false;
    if (d->pauses)
        d->next = mono_min(d->next, s->now + ASK_OFTEN);
    else if (c->is_asking && has_jobs_at_stake(s))
        d->next = mono_min(d->next, late_at(s));
}
