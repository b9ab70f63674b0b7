#include "core/broker/broker_internal.h"

#include <math.h>
#include <stdlib.h>

void broker_on_pull(struct hb_broker *b, broker_pulled *pulled)
{
    b->pulled = pulled;
}

void broker_on_fate(struct hb_broker *b, broker_fated *fated)
{
    b->fated = fated;
}

void broker_set_judge(struct hb_broker *b, broker_judge *judge, void *ctx)
{
    b->judge = judge;
    b->judge_ctx = ctx;
}

void *broker_owner_of(struct hb_broker *b, const struct hb_settlement *s)
{
    const struct attempt *a = inflight_find(&b->inflight, s->id);
    return a != NULL && a->token == s->token ? record_owner(a->m) : NULL;
}

struct broker_retry broker_decide_retry(struct hb_broker *b, struct hb_message *m, bool failed)
{
    struct broker_retry retry = {.failures = m->failures + failed};
    retry.dies = failed && retry.failures >= b->options.max_attempts;
    if (m->has_owner && b->judge != NULL)
        retry = b->judge(b->judge_ctx, record_owner(m), failed);
    m->failures = retry.failures;
    return retry;
}

void broker_fail(struct hb_broker *b, struct hb_message *m, enum checkpoint where,
                 const struct hb_bytes *why)
{
    if (record_expired(m, b->now)) {
        policy_drop(b->policy, &m->policy, b->now);
        dead_by_ttl(b, m, where, where == AT_LEASE_END ? NULL : why);
        return;
    }
    struct broker_retry retry = broker_decide_retry(b, m, true);
    if (retry.dies) {
        policy_drop(b->policy, &m->policy, b->now);
        dead_by_failures(b, m, why);
        return;
    }
    b->count.retried++;
    (retry.keeps_place ? broker_put_back : broker_requeue)(b, m);
    if (retry.held)
        policy_hold(b->policy, &m->policy);
}

/* A duration is believed when the lease, with its extensions, has room for it; without one, any.
 * False for NaN. */
static bool plausible(double duration_ms, const struct attempt *a)
{
    int64_t lease_ns = a->deadline == MONO_NEVER ? MONO_NEVER : a->deadline - a->pulled_at;
    return duration_ms >= 0 && isfinite(duration_ms) && duration_ms <= mono_to_ms(lease_ns);
}

typedef void lesson_event(void *ctx, const struct hb_lesson *lesson, int64_t now);

static void tell(const struct hb_broker *b, const struct hb_message *m, double duration_ms,
                 lesson_event *event)
{
    if (event == NULL)
        return;
    struct hb_lesson lesson = record_lesson(m);
    lesson.duration_ms = duration_ms;
    event(b->events.ctx, &lesson, b->now);
}

/* A job that goes on keeps its record and its tenant, and running.c ends it. */
static void finish(struct hb_broker *b, struct hb_message *m, bool goes_on)
{
    b->count.acked++;
    if (goes_on) {
        fairness_count_running(b, m, true);
        broker_release_room(b, record_bytes(m), record_expires_at(m) != MONO_NEVER);
    } else {
        broker_unclaim(b, m);
    }
    if (m->has_owner && b->events.ended != NULL)
        b->events.ended(
            b->events.ctx, record_owner(m),
            &(struct hb_end){.id = m->id, .how = HB_ENDED_ACKED, .failures = m->failures}, b->now);
    if (!goes_on)
        record_free(m);
}

/* An owner is told that its message was handled, however late. */
static void accept_ack(struct hb_broker *b, struct attempt *a, double duration_ms)
{
    bool believed = plausible(duration_ms, a);
    struct hb_message *m = broker_end_attempt(b, a, HISTORY_ACKED);
    bool expired = !m->has_owner && record_expired(m, b->now);
    bool teaches = !expired && believed;
    broker_tell_fate(b, m, BROKER_ACKED, believed ? duration_ms : -1);
    if (teaches && m->n_key > 0) {
        b->count.learned++;
        tell(b, m, duration_ms, b->events.learn);
    }
    bool goes_on = b->acked.n > 0 && inflight_find(&b->acked, m->id) != NULL;
    if (!goes_on)
        policy_done(b->policy, &m->policy, teaches ? duration_ms : -1, b->now);
    if (expired)
        dead_by_ttl(b, m, AT_ACK, NULL);
    else
        finish(b, m, goes_on);
}

int hb_broker_ack(struct hb_broker *b, const struct hb_settlement *s, int64_t now)
{
    static const enum history_ending acked = HISTORY_ACKED;
    struct attempt *a;
    broker_see(b, now);
    int r = broker_find_attempt(b, s, &acked, &a);
    if (a != NULL)
        accept_ack(b, a, s->duration_ms);
    broker_leave(b);
    return r;
}

/* Told before the message is placed again, which may ask what is expected of its key. */
static struct hb_message *end_failed(struct hb_broker *b, struct attempt *a, double duration_ms,
                                     enum history_ending ending)
{
    bool believed = plausible(duration_ms, a);
    struct hb_message *m = broker_end_attempt(b, a, ending);
    broker_tell_fate(b, m, BROKER_FAILED, believed ? duration_ms : -1);
    if (believed && m->n_key > 0)
        tell(b, m, duration_ms, b->events.failed);
    return m;
}

int hb_broker_nack(struct hb_broker *b, const struct hb_settlement *s, int64_t now)
{
    static const enum history_ending nacked = HISTORY_NACKED;
    struct attempt *a;
    broker_see(b, now);
    int r = broker_find_attempt(b, s, &nacked, &a);
    if (a != NULL) {
        b->count.nacked++;
        broker_fail(b, end_failed(b, a, s->duration_ms, HISTORY_NACKED), AT_NACK, &s->reason);
    }
    broker_leave(b);
    return r;
}

int broker_hand_back(struct hb_broker *b, const struct hb_settlement *s, bool failed, int64_t now)
{
    struct attempt *a;
    broker_see(b, now);
    int r = broker_find_attempt(b, s, NULL, &a);
    if (a != NULL) {
        struct hb_message *m = failed ? end_failed(b, a, s->duration_ms, HISTORY_NACKED)
                                      : broker_end_attempt(b, a, HISTORY_NACKED);
        b->count.nacked += failed;
        b->count.retried += failed;
        b->count.returned += !failed;
        policy_drop(b->policy, &m->policy, b->now);
        broker_tell_fate(b, m, BROKER_WITHDRAWN, -1);
        broker_unclaim(b, m);
        record_free(m);
    }
    broker_leave(b);
    return r;
}

int hb_broker_reject(struct hb_broker *b, const struct hb_settlement *s, int64_t now)
{
    static const enum history_ending rejected = HISTORY_REJECTED;
    struct attempt *a;
    broker_see(b, now);
    int r = broker_find_attempt(b, s, &rejected, &a);
    if (a != NULL) {
        b->count.rejected++;
        struct hb_message *m = end_failed(b, a, s->duration_ms, HISTORY_REJECTED);
        policy_drop(b->policy, &m->policy, b->now);
        dead_by_rejection(b, m, &s->reason);
    }
    broker_leave(b);
    return r;
}
