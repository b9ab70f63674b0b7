#include "core/broker/broker_internal.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

/* ---- life ---- */

/* For the policy: what the broker's owner expects. */
static double estimate(void *ctx, struct hb_key key, struct hb_key parent)
{
    const struct hb_broker *b = ctx;
    return b->events.estimate != NULL ? b->events.estimate(b->events.ctx, key, parent) : -1;
}

static struct policy *sept_for(struct hb_broker *b)
{
    const struct hb_broker_options *o = &b->options;
    return policy_sept_new(&(struct policy_sept_options){
        .workload = o->workload,
        .patience = o->patience,
        .own_share = o->own_share,
        .grace = o->grace_ns,
        .by_levels = o->order == HB_ORDER_SEPT_LEVELS,
        .n_levels = o->levels,
        .workers = o->workers,
        .wanted_by = &b->wanted_by,
        .estimate = b->events.estimate != NULL ? estimate : NULL,
        .ctx = b,
        .seed = o->seed[0] ^ o->seed[1],
    });
}

static struct policy *policy_for(void *ctx)
{
    struct hb_broker *b = ctx;
    const struct hb_broker_options *o = &b->options;
    if (o->order == HB_ORDER_FIFO)
        return policy_fifo_new();
    if (o->order != HB_ORDER_PAPER)
        return sept_for(b);
    bool pause = o->pause == HB_PAUSE_ALWAYS || (o->pause == HB_PAUSE_WITH_WEIGHTS && o->weighted);
    return policy_paper_new(&(struct policy_paper_options){
        .n_levels = o->levels,
        .aging_threshold = o->aging_threshold_ns,
        .aging_interval = o->aging_interval_ns,
        .pause_when_behind = pause,
        .slice = o->batch,
        .weights = o->weighted ? o->weights : NULL,
    });
}

struct hb_broker *hb_broker_new(const struct hb_broker_options *o,
                                const struct hb_broker_events *events)
{
    if (!hb_broker_options_valid(o, NULL, 0))
        return NULL;
    struct hb_broker *b = calloc(1, sizeof *b);
    if (b == NULL)
        return NULL;
    b->options = *o;
    if (events != NULL)
        b->events = *events;
    b->tenants.seed = (struct hash_seed){o->seed[0], o->seed[1]};
    list_init(&b->dead);
    list_init(&b->inflight.by_deadline);
    list_init(&b->inflight.unleased);
    list_init(&b->acked.by_deadline);
    list_init(&b->acked.unleased);
    b->next_due = MONO_NEVER;
    b->policy = policy_for(b);
    if (b->policy != NULL && inflight_init(&b->inflight, o->seed[0] ^ o->seed[1]) &&
        inflight_init(&b->acked, o->seed[0] ^ o->seed[1]) &&
        history_init(&b->history, o->history_entries, o->history_ns))
        return b;
    hb_broker_free(b);
    return NULL;
}

void hb_broker_free(struct hb_broker *b)
{
    if (b == NULL)
        return;
    b->events = (struct hb_broker_events){0}; /* what they reach may be gone */
    struct policy_msg *waiting;
    while (b->policy != NULL && (waiting = policy_any(b->policy)) != NULL) {
        policy_remove(b->policy, waiting);
        record_free(record_of(waiting));
    }
    struct attempt *a;
    while ((a = inflight_any(&b->inflight)) != NULL || (a = inflight_any(&b->acked)) != NULL) {
        list_remove(&a->link);
        broker_unkeep(b, a->m);
        policy_done(b->policy, &a->m->policy, -1, b->now);
        record_free(a->m);
    }
    dead_free(b);
    policy_free(b->policy);
    tenants_fini(&b->tenants);
    inflight_fini(&b->inflight);
    inflight_fini(&b->acked);
    ttl_fini(&b->ttl);
    history_fini(&b->history);
    free(b);
}

void broker_leave(struct hb_broker *b)
{
    if (b->has_limits && policy_limits_take_news(b->policy))
        b->came_to_wait = true;
    if (b->came_to_wait && b->events.available != NULL)
        b->events.available(b->events.ctx);
    b->came_to_wait = false;
}

/* ---- what a living message claims ---- */

static bool is_full(const struct hb_broker *b, uint64_t bytes)
{
    const struct hb_broker_options *o = &b->options;
    uint64_t living = policy_waiting(b->policy) + b->inflight.n;
    return (o->max_messages > 0 && living >= o->max_messages) ||
           (o->max_bytes > 0 && (bytes > o->max_bytes || b->count.bytes > o->max_bytes - bytes));
}

int broker_claim(struct hb_broker *b, uint64_t bytes, bool has_deadline)
{
    if (is_full(b, bytes))
        return HB_BROKER_FULL;
    if (has_deadline && !ttl_reserve(&b->ttl))
        return HB_BROKER_NOMEM;
    b->count.bytes += bytes;
    return HB_BROKER_OK;
}

void broker_unclaim(struct hb_broker *b, struct hb_message *m)
{
    if (m->policy.tenant != 0)
        fairness_leave(b, m);
    broker_release_room(b, record_bytes(m), record_expires_at(m) != MONO_NEVER);
}

/* ---- ways to wait, and out of it ---- */

bool broker_admit(struct hb_broker *b, struct hb_message *m)
{
    return policy_admit(b->policy, &m->policy, record_key(m), m->n_parent);
}

static void now_waits(struct hb_broker *b, struct hb_message *m)
{
    m->state = RECORD_WAITING;
    ttl_add(&b->ttl, m);
    b->came_to_wait = true;
}

void broker_place(struct hb_broker *b, struct hb_message *m)
{
    reserving_count_idle_time(b);
    policy_place(b->policy, &m->policy, m->policy.arrived_at);
    now_waits(b, m);
}

void broker_put_back(struct hb_broker *b, struct hb_message *m)
{
    policy_put_back(b->policy, &m->policy);
    now_waits(b, m);
}

void broker_requeue(struct hb_broker *b, struct hb_message *m)
{
    policy_requeue(b->policy, &m->policy, b->now);
    now_waits(b, m);
}

/* Sweeps at most one batch of waiting messages. True when more are due. */
static bool broker_sweep_ttl(struct hb_broker *b, enum checkpoint where)
{
    struct hb_message *m;
    for (uint32_t left = b->options.batch; (m = ttl_due(&b->ttl, b->now)) != NULL; left--) {
        if (left == 0)
            return true;
        policy_remove(b->policy, &m->policy);
        ttl_remove(&b->ttl, m);
        dead_by_ttl(b, m, where, NULL);
    }
    return false;
}

/* ---- in ---- */

/* No message has waited elsewhere for more than ten years. The limit keeps differences of times in range. */
#define LONGEST_WAIT (MONO_S * 86400 * 3650)

static mono_t expiry(const struct hb_broker *b, int64_t ttl_ns)
{
    int64_t ttl = ttl_ns < 0 ? b->options.ttl_ns : ttl_ns;
    return ttl > 0 ? mono_add(b->now, ttl) : MONO_NEVER;
}

static int refuse(struct hb_broker *b, int outcome)
{
    if (outcome == HB_BROKER_FULL)
        b->count.refused++;
    return outcome;
}

/* A broker that never sees a rank above 0, a tenant or a limit does not pay for them. */
bool broker_make_ranks(struct hb_broker *b)
{
    if (b->has_ranks)
        return true;
    struct policy_ranks_options o = {.maker = {policy_for, b, &b->wait_in_worker_ms},
                                     .longest_run = &b->longest_run};
    struct policy *ranks = policy_ranks_new(b->policy, &o);
    if (ranks != NULL)
        b->policy = ranks;
    b->has_ranks = ranks != NULL;
    return b->has_ranks;
}

void broker_estimate_again(struct hb_broker *b)
{
    policy_estimate_again(b->policy);
}

uint64_t broker_skip_id(struct hb_broker *b)
{
    b->n_skipped_ids++;
    return ++b->last_id;
}

void broker_set_backlog_elsewhere(struct hb_broker *b, uint64_t n_unknown, double known_work_ms)
{
    bool is_work = known_work_ms > 0 && isfinite(known_work_ms);
    policy_set_backlog_elsewhere(b->policy,
                                 (struct policy_backlog){n_unknown, is_work ? known_work_ms : 0});
}

void broker_limit_rank_runs(struct hb_broker *b, unsigned longest_run)
{
    b->longest_run = longest_run;
}

int hb_broker_submit(struct hb_broker *b, const struct hb_submission *s, int64_t now, uint64_t *id,
                     struct hb_message **message)
{
    return broker_submit_ranked(b, s, 0, now, id, message);
}

int broker_submit_ranked(struct hb_broker *b, const struct hb_submission *s, uint8_t rank,
                         int64_t now, uint64_t *id, struct hb_message **message)
{
    return broker_submit_with(b, s, (struct broker_extras){.rank = rank}, now, id, message);
}

int broker_submit_with(struct hb_broker *b, const struct hb_submission *s,
                       struct broker_extras extras, int64_t now, uint64_t *id,
                       struct hb_message **message)
{
    if ((extras.rank > 0 || extras.tenant.n > 0) && !broker_make_ranks(b))
        return HB_BROKER_NOMEM;
    assert(s->level < b->options.levels);
    broker_see(b, now);
    uint64_t bytes = (uint64_t)s->payload.n + s->headers.n;
    mono_t expires_at = expiry(b, s->ttl_ns);
    if (s->owner == NULL && dead_is_full(b)) /* an owned one leaves no letter */
        return refuse(b, HB_BROKER_FULL);
    int r = broker_claim(b, bytes, expires_at != MONO_NEVER);
    if (r != HB_BROKER_OK)
        return refuse(b, r);
    struct hb_message *m = record_new(s, policy_has_accounts(b->policy), expires_at);
    if (m != NULL) {
        m->policy.rank = extras.rank;
        m->policy.is_guess = extras.is_guess;
        m->policy.is_learned = s->predicted && !extras.is_guess;
    }
    if (m == NULL || (extras.tenant.n > 0 && !fairness_join(b, m, extras.tenant)) ||
        !broker_admit(b, m)) {
        if (m != NULL)
            fairness_leave(b, m);
        record_free(m);
        broker_release_room(b, bytes, expires_at != MONO_NEVER);
        return HB_BROKER_NOMEM;
    }
    m->id = ++b->last_id;
    m->policy.arrived_at =
        b->now - (extras.waited_for > 0 ? mono_min(extras.waited_for, LONGEST_WAIT) : 0);
    broker_place(b, m);
    if (b->reserve.wanted != 0 && extras.waited_for <= 0)
        reserve_arrived(&b->reserve, extras.is_guess ? -1 : m->policy.estimate_ms, b->now);
    b->count.submitted++;
    if (id != NULL)
        *id = m->id;
    if (message != NULL)
        *message = s->owner != NULL ? m : NULL;
    broker_leave(b);
    return HB_BROKER_OK;
}

/* The key is part of the record, so the message gets a new one. */
struct hb_message *broker_change_key(struct hb_broker *b, struct hb_message *old,
                                     struct hb_submission s, bool is_guess)
{
    if (old->was_pulled || old->policy.held || old->policy.is_gated || old->policy.has_pass)
        return old;
    s.owner = record_owner(old);
    s.payload = record_payload(old);
    s.headers = record_headers(old);
    struct hb_message *m = record_new(&s, old->has_account, record_expires_at(old));
    if (m == NULL)
        return old;
    m->id = old->id;
    m->failures = old->failures;
    m->policy.arrived_at = old->policy.arrived_at;
    m->policy.rank = old->policy.rank;
    m->policy.tenant = old->policy.tenant;
    m->policy.is_guess = is_guess;
    m->policy.is_learned = s.predicted && !is_guess;
    if (!broker_admit(b, m)) {
        record_free(m);
        return old;
    }
    fairness_replace(b, old, m);
    policy_remove(b->policy, &old->policy);
    ttl_remove(&b->ttl, old);
    record_free(old);
    broker_place(b, m);
    broker_leave(b);
    return m;
}

int hb_broker_withdraw(struct hb_broker *b, struct hb_message *m)
{
    if (m->state != RECORD_WAITING)
        return HB_BROKER_UNKNOWN;
    broker_tell_fate(b, m, BROKER_WITHDRAWN, -1);
    policy_remove(b->policy, &m->policy);
    ttl_remove(&b->ttl, m);
    broker_unclaim(b, m);
    record_free(m);
    broker_leave(b);
    return HB_BROKER_OK;
}

bool hb_broker_waits(const struct hb_message *m)
{
    return m->state == RECORD_WAITING;
}

uint32_t hb_broker_failures(const struct hb_message *m)
{
    return m->failures + m->abandoned;
}

uint32_t hb_broker_failed_attempts(const struct hb_message *m)
{
    return m->failures;
}

void hb_broker_set_failed_attempts(struct hb_broker *b, struct hb_message *m, uint32_t n)
{
    m->failures = n < b->options.max_attempts ? n : b->options.max_attempts - 1;
}

int hb_broker_hold(struct hb_broker *b, struct hb_message *m)
{
    if (m->state != RECORD_WAITING)
        return HB_BROKER_UNKNOWN;
    policy_hold(b->policy, &m->policy);
    return HB_BROKER_OK;
}

void hb_broker_release(struct hb_broker *b, struct hb_message *m)
{
    if (m->state != RECORD_WAITING || !m->policy.held)
        return;
    policy_release(b->policy, &m->policy);
    b->came_to_wait = true;
    broker_leave(b);
}

/* ---- out ---- */

/* A selected message that has expired was served to nobody: its charge is given back before it
 * dies. This happens only when more were due than one sweep takes. */
static void kill_selected(struct hb_broker *b, struct hb_message *m)
{
    policy_put_back(b->policy, &m->policy);
    policy_remove(b->policy, &m->policy);
    ttl_remove(&b->ttl, m);
    dead_by_ttl(b, m, AT_SELECTION, NULL);
}

static struct hb_message *next_alive(struct hb_broker *b)
{
    struct policy_msg *p;
    b->wanted_by = ttl_wanted_by(&b->ttl);
    while ((p = b->reserve.wanted != 0 ? reserving_next(b) : policy_next(b->policy, b->now)) !=
           NULL) {
        if (!record_expired(record_of(p), b->now))
            return record_of(p);
        kill_selected(b, record_of(p));
    }
    return NULL;
}

struct puller {
    uint64_t consumer;
    int64_t lease_ns; /* 0: none */
};

static void deliver(struct hb_broker *b, struct hb_message *m, const struct puller *to,
                    struct hb_delivery *out)
{
    ttl_remove(&b->ttl, m);
    struct attempt *a = inflight_add(
        &b->inflight, m, to->lease_ns > 0 ? mono_add(b->now, to->lease_ns) : MONO_NEVER);
    m->state = RECORD_IN_FLIGHT;
    m->deliveries++;
    if (m->policy.tenant != 0)
        fairness_count_running(b, m, true);
    a->consumer = to->consumer;
    a->token = ++b->last_token;
    a->pulled_at = a->runs_from = b->now;
    a->is_short = b->reserve.wanted != 0 &&
                  policy_is_short(b->policy, &m->policy, b->reserve.short_classes, b->now);
    b->count.pulled++;
    *out = (struct hb_delivery){
        .id = m->id,
        .token = a->token,
        .payload = record_payload(m),
        .headers = record_headers(m),
        .owner = record_owner(m),
        .attempt = m->deliveries,
        .redelivered = m->was_pulled,
        .level = m->policy.level,
        .lease_ns = to->lease_ns,
        .waited_ns = b->now - m->policy.arrived_at,
        .lesson = record_lesson(m),
    };
    b->pulls[out->level]++;
    b->waited_ms[out->level] += mono_to_ms(out->waited_ns);
    m->was_pulled = true;
    if (m->has_owner && b->pulled != NULL)
        b->pulled(b->judge_ctx, out->owner);
}

/* Without tenants and limits, nothing counts the running jobs. */
static void count_due_jobs(struct hb_broker *b)
{
    if (b->has_ranks && b->next_due <= b->now)
        running_start_due(b);
}

static int pull(struct hb_broker *b, const struct puller *to, int64_t now, struct hb_delivery *out)
{
    int r = HB_BROKER_EMPTY;
    broker_see(b, now);
    (void)broker_sweep_leases(b);
    (void)broker_sweep_ttl(b, AT_PULL);
    count_due_jobs(b);
    if (!inflight_reserve(&b->inflight)) {
        r = HB_BROKER_NOMEM;
    } else {
        struct hb_message *m = b->is_paused ? NULL : next_alive(b);
        if (m != NULL) {
            deliver(b, m, to, out);
            r = HB_BROKER_OK;
        }
    }
    broker_leave(b);
    return r;
}

void broker_pause(struct hb_broker *b, bool is_paused)
{
    b->came_to_wait = b->is_paused && !is_paused;
    b->is_paused = is_paused;
    broker_leave(b);
}

bool broker_has_next(const struct hb_broker *b)
{
    return !b->is_paused && policy_waiting(b->policy) > policy_held(b->policy);
}

int hb_broker_pull(struct hb_broker *b, uint64_t consumer, int64_t now, struct hb_delivery *out)
{
    return pull(b, &(struct puller){consumer, b->options.lease_ns}, now, out);
}

int hb_broker_pull_unleased(struct hb_broker *b, uint64_t consumer, int64_t now,
                            struct hb_delivery *out)
{
    return pull(b, &(struct puller){.consumer = consumer}, now, out);
}

int64_t hb_broker_tick(struct hb_broker *b, int64_t now)
{
    broker_see(b, now);
    bool leases_left = broker_sweep_leases(b);
    bool expired_left = broker_sweep_ttl(b, AT_SWEEP);
    history_prune(&b->history, b->now, b->options.batch);
    count_due_jobs(b);
    /* An expired message is never promoted: the order of service looks on only after the sweep. */
    mono_t next = expired_left ? b->now : policy_tick(b->policy, b->now);
    if (leases_left)
        next = b->now;
    struct attempt *first = inflight_first(&b->inflight);
    if (first != NULL)
        next = mono_min(next, first->deadline);
    next = mono_min(next, reserving_tick(b));
    if (b->has_ranks)
        next = mono_min(next, b->next_due);
    broker_leave(b);
    next = mono_min(next, ttl_next(&b->ttl));
    /* What is left is due at once, even if the caller's clock has gone back. */
    return next <= b->now ? mono_min(next, now) : next;
}
