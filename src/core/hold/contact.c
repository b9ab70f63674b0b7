/*
 * Finds out whether the queue still hears the intake.
 *
 * RabbitMQ does not answer an ack. When the link is cut or the node is parted from the queue, the workers could run every
 * held job while RabbitMQ gives the same jobs to others. On plain RabbitMQ they would pause, because no delivery comes. So
 * the question about the queue's consumers serves as a proof: it is asked often while jobs start, and no held job starts
 * while its answer is late.
 *
 * An answer can be late on a healthy link, because the link is long or because deliveries are ahead of it. So the patience
 * follows the round trip, and counts from the latest byte that has arrived. But those bytes may belong to other queues.
 * After PATIENCE, only an answer or a delivery of this queue will do.
 *
 * A node that cannot reach a quorum queue answers at once, with zeros. So does one whose queue is busy or elects a leader,
 * and a client cannot tell the two apart. Closing the channel in an election would lose acks, and would cost the jobs that
 * are under way a delivery. So the intake waits until the queue is heard again and then requeues its waiting jobs, which a
 * queue that has taken them back ignores.
 *
 * RabbitMQ's channel never resends the acks that a partition has swallowed, and once 32 are pending it sends no further
 * ones. So the intake gives its channel up after all if too many jobs have ended without proof.
 */
#include "core/hold/hold_internal.h"

#define LATE_AFTER        (200 * MONO_MS)
#define UNREACHABLE_AFTER (2 * MONO_S)

/* A question costs RabbitMQ about as much as a job does, so a slow queue is not asked more often than usual. */
enum { STARTS_PER_QUESTION = 8 };

/* Half of RabbitMQ's limit, because copies are acked too. */
enum { MOST_UNPROVEN_ACKS = 16 };

/* The node answers, but it cannot reach the queue. */
static bool is_parted(const struct contact *c)
{
    return c->is_lost && c->has_zeros;
}

/* Once zeros have begun, the intake may have lost its subscription. The workers' consumers then stand in for it. */
static bool expects_consumers(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    const struct hold_facts *f = s->f;
    if (c->has_zeros)
        return f->intake.most_subscribed + f->workers.local + f->workers.passed > 0;
    return c->was_subscribed && is_subscribed(s) && !f->queue.is_classic;
}

static void note_answer(const struct step *s)
{
    struct contact *c = &s->h->contact;
    const struct hold_answer *a = &s->f->answer;
    c->round_trips[1] = c->round_trips[0];
    c->round_trips[0] = s->now - s->h->count.asked_at;
    /* A refusal has no numbers, but it proves the link. */
    c->has_zeros = a->is_new && a->ready == 0 && a->consumers == 0 && expects_consumers(s);
    c->is_asking = c->is_late = false;
    if (!c->has_zeros)
        c->silent_since = 0;
}

/* A single slow answer may have been a cut, so it does not count. */
static mono_t late_at(const struct step *s)
{
    const mono_t *took = s->h->contact.round_trips;
    return mono_max(s->h->count.asked_at, s->f->intake.heard_at) +
           mono_max(LATE_AFTER, 2 * mono_min(took[0], took[1]));
}

/* Acks that a partition may have swallowed count for as long as the channel lives. */
static void note_acks(const struct step *s)
{
    struct contact *c = &s->h->contact;
    c->n_unproven += s->f->workers.n_finished - c->n_finished;
    c->n_finished = s->f->workers.n_finished;
    if (s->h->decision.drops_channels || !s->f->intake.link_is_up)
        c->n_unproven = c->n_swallowed = 0;
    else if (c->was_parted)
        c->n_swallowed = c->n_unproven;
    else if (c->is_heard)
        c->n_unproven = c->n_swallowed;
    c->had_given_up = c->gives_up;
    c->gives_up = is_parted(c) && (c->gives_up || c->n_unproven > MOST_UNPROVEN_ACKS);
}

void contact_note(const struct step *s, bool starts_over)
{
    struct contact *c = &s->h->contact;
    const struct hold_facts *f = s->f;
    c->was_parted = is_parted(c);
    c->is_heard =
        f->intake.n_received != c->n_received || (f->answer.is_new && f->answer.consumers > 0);
    if (c->is_asking && !f->answer.is_due)
        note_answer(s);
    if (starts_over || f->intake.n_received != c->n_received || f->queue.is_unchecked ||
        f->queue.is_in_doubt || (c->has_zeros && !expects_consumers(s))) {
        c->has_zeros = c->is_late = false;
        c->silent_since = c->is_asking ? s->now : 0;
    }
    c->n_received = f->intake.n_received;
    c->is_late = c->is_asking && (c->is_late || s->now >= late_at(s));
    c->is_lost = has_lasted(s, c->silent_since, c->has_zeros ? UNREACHABLE_AFTER : PATIENCE);
    note_acks(s);
}

void contact_ask(const struct step *s)
{
    struct contact *c = &s->h->contact;
    c->is_asking = true;
    c->was_subscribed = is_subscribed(s);
    c->n_started = s->f->workers.n_started;
    if (c->silent_since == 0)
        c->silent_since = s->now;
}

/* A running job may come to wait again. If nobody else can get a held job, the intake recognises its redelivery and acks it
 * then. */
static bool has_jobs_at_stake(const struct step *s)
{
    return (s->f->intake.waiting > 0 || s->f->intake.unacked > 0) &&
           (!s->f->queue.is_classic || has_passable_workers(s) || s->h->decision.is_shared);
}

bool contact_needs_proof(const struct step *s)
{
    const struct contact *c = &s->h->contact;
    return (c->has_zeros && !c->is_lost) ||
           (s->f->intake.waiting > 0 && has_jobs_at_stake(s) &&
            s->f->workers.n_started - c->n_started >= STARTS_PER_QUESTION);
}

void contact_decide(const struct step *s, struct hold_decision *d)
{
    const struct contact *c = &s->h->contact;
    bool is_in_doubt = c->is_late || c->has_zeros || c->is_lost;
    d->is_out_of_reach = c->is_lost;
    bool comes_back = c->was_parted && !is_parted(c) && !c->had_given_up;
    d->renews = comes_back && c->is_heard;
    d->drops_channels = (c->gives_up && !c->had_given_up) || (comes_back && !c->is_heard);
    d->pauses = is_in_doubt && has_jobs_at_stake(s);
    /* A copy might be confirmed while the ack of its original is lost. */
    if (is_in_doubt)
        d->give_back = 0;
    if (d->pauses)
        d->next = mono_min(d->next, s->now + HOLD_STEP_WHILE_SERVING);
    else if (c->is_asking && has_jobs_at_stake(s))
        d->next = mono_min(d->next, late_at(s));
}
