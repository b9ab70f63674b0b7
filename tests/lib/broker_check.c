#include "lib/broker_check.h"

#include "core/broker/broker_internal.h"

/* Each message that was taken in is somewhere, or left in a way that is counted. Withdrawn ones are
 * not, hence the inequality. */
static const char *check_counts(const struct hb_broker *b)
{
    const struct hb_broker_stats *c = &b->count;
    uint64_t living = policy_waiting(b->policy) + b->inflight.n, died = 0, failures = 0;
    for (int i = 0; i < HB_N_DEAD_REASONS; i++)
        died += c->died[i];
    failures = c->nacked + c->leases_expired;
    if (c->died[HB_DEAD_PROCESSING_ERROR] > c->rejected)
        return "more messages died by rejection than were rejected";
    uint64_t handed_back = c->rejected - c->died[HB_DEAD_PROCESSING_ERROR];
    if (living + c->acked + handed_back + died > c->submitted + c->redriven)
        return "more messages are here or ended than were taken in";
    if (c->retried + c->died[HB_DEAD_MAX_RETRIES] > failures)
        return "more messages failed than attempts";
    if (c->pulled != b->last_token || c->submitted + b->n_skipped_ids != b->last_id)
        return "numbers are lost or used twice";
    if (living == 0 && (c->bytes != 0 || b->ttl.reserved != 0))
        return "messages that are gone have left claims behind";
    return NULL;
}

struct claims {
    size_t with_deadline;
    uint64_t bytes, last_token;
};

static void add_claims(const struct list *head, struct claims *c)
{
    for (const struct list *node = head->next; node != head; node = node->next) {
        const struct attempt *a = (const struct attempt *)node;
        c->with_deadline += record_expires_at(a->m) != MONO_NEVER;
        c->bytes += record_bytes(a->m);
        if (a->token > c->last_token)
            c->last_token = a->token;
    }
}

static const char *check_claims(const struct hb_broker *b)
{
    struct claims c = {.with_deadline = b->ttl.n};
    add_claims(&b->inflight.by_deadline, &c);
    add_claims(&b->inflight.unleased, &c);
    if (c.last_token > b->last_token)
        return "a delivery has a token of the future";
    if (c.with_deadline != b->ttl.reserved)
        return "the room among the deadlines is miscounted";
    if (c.bytes > b->count.bytes)
        return "the bytes of messages are miscounted";
    return NULL;
}

static bool expires_before(const struct ttl_entry *a, const struct ttl_entry *b)
{
    return a->expires_at < b->expires_at || (a->expires_at == b->expires_at && a->m->id < b->m->id);
}

static const char *check_ttl(const struct ttl *t)
{
    if (t->n > t->reserved || t->reserved > t->capacity)
        return "the heap of deadlines has no room for its messages";
    for (size_t i = 0; i < t->n; i++) {
        const struct ttl_entry *e = &t->heap[i];
        if (record_ttl_slot(e->m) != i + 1 || record_expires_at(e->m) != e->expires_at)
            return "a message does not know its place among the deadlines";
        if (e->m->state != RECORD_WAITING)
            return "a message that does not wait is among the deadlines";
        if (i > 0 && expires_before(e, &t->heap[(i - 1) / TTL_ARITY]))
            return "the deadlines are out of order";
    }
    return NULL;
}

static const char *check_list(const struct inflight *f, const struct list *head, size_t *n)
{
    mono_t before = INT64_MIN;
    for (const struct list *node = head->next; node != head; node = node->next, (*n)++) {
        const struct attempt *a = (const struct attempt *)node;
        if (inflight_find(f, a->id) != a)
            return "a delivery is not found by its message's id";
        if (a->m->id != a->id || a->m->state != RECORD_IN_FLIGHT || record_ttl_slot(a->m) != 0)
            return "a message in flight is taken for something else";
        if ((a->deadline == MONO_NEVER) != (head == &f->unleased))
            return "a lease is among those without, or the reverse";
        if (a->deadline < before)
            return "the leases are out of order";
        before = a->deadline;
    }
    return NULL;
}

static const char *check_inflight(const struct inflight *f)
{
    size_t n = 0;
    const char *broken = check_list(f, &f->by_deadline, &n);
    if (broken == NULL)
        broken = check_list(f, &f->unleased, &n);
    if (broken == NULL && n != f->n)
        broken = "the deliveries are miscounted";
    return broken;
}

/* Searches a copy in which nothing expires, so that the search forgets no entry. */
static bool is_found(const struct history *h, uint32_t place)
{
    struct history lasting = *h;
    lasting.kept_for = MONO_NEVER;
    return history_find(&lasting, h->ring[place].token, INT64_MIN) == &h->ring[place];
}

static const char *check_history(const struct history *h)
{
    if (h->n > h->capacity || h->first >= h->capacity)
        return "the history is larger than its ring";
    mono_t before = INT64_MIN;
    for (uint32_t k = 0; k < h->n; k++) {
        uint32_t place = (uint32_t)(((uint64_t)h->first + k) % h->capacity);
        if (h->ring[place].ended_at < before)
            return "the history is not in order of time";
        if (!is_found(h, place))
            return "a remembered settlement is not found by its token";
        before = h->ring[place].ended_at;
    }
    return NULL;
}

static const char *check_dead(const struct hb_broker *b)
{
    const struct hb_broker_options *o = &b->options;
    size_t n = 0;
    uint64_t bytes = 0;
    mono_t before = INT64_MIN;
    for (struct list *link = b->dead.next; link != &b->dead; link = link->next, n++) {
        const struct hb_message *m = record_of(LIST_ENTRY(link, struct policy_msg, link));
        if (m->state != RECORD_DEAD || m->has_owner || record_ttl_slot(m) != 0)
            return "a dead letter is taken for something else";
        if (m->policy.placed_at < before)
            return "the dead letters are out of order";
        before = m->policy.placed_at;
        bytes += record_bytes(m) + m->n_details;
    }
    if (n != b->count.dead || bytes != b->count.dead_bytes)
        return "the dead letters are miscounted";
    if (o->dead_overflow == HB_DEAD_DROP_OLDEST && (n > o->max_dead || bytes > o->max_dead_bytes))
        return "more dead letters are kept than may be";
    return NULL;
}

const char *hb_broker_check(const struct hb_broker *b)
{
    const char *broken = policy_check(b->policy);
    if (broken == NULL)
        broken = check_ttl(&b->ttl);
    if (broken == NULL)
        broken = check_inflight(&b->inflight);
    if (broken == NULL)
        broken = check_inflight(&b->acked);
    if (broken == NULL)
        broken = check_history(&b->history);
    if (broken == NULL)
        broken = check_dead(b);
    if (broken == NULL)
        broken = check_claims(b);
    return broken != NULL ? broken : check_counts(b);
}
