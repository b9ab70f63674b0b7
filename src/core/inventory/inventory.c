#include "core/inventory/inventory.h"

#include "base/num.h"
#include "base/text.h"
#include "core/predict/mean_job.h"
#include "core/predict/value_key.h"

#include <math.h>

#define GUESSED_JOB_MS 1000.0

/* A job is overdue when it has run this many times its kind's mean, and longer than nearly all of its kind. */
#define OVERDUE_FACTOR   3
#define OVERDUE_LEAST_MS 1000.0
#define OVERDUE_SAMPLES  3

/* A job without a report is given up this long after its start, plus ten times its estimate. A new kind gets an hour. */
#define REPORT_WITHIN_MS       60000.0
#define FIRST_REPORT_WITHIN_MS 3600000.0

/* Of a count that has been through a division. */
#define ROUNDING 1e-6

enum { LEAST_SAMPLE = 8, MOST_SAMPLE = 256 };

/* The concurrency is sampled in the middle of every few of the latest jobs that have ended. */
enum { CONCURRENCY_JOBS = 512, CONCURRENCY_STEP = 8 };
#define CONCURRENCY_WITHIN (300 * MONO_S)

void inventory_init(struct inventory *inv, const struct hb_predictor *predictor,
                    const struct waits *waits, struct hash_seed seed, mono_t now)
{
    *inv = (struct inventory){.predictor = predictor,
                              .waits = waits,
                              .seed = seed,
                              .now = now,
                              .oldest_at = MONO_NEVER,
                              .sure_since = MONO_NEVER};
    double mean_ms = predictor_mean_job_ms(predictor, HUGE_VAL);
    inv->knows_durations = mean_ms >= 0;
    inv->mean_job = demand_cost_of(inv->knows_durations ? mean_ms : GUESSED_JOB_MS);
    if (inv->knows_durations)
        inv->mean_job.slots =
            demand_cost_of(predictor_mean_job_ms(predictor, DEMAND_HORIZON_MS)).slots;
    for (size_t i = 0; i < INVENTORY_PLACES; i++)
        inv->piles[i].oldest_at = MONO_NEVER;
}

/* ---- kinds ---- */

static struct inventory_kind new_kind(const struct inventory *inv, struct hb_key key)
{
    struct inventory_kind kind = {.key = key,
                                  .oldest_at = MONO_NEVER,
                                  .sure_since = MONO_NEVER,
                                  .unreported_since = MONO_NEVER,
                                  .estimate_ms = -1,
                                  .own_ms = -1,
                                  .in_line_ms = -1,
                                  .expires_at = MONO_NEVER,
                                  .overdue_ms = HUGE_VAL,
                                  .limit = INVENTORY_NO_LIMIT};
    struct hb_key_info info;
    if (hb_predictor_explain(inv->predictor, key, inv->now, &info) && info.n > 0) {
        double tail = info.mean_ms > 0 ? fmax(info.tail_ms / info.mean_ms - 1, 0) : 0;
        kind.estimate_ms = kind.own_ms = info.mean_ms;
        kind.tail_ms = info.tail_ms;
        kind.n_samples = (double)info.n;
        kind.spread = fmin(tail / 2, sqrt(tail));
        if (info.n >= OVERDUE_SAMPLES)
            kind.overdue_ms =
                fmax(fmax(OVERDUE_FACTOR * info.mean_ms, info.tail_ms), OVERDUE_LEAST_MS);
    }
    return kind;
}

/* Returns NULL if the table is full. */
static struct inventory_kind *kind_of(struct inventory *inv, struct hb_key of_job)
{
    struct text key = {of_job.p, value_key_kind(of_job).n};
    size_t at = hash_bytes(&inv->seed, key.p, key.n) % ARRAY_SIZE(inv->places);
    for (; inv->places[at] != 0; at = (at + 1) % ARRAY_SIZE(inv->places)) {
        struct inventory_kind *kind = &inv->kinds[inv->places[at] - 1];
        if (text_equal(key, (struct text){kind->key.p, kind->key.n}))
            return kind;
    }
    if (inv->n_kinds == INVENTORY_KINDS)
        return NULL;
    inv->kinds[inv->n_kinds] = new_kind(inv, value_key_kind(of_job));
    inv->places[at] = (uint16_t)++inv->n_kinds;
    return &inv->kinds[inv->n_kinds - 1];
}

/* ---- waiting jobs ---- */

enum { MOST_LOOKUPS = 4096 };

/* Returns the mean duration of a value key, or a negative number. */
static double value_ms(struct inventory *inv, struct hb_key key)
{
    return value_key_hash(key) != 0 && inv->n_value_lookups++ < MOST_LOOKUPS
               ? new_kind(inv, key).own_ms
               : -1;
}

/* In a backlog the long values of a split kind are left, so the kind's mean would understate their work. */
static void count_waiting(struct inventory *inv, struct inventory_kind *kind, double its_value_ms,
                          mono_t since, double weight)
{
    double ms = its_value_ms >= 0 || kind == NULL ? its_value_ms : kind->own_ms;
    if (kind != NULL && ms >= 0 && inv->n_value_lookups <= MOST_LOOKUPS) {
        kind->estimate_ms += (ms - kind->estimate_ms) / ++kind->n_weighed;
        kind->n_valued += its_value_ms >= 0;
        kind->longest_value_ms = fmax(kind->longest_value_ms, its_value_ms);
    }
    mono_t *oldest_at = kind != NULL ? &kind->oldest_at : &inv->piles[INVENTORY_HERE].oldest_at;
    *oldest_at = mono_min(*oldest_at, since);
    inv->oldest_at = mono_min(inv->oldest_at, since);
    if (kind != NULL)
        kind->waiting += weight;
    else
        inventory_add_pile(inv, INVENTORY_HERE, demand_of_waiting(weight, inv->mean_job));
}

static void note_sure(struct inventory *inv, struct inventory_kind *kind, mono_t since)
{
    inv->sure_since = mono_min(inv->sure_since, since);
    if (kind == NULL)
        return;
    kind->n_sure++;
    kind->sure_since = mono_min(kind->sure_since, since);
}

/* The record also knows how long the job has waited in RabbitMQ. */
void inventory_add_waiting(struct inventory *inv, const struct inventory_job *job)
{
    const struct recorded_job *recorded = waits_job(inv->waits, job->number);
    struct inventory_kind *kind = kind_of(inv, job->key);
    if (kind != NULL && job->delivered_at > 0)
        kind->n_may_run += mono_to_ms(inv->now - job->delivered_at) >= GUESSED_JOB_MS;
    mono_t since = recorded != NULL ? mono_min(recorded->arrived_at, job->since) : job->since;
    count_waiting(inv, kind, value_ms(inv, job->key), since, 1);
    note_sure(inv, kind, since);
}

void inventory_add_pile(struct inventory *inv, enum inventory_place place, struct demand demand)
{
    demand_add(&inv->piles[place].demand, demand);
}

struct demand inventory_add_unseen(struct inventory *inv, enum inventory_place place, double n_jobs)
{
    struct demand demand = demand_of_waiting(n_jobs, inv->mean_job);
    inventory_add_pile(inv, place, demand);
    inv->piles[place].n_unseen += n_jobs;
    return demand;
}

mono_t inventory_oldest_at(const struct inventory *inv)
{
    mono_t at = inv->oldest_at;
    for (const struct inventory_pile *p = inv->piles; p < inv->piles + INVENTORY_PLACES; p++)
        at = p->demand.waiting > 0 ? mono_min(at, p->oldest_at) : at;
    return at;
}

double inventory_n_piled(const struct inventory *inv, struct demand total)
{
    double n = 0;
    for (size_t i = 0; i < INVENTORY_PLACES; i++)
        if (i != INVENTORY_HERE || inv->piles[i].demand.waiting > INVENTORY_FEW * total.waiting)
            n += inv->piles[i].demand.waiting;
    return n;
}

double inventory_n_failed_since_arrival(const struct inventory *inv)
{
    const struct recorded_job *latest = waits_job(inv->waits, waits_last(inv->waits)), *j;
    double n = 0;
    for (uint64_t number = waits_last(inv->waits); (j = waits_job(inv->waits, number)) != NULL;
         number--)
        n += j->state == RECORDED_FAILED && !j->has_come_back && j->ended_at >= latest->arrived_at;
    return n;
}

/* Returns the mean duration of a recorded job's value key, or a negative number. */
static double recorded_value_ms(struct inventory *inv, const struct recorded_job *j)
{
    char raw[HB_KEY_MAX];
    struct hb_key key = waits_key(inv->waits, j);
    memcpy(raw, key.p, key.n);
    return value_ms(inv, (struct hb_key){raw, value_key_append(raw, key.n, j->value_hash)});
}

double inventory_sample_ms(struct inventory *inv)
{
    const struct recorded_job *j;
    double sum_ms = 0, n = 0;
    for (uint64_t number = waits_last(inv->waits);
         n < MOST_SAMPLE && (j = waits_job(inv->waits, number)) != NULL &&
         j->arrived_at >= waits_emptied_at(inv->waits);
         number--) {
        const struct inventory_kind *kind =
            j->kind != KINDS_NONE ? kind_of(inv, waits_key(inv->waits, j)) : NULL;
        if (kind == NULL || kind->own_ms < 0)
            break;
        double its_value_ms = recorded_value_ms(inv, j);
        sum_ms += its_value_ms >= 0 ? its_value_ms : kind->own_ms;
        n++;
    }
    return n >= LEAST_SAMPLE ? sum_ms / n : -1;
}

/* ---- running jobs ---- */

static bool goes_before(const struct inventory_running *a, const struct inventory_running *b)
{
    return a->is_overdue != b->is_overdue ? a->is_overdue : a->started_at < b->started_at;
}

static bool is_open(const struct recorded_job *j)
{
    return j != NULL && j->state == RECORDED_OPEN && j->kind != KINDS_NONE && !j->is_scheduled;
}

static bool runs(const struct inventory *inv, uint64_t number)
{
    return inv->runs[number % WAITS_MOST_JOBS / 8] >> number % 8 & 1;
}

static void mark_running(struct inventory *inv, uint64_t number)
{
    if (!is_open(waits_job(inv->waits, number)) || runs(inv, number))
        return;
    inv->runs[number % WAITS_MOST_JOBS / 8] |= (uint8_t)(1U << number % 8);
    inv->n_open_running++;
}

void inventory_add_running(struct inventory *inv, const struct inventory_job *job,
                           const char *worker, bool is_exact)
{
    struct inventory_kind *kind = kind_of(inv, job->key), own = new_kind(inv, job->key);
    if (own.estimate_ms < 0 && kind != NULL)
        own = *kind;
    double overdue_for_ms = is_exact ? mono_to_ms(inv->now - job->since) - own.overdue_ms : 0;
    struct inventory_running row = {.kind = kind,
                                    .key = value_key_kind(job->key),
                                    .worker = worker,
                                    .name = job->name,
                                    .started_at = job->since,
                                    .estimate_ms = own.estimate_ms,
                                    .is_overdue = overdue_for_ms > 0};
    inv->n_overdue += row.is_overdue;
    inv->overdue_for_ms = fmax(inv->overdue_for_ms, overdue_for_ms);
    inv->n_running++;
    mark_running(inv, job->number);
    if (kind != NULL) {
        kind->running++;
        kind->least_ms = fmax(kind->least_ms, mono_to_ms(inv->now - job->since));
    }
    size_t at = inv->n_listed;
    inv->n_listed += inv->n_listed < INVENTORY_RUNNING;
    for (; at > 0 && goes_before(&row, &inv->running[at - 1]); at--)
        if (at < INVENTORY_RUNNING)
            inv->running[at] = inv->running[at - 1];
    if (at < INVENTORY_RUNNING)
        inv->running[at] = row;
}

/* ---- jobs in a work queue ---- */

static bool ran_at(const struct recorded_job *j, mono_t at)
{
    return j->state != RECORDED_OPEN && j->duration_ms >= 0 && j->ended_at > at &&
           mono_to_ms(j->ended_at - at) <= (double)j->duration_ms;
}

/* A walk over the record, back in time. So the jobs that it has met are behind the current one in their lane. */
struct walk {
    struct inventory *inv;
    const struct inventory_order *order;
    /* Of the jobs that may be in the work queue, so many at the head of each lane in each queue may have begun, and this share of those
     * counts as waiting. `lengths` has the lanes' n_queued from the previous walk. */
    double n_head, share;
    uint32_t lengths[INVENTORY_LANES][INVENTORY_QUEUES];
    double n_left; /* so many of the others count as waiting too */
    bool trusts_passed;
    bool is_settled; /* no further job may have begun */
};

#define FOR_EACH_LANE(l, inv) \
    for (struct inventory_lane * (l) = (inv)->lanes; (l) < (inv)->lanes + (inv)->n_lanes; (l)++)

/* Lower places go first. */
static struct inventory_lane *lane_of(const struct walk *w, const struct recorded_job *j)
{
    struct inventory *inv = w->inv;
    struct recorded_job served = *j;
    served.level = (uint8_t)(UINT8_MAX - w->order->priorities[j->level % HB_LEVELS_MAX]);
    int place = recorded_place(&served);
    FOR_EACH_LANE (l, inv)
        if (l->place == place)
            return l;
    inv->has_more_lanes = inv->has_more_lanes || inv->n_lanes == INVENTORY_LANES;
    if (!inv->has_more_lanes)
        inv->lanes[inv->n_lanes++] = (struct inventory_lane){place, {MONO_NEVER, MONO_NEVER}};
    return &inv->lanes[inv->n_lanes - 1];
}

/* A report can be lost, as in a purge. But a job has left the work queue once that has been empty, or has served a job from behind it.
 * These two return MONO_NEVER if that has not happened. */
static mono_t drained_by(const struct recorded_job *j)
{
    return j->left_after_ms > 0
               ? j->arrived_at + (mono_t)((double)j->left_after_ms * (double)MONO_MS)
               : MONO_NEVER;
}

static mono_t passed_by(const struct walk *w, const struct inventory_lane *own, size_t queue)
{
    mono_t at = MONO_NEVER;
    FOR_EACH_LANE (l, w->inv)
        if (!w->inv->has_more_lanes &&
            (l == own || (l->place > own->place && !w->order->takes_turns)))
            at = mono_min(at, l->ended_at[queue]);
    return at;
}

/* A job that has left may be running, so it counts for a while. Any other has started by the end of the latest backlog, or at its arrival
 * if that came later. */
static bool is_given_up(const struct inventory *inv, const struct recorded_job *j, mono_t left_at,
                        double estimate_ms)
{
    double patience_ms =
        estimate_ms >= 0 ? REPORT_WITHIN_MS + 10 * estimate_ms : FIRST_REPORT_WITHIN_MS;
    mono_t started_by = mono_min(left_at, mono_max(j->arrived_at, waits_backlog_at(inv->waits)));
    return mono_to_ms(inv->now - started_by) > patience_ms;
}

/* Until the walk ends, in_line_ms has only the work behind the kind's last job in its lane. */
static void note_in_line(struct inventory_kind *kind, struct inventory_lane *lane, double work_ms)
{
    if (lane->place > kind->last_place) {
        kind->last_place = lane->place;
        kind->in_line_ms = lane->work_ms;
    }
    lane->work_ms += work_ms;
}

/* How much of a waiting job one is that has left the work queue. */
static double weigh_left(struct walk *w, mono_t passed_at)
{
    bool is_passed = passed_at != MONO_NEVER;
    double weight = is_passed && !w->trusts_passed ? 0 : fmin(w->n_left, 1);
    w->inv->unreported.n_left++;
    w->inv->unreported.n_passed += is_passed;
    w->inv->unreported.n_long_passed += passed_at < w->inv->now - INVENTORY_REPORTS_LAG;
    w->n_left -= weight;
    return weight;
}

static mono_t expiry_of(const struct recorded_job *j)
{
    return j->life_ms > 0 ? j->arrived_at + (mono_t)((double)j->life_ms * MONO_MS) : MONO_NEVER;
}

static void add_open(struct walk *w, const struct recorded_job *j)
{
    struct inventory *inv = w->inv;
    struct inventory_kind *kind = kind_of(inv, waits_key(inv->waits, j));
    struct inventory_lane *lane = lane_of(w, j);
    double its_value_ms = recorded_value_ms(inv, j), own_ms = kind != NULL ? kind->own_ms : -1;
    size_t queue = j->is_in_short_queue;
    mono_t passed_at = passed_by(w, lane, queue), left_at = mono_min(drained_by(j), passed_at);
    if (is_given_up(inv, j, left_at, fmax(own_ms, its_value_ms)))
        return;
    bool has_left = left_at != MONO_NEVER;
    lane->n_queued[queue] += !has_left;
    double n_ahead = (double)without(w->lengths[lane - inv->lanes][queue], lane->n_queued[queue]);
    bool is_sure = !has_left && n_ahead >= w->n_head;
    double weight = has_left ? weigh_left(w, passed_at) : is_sure ? 1 : w->share;
    bool has_expired = expiry_of(j) <= inv->now;
    inv->has_expired = inv->has_expired || (has_expired && weight > 0);
    if (weight > 0)
        count_waiting(inv, kind, its_value_ms, has_expired ? inv->now : j->arrived_at, weight);
    /* The report of a job that an outage has cut off may be lost. */
    if (is_sure || (weight >= 1 && w->is_settled && !(has_left && j->is_cut_off)))
        note_sure(inv, kind, has_expired ? inv->now : j->arrived_at);
    if (kind == NULL)
        return;
    double ms = fmax(its_value_ms >= 0 ? its_value_ms : own_ms, 0);
    inv->unreported.begun_ms += has_left ? 0 : (1 - weight) * ms;
    kind->n_unreported++;
    kind->unreported_since = mono_min(kind->unreported_since, j->arrived_at);
    if (weight <= 0)
        return;
    kind->n_possible++;
    kind->n_expired += has_expired;
    kind->expires_at = mono_min(kind->expires_at, expiry_of(j));
    note_in_line(kind, lane, weight * ms);
}

static void walk_record(struct walk *w)
{
    struct inventory *inv = w->inv;
    const struct recorded_job *j;
    inv->n_running = 0;
    inv->unreported = (struct inventory_unreported){0};
    inv->n_lanes = 0;
    inv->has_more_lanes = inv->has_expired = false;
    for (uint64_t n = waits_last(inv->waits); (j = waits_job(inv->waits, n)) != NULL; n--) {
        inv->n_running += ran_at(j, inv->now - INVENTORY_REPORTS_LAG);
        if (is_open(j) && !runs(inv, n))
            add_open(w, j);
        if (j->state != RECORDED_FINISHED && j->state != RECORDED_FAILED)
            continue;
        mono_t *ended_at = &lane_of(w, j)->ended_at[j->is_in_short_queue];
        *ended_at = mono_min(*ended_at, j->ended_at);
        inv->unreported.n_ended_since += j->ended_at > w->order->counted_at;
    }
}

void inventory_add_unreported(struct inventory *inv, const struct inventory_order *order)
{
    walk_record(
        &(struct walk){.inv = inv, .order = order, .n_left = HUGE_VAL, .trusts_passed = true});
}

/* Returns the number of jobs that it had. */
static double forget_waiting(struct inventory *inv)
{
    double n = inv->piles[INVENTORY_HERE].demand.waiting;
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        n += k->waiting;
        k->waiting = k->longest_value_ms = 0;
        k->n_unreported = k->n_possible = k->n_expired = k->n_sure = k->n_weighed = k->n_valued = 0;
        k->last_place = 0;
        k->estimate_ms = k->own_ms;
        k->oldest_at = k->sure_since = k->expires_at = MONO_NEVER;
    }
    inv->piles[INVENTORY_HERE] = (struct inventory_pile){.oldest_at = MONO_NEVER};
    inv->oldest_at = inv->sure_since = MONO_NEVER;
    inv->n_value_lookups = 0;
    return n;
}

static void sum_up_lanes(struct inventory *inv, const struct inventory_order *order)
{
    size_t n_with_work = 0;
    FOR_EACH_LANE (l, inv)
        n_with_work += l->work_ms > 0;
    bool is_known = !inv->has_more_lanes && (!order->takes_turns || n_with_work <= 1);
    for (struct inventory_kind *k = inv->kinds; k < inv->kinds + inv->n_kinds; k++) {
        double ms = -k->in_line_ms;
        FOR_EACH_LANE (l, inv)
            ms += l->place <= k->last_place ? l->work_ms : 0;
        k->in_line_ms = is_known && k->last_place > 0 ? fmax(ms, 0) : -1;
    }
}

void inventory_line_up(struct inventory *inv, const struct inventory_order *order,
                       struct inventory_line line)
{
    double n_queued = forget_waiting(inv) - inv->unreported.n_left;
    double n_begun = fmax(n_queued - line.n_waiting, 0), n_in_heads = 0;
    struct walk w = {.inv = inv,
                     .order = order,
                     .n_head = ceil(n_begun + line.n_fewer - ROUNDING),
                     .n_left = line.trusts_left ? fmax(line.n_waiting - n_queued, 0) : 0,
                     .trusts_passed = line.trusts_passed,
                     .is_settled = line.n_fewer <= 0};
    FOR_EACH_LANE (l, inv)
        for (size_t queue = 0; queue < INVENTORY_QUEUES; queue++) {
            w.lengths[l - inv->lanes][queue] = l->n_queued[queue];
            n_in_heads += fmin(l->n_queued[queue], w.n_head);
        }
    w.share = n_in_heads > n_begun + ROUNDING ? 1 - n_begun / n_in_heads : 0;
    walk_record(&w);
    inv->unreported.n_begun = n_begun;
    sum_up_lanes(inv, order);
    inv->piles[INVENTORY_HERE].demand = (struct demand){0};
}

/* ---- slots ---- */

uint32_t inventory_recent_concurrency(const struct inventory *inv)
{
    const struct recorded_job *ended[CONCURRENCY_JOBS], *j;
    size_t n = 0;
    uint32_t most = 0;
    for (uint64_t number = waits_last(inv->waits);
         n < CONCURRENCY_JOBS && (j = waits_job(inv->waits, number)) != NULL; number--)
        if (j->duration_ms > 0 && j->ended_at > inv->now - CONCURRENCY_WITHIN)
            ended[n++] = j;
    for (size_t i = 0; i < n; i += CONCURRENCY_STEP) {
        mono_t middle =
            ended[i]->ended_at - (mono_t)((double)ended[i]->duration_ms * (double)MONO_MS / 2);
        uint32_t at_once = 0;
        for (size_t k = 0; k < n; k++)
            at_once += ran_at(ended[k], middle);
        most = at_once > most ? at_once : most;
    }
    return most;
}
