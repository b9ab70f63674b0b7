#include "core/inventory/inventory.h"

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

/* By then most reports of the jobs that ran at a moment have come. */
#define REPORTS_LAG (2 * MONO_S)

/* The concurrency is sampled in the middle of every few of the latest jobs that have ended. */
enum { CONCURRENCY_JOBS = 512, CONCURRENCY_STEP = 8 };
#define CONCURRENCY_WITHIN (300 * MONO_S)

void inventory_init(struct inventory *inv, const struct hb_predictor *predictor,
                    const struct waits *waits, struct hash_seed seed, mono_t now)
{
    *inv = (struct inventory){
        .predictor = predictor, .waits = waits, .seed = seed, .now = now, .oldest_at = MONO_NEVER};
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
                                  .unreported_since = MONO_NEVER,
                                  .estimate_ms = -1,
                                  .own_ms = -1,
                                  .overdue_ms = HUGE_VAL,
                                  .limit = INVENTORY_NO_LIMIT};
    struct hb_key_info info;
    if (hb_predictor_explain(inv->predictor, key, inv->now, &info) && info.n > 0) {
        kind.estimate_ms = kind.own_ms = info.mean_ms;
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

/* Returns the mean duration of a value key, or a negative number. */
static double value_ms(struct inventory *inv, struct hb_key key)
{
    enum { MOST_LOOKUPS = 4096 };
    return value_key_hash(key) != 0 && inv->n_value_lookups++ < MOST_LOOKUPS
               ? new_kind(inv, key).own_ms
               : -1;
}

/* In a backlog the long values of a split kind are left, so the kind's mean would understate their work. */
static void count_waiting(struct inventory *inv, struct inventory_kind *kind, double its_value_ms,
                          mono_t since)
{
    if (kind != NULL && its_value_ms >= 0)
        kind->estimate_ms += (its_value_ms - kind->estimate_ms) / ++kind->n_split;
    mono_t *oldest_at = kind != NULL ? &kind->oldest_at : &inv->piles[INVENTORY_HERE].oldest_at;
    *oldest_at = mono_min(*oldest_at, since);
    inv->oldest_at = mono_min(inv->oldest_at, since);
    if (kind != NULL)
        kind->waiting++;
    else
        inventory_add_pile(inv, INVENTORY_HERE, demand_of_waiting(1, inv->mean_job));
}

/* The record also knows how long the job has waited in RabbitMQ. */
void inventory_add_waiting(struct inventory *inv, const struct inventory_job *job)
{
    const struct recorded_job *recorded = waits_job(inv->waits, job->number);
    struct inventory_kind *kind = kind_of(inv, job->key);
    if (kind != NULL && job->delivered_at > 0)
        kind->n_may_run += mono_to_ms(inv->now - job->delivered_at) >= GUESSED_JOB_MS;
    count_waiting(inv, kind, value_ms(inv, job->key),
                  recorded != NULL ? mono_min(recorded->arrived_at, job->since) : job->since);
}

void inventory_add_pile(struct inventory *inv, enum inventory_place place, struct demand demand)
{
    demand_add(&inv->piles[place].demand, demand);
}

mono_t inventory_oldest_at(const struct inventory *inv)
{
    return mono_min(inv->oldest_at, inv->piles[INVENTORY_INTAKE].oldest_at);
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

/* Of the jobs that have ended, the one with the last place. The walk goes back in time, so it is newer than the current job. */
struct follower {
    int place;
    mono_t ended_at;
};

static void note_end(struct follower *f, const struct recorded_job *j)
{
    int place = recorded_place(j);
    bool has_run = j->state == RECORDED_FINISHED || j->state == RECORDED_FAILED;
    if (has_run && (place > f->place || (place == f->place && j->ended_at < f->ended_at)))
        *f = (struct follower){place, j->ended_at};
}

/* A report can be lost, as in a purge. But a job has left the work queue once that has been empty, or has served a job from behind it.
 * Returns MONO_NEVER if it may still be there. */
static mono_t left_by(const struct recorded_job *j, struct follower f)
{
    mono_t drained_at = j->left_after_ms > 0
                            ? j->arrived_at + (mono_t)((double)j->left_after_ms * (double)MONO_MS)
                            : MONO_NEVER;
    return f.place >= recorded_place(j) ? mono_min(drained_at, f.ended_at) : drained_at;
}

/* A job that has left may be running, so it counts for a while, but not as an old one. Any other has started by the end of the latest
 * backlog, or at its arrival if that came later. */
static void add_open(struct inventory *inv, const struct recorded_job *j, mono_t left_at)
{
    char raw[HB_KEY_MAX];
    struct hb_key key = waits_key(inv->waits, j);
    struct inventory_kind *kind = kind_of(inv, key);
    memcpy(raw, key.p, key.n);
    double its_value_ms =
        value_ms(inv, (struct hb_key){raw, value_key_append(raw, key.n, j->value_hash)});
    double ms = kind != NULL ? fmax(kind->own_ms, its_value_ms) : -1;
    double patience_ms = ms >= 0 ? REPORT_WITHIN_MS + 10 * ms : FIRST_REPORT_WITHIN_MS;
    mono_t started_by = mono_min(left_at, mono_max(j->arrived_at, waits_backlog_at(inv->waits)));
    if (mono_to_ms(inv->now - started_by) > patience_ms)
        return;
    count_waiting(inv, kind, its_value_ms, left_at == MONO_NEVER ? j->arrived_at : inv->now);
    if (kind != NULL)
        kind->unreported_since = mono_min(kind->unreported_since, j->arrived_at);
}

void inventory_add_unreported(struct inventory *inv)
{
    const struct recorded_job *j;
    struct follower follower = {0};
    inv->n_running = 0;
    for (uint64_t n = waits_last(inv->waits); (j = waits_job(inv->waits, n)) != NULL; n--) {
        inv->n_running += ran_at(j, inv->now - REPORTS_LAG);
        if (is_open(j) && !runs(inv, n))
            add_open(inv, j, left_by(j, follower));
        note_end(&follower, j);
    }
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
