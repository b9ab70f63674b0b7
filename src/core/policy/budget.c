#include "core/policy/budget.h"

#include "base/num.h"

#include <assert.h>
#include <math.h>

/* While messages wait, all workers are busy: a short memory is enough, and it follows workers that
 * come and go. */
#define PEAK_PERIOD (30 * MONO_S)

/* Some two hundred messages are remembered for what workers do with their time. */
#define ENDED_DECAY 0.995

void budget_init(struct budget *b, double patience, double own_share, mono_t grace)
{
    *b = (struct budget){
        .patience = patience, .own_share = own_share, .grace = grace, .newest_at = INT64_MIN};
    list_init(&b->arrivals);
}

/* The account lies before its message. */
static struct policy_account *account_of(struct policy_msg *m)
{
    return (struct policy_account *)(void *)m - 1;
}

static const struct policy_account *account_in(const struct policy_msg *m)
{
    return (const struct policy_account *)(const void *)m - 1;
}

static struct policy_msg *message_at(struct list *node)
{
    return (void *)(LIST_ENTRY(node, struct policy_account, arrival) + 1);
}

/* The link is the first member; LIST_ENTRY would cast the const away. */
static const struct policy_msg *const_msg_of(const struct list *node)
{
    return (const void *)((const struct policy_account *)(const void *)node + 1);
}

static bool is_servable(const struct policy_msg *m)
{
    return m->waits && !m->held;
}

/* Of a message that is handed out: all others cost something. */
static bool is_kept(const struct policy_msg *m)
{
    return m->charge == 0;
}

/* What stands to the account of the oldest, of messages from `m` on up to `end`. */
static uint64_t work_from(const struct policy_msg *m)
{
    return account_in(m)->behind + (m->waits ? 0 : m->charge);
}

/* ---- who is the oldest ---- */

/* The oldest is served no more, or for now: the next servable one is it. */
static void advance(struct budget *b)
{
    struct policy_msg *m = b->oldest;
    b->later -= account_of(m)->behind;
    b->oldest = NULL;
    for (struct list *node = account_of(m)->arrival.next; node != &b->arrivals; node = node->next) {
        m = message_at(node);
        if (is_servable(m)) {
            b->oldest = m;
            __builtin_prefetch(node->next);
            __builtin_prefetch((const char *)node->next + 64);
            return;
        }
        b->later -= work_from(m);
    }
    assert(b->later == 0);
}

/* A message has become servable: if it came before the oldest, it is the oldest. */
static void consider(struct budget *b, struct policy_msg *m)
{
    if (b->oldest != NULL && policy_came_before(b->oldest, m))
        return;
    b->later += account_of(m)->behind;
    struct list *end = b->oldest != NULL ? &account_of(b->oldest)->arrival : &b->arrivals;
    for (struct list *node = account_of(m)->arrival.next; node != end; node = node->next)
        b->later += work_from(message_at(node));
    b->oldest = m;
}

static bool is_later(const struct budget *b, const struct policy_msg *m)
{
    return b->oldest != NULL && policy_came_before(b->oldest, m);
}

/* ---- in and out ---- */

static mono_t arrival_of(const struct list *node)
{
    return const_msg_of(node)->arrived_at;
}

/* `work` arrived between `from` and `to`. Takes the part that came after `at` out of it. */
static uint64_t split_off(uint64_t *work, mono_t from, mono_t at, mono_t to)
{
    uint64_t part = *work;
    if (at > from)
        part =
            (uint64_t)fmin((double)part * ((double)(to - at) / (double)(to - from)), (double)part);
    *work -= part;
    return part;
}

static void arrive_late(struct budget *b, struct policy_msg *m)
{
    struct list *before = fingers_find(&b->fingers, &b->arrivals, m->arrived_at, arrival_of);
    mono_t to = before->next != &b->arrivals ? arrival_of(before->next) : b->newest_at;
    if (before == &b->arrivals)
        account_of(m)->behind = split_off(&b->left_behind, b->left_at, m->arrived_at, to);
    else
        account_of(m)->behind = split_off(&account_of(message_at(before))->behind,
                                          arrival_of(before), m->arrived_at, to);
    list_insert_before(before->next, &account_of(m)->arrival);
    consider(b, m);
}

void budget_arrive(struct budget *b, struct policy_msg *m)
{
    m->place = ++b->n_arrived;
    m->waits = true;
    if (m->arrived_at < b->newest_at) {
        arrive_late(b, m);
        return;
    }
    b->newest_at = m->arrived_at;
    account_of(m)->behind = 0;
    list_push_back(&b->arrivals, &account_of(m)->arrival);
    if (b->oldest == NULL)
        consider(b, m);
}

static void count_workers(struct budget *b, mono_t now)
{
    if (now >= b->period_ends_at) {
        bool follows = now < mono_add(b->period_ends_at, PEAK_PERIOD);
        b->peak_before = follows ? b->peak : 0;
        b->peak = 0;
        b->period_ends_at = mono_add(now, PEAK_PERIOD);
    }
    if (b->in_hand > b->peak)
        b->peak = b->in_hand;
}

void budget_start(struct budget *b, struct policy_msg *m, double cost_ms, mono_t now)
{
    if (m == b->oldest)
        advance(b);
    m->waits = false;
    m->charge = budget_us(cost_ms);
    m->started_at = now;
    if (is_later(b, m))
        b->later += m->charge;
    b->in_hand++;
    b->in_hand_us += m->charge;
    count_workers(b, now);
}

void budget_keep(struct budget *b, struct policy_msg *m)
{
    if (is_later(b, m))
        b->later -= m->charge;
    b->in_hand_us -= m->charge;
    m->charge = 0;
    b->in_hand--;
}

void budget_undo(struct budget *b, struct policy_msg *m)
{
    if (is_later(b, m))
        b->later -= m->charge;
    b->in_hand -= !is_kept(m);
    b->in_hand_us -= m->charge;
    m->waits = true;
    if (is_servable(m))
        consider(b, m);
}

/* What is known of the work behind it goes to the message before it. */
static void unlink_message(struct budget *b, struct policy_msg *m)
{
    struct policy_account *a = account_of(m);
    if (a->arrival.prev != &b->arrivals) {
        LIST_ENTRY(a->arrival.prev, struct policy_account, arrival)->behind += work_from(m);
    } else {
        b->left_at = m->arrived_at;
        b->left_behind = a->behind;
    }
    fingers_forget(&b->fingers, &a->arrival);
    list_remove(&a->arrival);
    if (list_empty(&b->arrivals))
        b->fingers.n = 0;
}

/* As large a part of the time that workers had the latest messages as it is of their work. */
static uint64_t occupied_by(const struct budget *b, uint64_t work)
{
    if (b->occupied <= b->worked)
        return work;
    return (uint64_t)((double)work * (b->occupied / b->worked));
}

void budget_end(struct budget *b, struct policy_msg *m, double duration_ms, mono_t now)
{
    if (is_kept(m)) {
        unlink_message(b, m);
        return;
    }
    uint64_t work = duration_ms >= 0 ? budget_us(duration_ms) : m->charge;
    double occupied = (double)budget_us(mono_to_ms(now - m->started_at));
    b->worked = ENDED_DECAY * b->worked + (double)work;
    b->occupied = ENDED_DECAY * b->occupied + occupied;
    b->longest_wait = fmax(ENDED_DECAY * b->longest_wait, occupied - (double)work);
    uint64_t cost = occupied_by(b, work);
    if (is_later(b, m))
        b->later += cost - m->charge;
    b->in_hand_us -= m->charge;
    m->charge = cost;
    b->in_hand--;
    unlink_message(b, m);
}

void budget_drop(struct budget *b, struct policy_msg *m)
{
    b->in_hand -= !is_kept(m);
    b->in_hand_us -= m->charge;
    unlink_message(b, m);
}

void budget_idle(struct budget *b, double ms)
{
    if (b->oldest == NULL)
        return;
    account_of(message_at(b->arrivals.prev))->behind += budget_us(ms);
    b->later += budget_us(ms);
}

void budget_remove(struct budget *b, struct policy_msg *m)
{
    if (m == b->oldest)
        advance(b);
    unlink_message(b, m);
}

void budget_hold(struct budget *b, struct policy_msg *m)
{
    m->held = true;
    if (m == b->oldest)
        advance(b);
}

void budget_release(struct budget *b, struct policy_msg *m)
{
    m->held = false;
    consider(b, m);
}

/* ---- the budget ---- */

mono_t budget_lies_for(const struct budget *b)
{
    return (mono_t)(b->longest_wait / 1000) * MONO_MS;
}

double budget_workers(const struct budget *b)
{
    if (b->workers > 0)
        return b->workers;
    size_t peak = maximum(b->peak, b->peak_before);
    return peak > 0 ? (double)peak : 1;
}

double budget_delay_ms(const struct budget *b)
{
    return (double)b->later / 1000 / budget_workers(b);
}

double budget_limit_ms(const struct budget *b, double cost_ms, double dial, mono_t now)
{
    double patience = b->patience * dial;
    return patience / (1 + patience) * mono_to_ms(now - b->oldest->arrived_at) +
           dial * (b->own_share * cost_ms + mono_to_ms(b->grace));
}

struct policy_msg *budget_any(const struct budget *b)
{
    for (struct list *node = b->arrivals.next; node != &b->arrivals; node = node->next)
        if (message_at(node)->waits)
            return message_at(node);
    return NULL;
}

const char *budget_check(const struct budget *b)
{
    const struct policy_msg *oldest = NULL, *before = NULL;
    uint64_t later = 0, in_hand_us = 0;
    size_t in_hand = 0;
    for (const struct list *node = b->arrivals.next; node != &b->arrivals; node = node->next) {
        const struct policy_msg *m = const_msg_of(node);
        if (before != NULL && !policy_came_before(before, m))
            return "the messages are not in the order of their arrival";
        before = m;
        in_hand += !m->waits && !is_kept(m);
        in_hand_us += m->waits ? 0 : m->charge;
        if (oldest == NULL && is_servable(m)) {
            oldest = m;
            later = account_in(m)->behind;
        } else if (oldest != NULL) {
            later += work_from(m);
        }
    }
    if (oldest != b->oldest)
        return "another message is the oldest";
    if (later != b->later)
        return "the work that overtook the oldest is miscounted";
    if (in_hand_us != b->in_hand_us)
        return "the work in hand is miscounted";
    return in_hand == b->in_hand ? NULL : "the messages in hand are miscounted";
}
