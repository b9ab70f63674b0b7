#include "core/window/concurrency.h"

#include "base/num.h"
#include "core/window/sizes.h"

#include <math.h>

enum { HIDDEN_SLOTS = 4, MIN_EVIDENCE = 4, LEAST_POOL = 3, PAUSE_RATIO = 8 };
enum { MIN_POSITION_PERIOD = 32 };

/* Jobs in one read of an event loop: before a worker's acks have come apart for a while, and after that. */
enum { LONG_READ = 8, SHORT_READ = 2 };

/* Few jobs take more than this many times their estimate. */
enum { ESTIMATE_MARGIN = 4 };

/* A job may exceed the longest recent time of its kind by one part in this many. */
enum { RECORD_MARGIN = 8 };

/* Deviations of log durations: before any is measured, and the least that is believed. */
#define FIRST_NOISE 0.15
#define LEAST_NOISE 0.05

/* One job can say at most that the worker has about 20 times more or fewer handlers. */
#define MOST_EVIDENCE 3.0

/* A verdict needs a gain of 4 %, beyond two standard errors. */
#define LEAST_GAIN 0.04

/* The window has a margin of a quarter, so a smaller error of `slots` costs no throughput. */
#define HARMLESS_GAIN 0.15

/* A worker whose acks come in clumps must gain this much from more jobs. */
#define LEAST_RATIO 1.2

/* An idle process on a busy machine can take this long to start a job. */
#define WAKE_UP (25 * MONO_MS)

/* With more noise than this, positions show the concurrency. */
#define POSITIONS_SUFFICE 0.45

/* The belief seems too high if both positions and times say that it is off by this factor. */
#define TOO_HIGH 1.5
/* The logarithm of a single duration can be this much too low by chance. */
#define LUCK 0.7

#define POSITION_PERIOD (5 * MONO_S)

#define CLUMP_GAP     (200 * MONO_US)
#define CLUMP_LATENCY (3 * MONO_MS)

/* SPACING_MANY_CLUMPED begins and ends at these shares of the latest GAP_MEMORY acks. */
#define MANY_FROM  0.3
#define MANY_UNTIL 0.05
enum { GAP_MEMORY = 16 };

static struct flight *flight_at(struct list *node)
{
    return LIST_ENTRY(node, struct flight, link);
}

static mono_t queued_cost_of(const struct flight *job)
{
    return job->cost > 0 ? job->cost : 0;
}

/* ---- the jobs and their slots ---- */

void concurrency_init(struct concurrency *c, uint32_t slots, mono_t round_trip)
{
    *c = (struct concurrency){.slots = slots,
                              .round_trip = round_trip,
                              .noise = FIRST_NOISE,
                              .spread = FIRST_NOISE,
                              .mean_cost = DURATION_UNKNOWN};
    list_init(&c->jobs);
    c->first_queued = &c->jobs;
}

static void fill_slots(struct concurrency *c, mono_t now)
{
    while (c->n_running < c->slots && c->first_queued != &c->jobs) {
        struct flight *job = flight_at(c->first_queued);
        c->first_queued = c->first_queued->next;
        c->queued_cost -= queued_cost_of(job);
        c->n_running++;
        job->running = true;
        job->started_at = job->ahead < c->slots ? job->sent_at : now;
    }
}

void concurrency_set_slots(struct concurrency *c, uint32_t slots)
{
    for (struct list *node = c->jobs.next; node != c->first_queued; node = node->next) {
        flight_at(node)->running = false;
        flight_at(node)->started_at = DURATION_UNKNOWN;
        c->queued_cost += queued_cost_of(flight_at(node));
    }
    c->first_queued = c->jobs.next;
    c->n_running = 0;
    c->slots = slots;
    c->confirmed = false;
    c->evidence = (struct concurrency_evidence){0};
    fill_slots(c, DURATION_UNKNOWN);
}

void concurrency_take_back(struct concurrency *c, uint32_t slots)
{
    concurrency_set_slots(c, minimum(c->slots, slots));
    c->top_position[0] = minimum(c->top_position[0], slots);
    c->top_position[1] = minimum(c->top_position[1], slots);
}

void concurrency_start_over(struct concurrency *c, uint32_t slots)
{
    concurrency_set_slots(c, slots);
    c->any_kind.n = 0;
    for (unsigned i = 0; i < c->n_kinds; i++)
        c->kinds[i].baseline.n = 0;
}

static const struct kind_times *find_kind(const struct concurrency *c, uint64_t kind)
{
    for (unsigned i = 0; i < c->n_kinds; i++)
        if (c->kinds[i].kind == kind)
            return &c->kinds[i];
    return NULL;
}

/* A full table replaces its entries in turn. */
static struct kind_times *kind_of(struct concurrency *c, uint64_t kind)
{
    const struct kind_times *found = find_kind(c, kind);
    if (found != NULL)
        return &c->kinds[found - c->kinds];
    struct kind_times *k = &c->kinds[c->next_kind];
    c->next_kind = (c->next_kind + 1) % CONCURRENCY_KINDS;
    c->n_kinds += c->n_kinds < CONCURRENCY_KINDS;
    *k = (struct kind_times){
        .kind = kind, .lowest_log_ns = HUGE_VAL, .cost = DURATION_UNKNOWN, .fastest = MONO_NEVER};
    return k;
}

/* An idle worker that acks early does so at once, however long the job is. So until a job of the kind has had to wait for it,
 * its acks cannot make the kind shorter than its estimate. */
static mono_t expected_cost(const struct concurrency *c, const struct flight *job, bool acks_early)
{
    const struct kind_times *k = find_kind(c, job->kind);
    if (k == NULL || k->cost < 0)
        return job->estimate >= 0 ? job->estimate : c->mean_cost;
    return acks_early && k->longest_fed == 0 ? mono_max(k->cost, job->estimate) : k->cost;
}

void concurrency_delivered(struct concurrency *c, struct flight *job, bool acks_early, mono_t now)
{
    *job = (struct flight){
        .kind = job->kind,
        .estimate = job->estimate,
        .sent_at = now,
        .started_at = DURATION_UNKNOWN,
        .cost = expected_cost(c, job, acks_early),
        .ahead = c->n_unacked++,
    };
    if (job->ahead > 0 && now - flight_at(c->jobs.prev)->sent_at < CLUMP_GAP)
        job->in_burst = flight_at(c->jobs.prev)->in_burst = true;
    list_push_back(&c->jobs, &job->link);
    if (c->first_queued == &c->jobs)
        c->first_queued = &job->link;
    c->queued_cost += queued_cost_of(job);
    fill_slots(c, now);
}

void concurrency_removed(struct concurrency *c, struct flight *job, mono_t now)
{
    if (job->running)
        c->n_running--;
    else
        c->queued_cost -= queued_cost_of(job);
    if (c->first_queued == &job->link)
        c->first_queued = job->link.next;
    list_remove(&job->link);
    c->n_unacked--;
    c->n_settled++;
    fill_slots(c, now);
}

/* An event loop with blocking handlers, as in Node, runs all jobs of one read before it writes their acks. The
 * first job then seems to take as long as all of them, and the others no time. */
static bool may_be_in_one_read(const struct concurrency *c, const struct flight *job)
{
    return job->in_burst && !c->overtakes && c->slots == 1;
}

bool concurrency_may_lead_clump(const struct concurrency *c, const struct flight *job)
{
    return may_be_in_one_read(c, job) && c->spacing >= SPACING_SOME_CLUMPED;
}

static bool may_share_its_time(const struct concurrency *c, const struct flight *job)
{
    if (!concurrency_may_lead_clump(c, job))
        return false;
    const struct kind_times *k = find_kind(c, job->kind);
    return k == NULL || k->fastest > CLUMP_LATENCY;
}

mono_t concurrency_duration(const struct concurrency *c, const struct flight *job, mono_t now)
{
    if ((job->ahead > 0 && concurrency_is_hidden(c)) || may_share_its_time(c, job))
        return DURATION_UNKNOWN;
    if (job->ahead < c->slots)
        return now - job->sent_at;
    return c->confirmed && job->started_at >= 0 ? now - job->started_at : DURATION_UNKNOWN;
}

mono_t concurrency_longest_estimate(const struct concurrency *c)
{
    mono_t longest = 0;
    for (struct list *node = c->jobs.next; node != c->first_queued; node = node->next)
        longest = mono_max(longest, flight_at(node)->estimate);
    return longest;
}

/* The sum of the estimates of the unacked jobs, or MONO_NEVER if one has none. */
static mono_t estimated_work(const struct concurrency *c)
{
    mono_t sum = 0;
    for (struct list *node = c->jobs.next; node != &c->jobs; node = node->next)
        sum = flight_at(node)->estimate > 0 ? mono_add(sum, flight_at(node)->estimate) : MONO_NEVER;
    return sum;
}

mono_t concurrency_longest_running(const struct concurrency *c)
{
    mono_t longest = 0, usual = 0;
    for (struct list *node = c->jobs.next; node != c->first_queued; node = node->next) {
        const struct flight *job = flight_at(node);
        const struct kind_times *k = find_kind(c, job->kind);
        longest = mono_max(longest, k != NULL && k->cost >= 0 ? k->longest : c->longest);
        longest = mono_max(longest, job->estimate);
        usual = mono_max(usual, concurrency_longest_gap(c, job) / 2);
    }
    /* The times of a worker that holds acks back include its waits for a batch. */
    mono_t most = c->spacing >= SPACING_SOME_CLUMPED ? estimated_work(c) : MONO_NEVER;
    /* A time far beyond the usual one may have been a pause. One job can be that slow again, but hardly all of a pool. */
    if (c->overtakes && c->n_running >= LEAST_POOL)
        return mono_min(longest / PAUSE_RATIO > usual ? usual : longest, most);
    /* An event loop may run the waiting jobs too before it writes an ack. Its acks soon give it away. */
    mono_t read = c->queued_cost;
    if (c->spacing == SPACING_APART)
        read = mono_min(read, (c->n_gaps < GAP_MEMORY ? LONG_READ : SHORT_READ) * longest);
    return mono_min(c->overtakes ? longest : longest + read, most);
}

/* Either measure can include a pause. The estimate does if the worker sleeps whenever it runs out of jobs, and the time
 * of a job that waited inside does under a rate limit. So the lower one counts. */
mono_t concurrency_longest_gap(const struct concurrency *c, const struct flight *job)
{
    const struct kind_times *k = find_kind(c, job->kind);
    mono_t by_worker = k != NULL && k->longest_fed > 0
                           ? k->longest_fed + k->longest_fed / RECORD_MARGIN
                           : MONO_NEVER;
    return job->estimate > 0 && job->estimate < by_worker / ESTIMATE_MARGIN
               ? ESTIMATE_MARGIN * job->estimate
               : by_worker;
}

mono_t concurrency_fastest(const struct concurrency *c, const struct flight *job)
{
    const struct kind_times *k = find_kind(c, job->kind);
    return k != NULL ? k->fastest : MONO_NEVER;
}

/* ---- position ---- */

static bool many_clumped(const struct concurrency *c)
{
    return c->spacing == SPACING_MANY_CLUMPED;
}

bool concurrency_clumps(const struct concurrency *c)
{
    return many_clumped(c) && !c->overtakes;
}

bool concurrency_is_hidden(const struct concurrency *c)
{
    return !c->overtakes && c->slots >= (many_clumped(c) ? 2 : HIDDEN_SLOTS);
}

static void note_spacing(struct concurrency *c, bool clumped)
{
    c->n_gaps += c->n_gaps < GAP_MEMORY;
    c->clumped += (clumped - c->clumped) / maximum(c->n_gaps, MIN_EVIDENCE);
    if (c->clumped > (many_clumped(c) ? MANY_UNTIL : MANY_FROM))
        c->spacing = SPACING_MANY_CLUMPED;
    else if (clumped || many_clumped(c))
        c->spacing = SPACING_SOME_CLUMPED;
}

/* A job that ends in no time after the one before it, although its kind is never that fast, has had its ack
 * held back. Returns whether this is such a job. */
static bool note_gap(struct concurrency *c, const struct flight *job, mono_t now)
{
    struct kind_times *k = kind_of(c, job->kind);
    k->fastest = mono_min(mono_add(k->fastest, k->fastest / 64), now - job->sent_at);
    bool coincides = now - c->acked_at < CLUMP_GAP;
    bool clumped = coincides && k->fastest > CLUMP_LATENCY + 2 * c->round_trip;
    if (job->ahead > 0) {
        note_spacing(c, clumped);
        c->ends_together = c->ends_together || (coincides && k->baseline.n > 0);
    }
    c->round_trip = mono_min(c->round_trip, now - job->sent_at);
    c->acked_at = now;
    return clumped;
}

uint32_t concurrency_position(const struct concurrency *c, const struct flight *job)
{
    uint32_t position = 1;
    for (const struct list *node = c->jobs.next; node != &job->link; node = node->next)
        if (++position > CONCURRENCY_POSITION_SCAN)
            break;
    return position;
}

uint32_t concurrency_proved(const struct concurrency *c)
{
    return maximum(maximum(c->top_position[0], c->top_position[1]), 1);
}

bool concurrency_jobs_vary(const struct concurrency *c)
{
    return c->spread > POSITIONS_SUFFICE;
}

bool concurrency_positions_suffice(const struct concurrency *c)
{
    return c->overtakes && concurrency_jobs_vary(c);
}

/* The proof is the highest position of this period and the one before. So a pool that has shrunk is noticed within two
 * periods, and the proof never rests on a period that has only just begun. A scheduler hands out runs of equal jobs,
 * whose positions are low, so a period also lasts some seconds. */
static void note_position(struct concurrency *c, uint32_t position, mono_t now)
{
    if (++c->n_positions > maximum(4 * (uint64_t)c->slots, MIN_POSITION_PERIOD) &&
        now >= c->positions_until) {
        c->positions_until = now + POSITION_PERIOD;
        c->top_position[1] = c->top_position[0];
        c->top_position[0] = c->n_positions = 0;
    }
    c->top_position[0] = maximum(c->top_position[0], position);
}

/* ---- timing ---- */

static double log_of(mono_t duration)
{
    return log((double)mono_max(duration, MONO_US));
}

/* The mean remembers about one round of the slots. A worker's first job is often slow, because it loads
 * code, so a much faster second sample replaces the first. */
static void add_sample(struct baseline *b, double *deviation, double log_ns, uint32_t slots)
{
    double error = log_ns - b->log_ns;
    if (b->n == 0 || (b->n == 1 && error < -M_LN2)) {
        *b = (struct baseline){log_ns, 1};
        return;
    }
    uint32_t memory = maximum(slots, MIN_EVIDENCE);
    b->n = b->n < memory ? b->n + 1 : memory;
    b->log_ns += error / b->n;
    double seen =
        1.25 * fabs(error); /* the standard deviation of a normal law with this mean error */
    *deviation += (seen - *deviation) / (seen > 3 * *deviation && slots == 1 ? 2 : 2 * memory);
}

bool concurrency_seems_too_high(const struct concurrency *c)
{
    if (c->slots <= TOO_HIGH * concurrency_proved(c))
        return false;
    for (const struct kind_times *k = c->kinds; k < c->kinds + c->n_kinds; k++)
        if (k->baseline.n > 0 && k->baseline.log_ns > k->lowest_log_ns + log(TOO_HIGH))
            return true;
    return false;
}

void concurrency_accept_times(struct concurrency *c)
{
    for (unsigned i = 0; i < c->n_kinds; i++)
        c->kinds[i].lowest_log_ns = HUGE_VAL;
}

static void add_evidence(struct concurrency *c, const struct flight *job, uint32_t min_samples,
                         mono_t now)
{
    const struct kind_times *k = find_kind(c, job->kind);
    mono_t ran = now - job->started_at + c->round_trip; /* a baseline includes a round trip */
    double log_ran = log_of(ran), deviation = 1;
    struct baseline baseline = {log_ran, 1}; /* without one, the job counts for no change */
    if (k != NULL && k->baseline.n >= min_samples) {
        baseline = k->baseline;
        deviation = fmax(c->noise, LEAST_NOISE);
    } else if (concurrency_clumps(c) && min_samples > 1 && job->ahead < LONG_READ &&
               job->estimate > 0) {
        /* A floor keeps this worker from baselines, and a pool that acks in order would never get beyond that floor. */
        baseline.log_ns = log_of(job->estimate);
    } else if (c->n_kinds == CONCURRENCY_KINDS && c->any_kind.n >= min_samples &&
               c->spread < POSITIONS_SUFFICE) {
        baseline = c->any_kind;
        deviation = fmax(c->spread, LEAST_NOISE);
    } else {
        c->evidence.unexplained += (double)ran;
    }
    struct concurrency_evidence *e = &c->evidence;
    double weight = 1 / (deviation * deviation);
    double gain = fmax(-MOST_EVIDENCE, fmin(baseline.log_ns - log_ran, MOST_EVIDENCE));
    e->n++;
    e->weight += weight;
    e->sum += weight * gain;
    e->slower += gain < 0 ? weight * gain * gain : 0;
    e->baseline_error += weight / baseline.n;
    e->expected += exp(baseline.log_ns);
    e->observed += (double)ran;
}

/* A clump can arrive in parts, and the first ack has the time of them all. So the time that the jobs so far do not explain is
 * left to the next ones, which would otherwise seem to take none. */
static enum concurrency_verdict confirm(struct concurrency *c)
{
    double rest = concurrency_clumps(c) ? c->evidence.observed - c->evidence.expected : 0;
    c->evidence = (struct concurrency_evidence){.observed = fmax(rest, 0)};
    c->confirmed = true;
    return VERDICT_CONFIRMED;
}

/* A worker's first job is often slow, and so is a chance sample of a noisy kind. Jobs that really run in parallel
 * also overtake each other or end together. */
static bool rests_on_few_jobs(const struct concurrency *c)
{
    return c->evidence.baseline_error > 0.3 * c->evidence.weight && !c->overtakes &&
           !c->ends_together;
}

/* Every job of a baseline has had to wake the worker, but only the first job of a clump has. So short jobs appear
 * faster in clumps even if they run one after the other. On a busy machine, nearly all of the shortest kind's baseline
 * is such overhead, so a second handler must gain more than that for each job. */
static double least_ratio(const struct concurrency *c)
{
    double shortest = HUGE_VAL, longest = 0;
    for (unsigned i = 0; i < c->n_kinds; i++) {
        if (c->kinds[i].baseline.n > 0) {
            shortest = fmin(shortest, exp(c->kinds[i].baseline.log_ns));
            longest = fmax(longest, exp(c->kinds[i].baseline.log_ns));
        }
    }
    /* Without a longer kind, the baseline may as well be real work. */
    double overhead = longest > 2 * shortest ? shortest : fmin(shortest, (double)WAKE_UP);
    return LEAST_RATIO + c->evidence.n * overhead / fmax(c->evidence.observed, 1);
}

/*
 * Tests whether the jobs beyond the slots have been faster than their baselines.
 *
 * Durations scatter by factors, so the test works on logarithms. `gain` is the mean of log(baseline / observed), in
 * which each job counts by the inverse of its variance. It is 0 if `slots` is right. With more handlers, it
 * estimates the logarithm of their ratio to `slots`, so the same number says both whether to grow and by how much.
 * Its standard error includes that of the baselines, which no number of further jobs can lower.
 *
 * More handlers only make jobs appear faster, so the jobs that appear slower measure the noise as well. The evidence
 * is collected for up to four rounds while it is inconclusive. One verdict at most doubles or halves the belief, and
 * never lowers it below what the positions have proved.
 */
static enum concurrency_verdict judge(struct concurrency *c)
{
    const struct concurrency_evidence *e = &c->evidence;
    uint32_t round = maximum(c->slots, MIN_EVIDENCE);
    if (e->n < round)
        return VERDICT_NONE;
    double gain = e->sum / e->weight, share = 1.0 / e->n + e->baseline_error / e->weight;
    double known_noise = sqrt(e->n / e->weight),
           noise = fmax(known_noise, sqrt(2 * e->slower / e->weight));
    double error = noise * sqrt(share), ratio = e->expected / fmax(e->observed, 1);
    bool is_last = e->n >= 4 * round;
    bool is_significant = gain > LEAST_GAIN + 2 * error || (is_last && gain > HARMLESS_GAIN);
    if (noise > POSITIONS_SUFFICE && !c->overtakes && !many_clumped(c))
        return confirm(c); /* such jobs would overtake each other if they ran in parallel */
    is_significant = is_significant && (noise < POSITIONS_SUFFICE || gain > 4 * error);
    if (concurrency_clumps(c) && e->unexplained >= e->observed / 8 &&
        c->n_kinds < CONCURRENCY_KINDS) {
        c->evidence = (struct concurrency_evidence){0};
        return VERDICT_NO_BASELINE;
    }
    /* Short jobs cannot tell a pool from the overhead of a busy machine, so the probe goes on until longer ones decide. */
    if (concurrency_clumps(c) && e->expected < e->n * (double)WAKE_UP && ratio > 2 &&
        ratio <= least_ratio(c)) {
        c->evidence = (struct concurrency_evidence){0};
        return VERDICT_NONE;
    }
    /* Acks that are merely written late shift time from job to job, and leave the sum as it is. */
    if (concurrency_clumps(c))
        is_significant = ratio > least_ratio(c) && e->unexplained < e->observed / 8;
    /* Clumps can go unnoticed on a busy machine, so the second handler must always show in the sum. */
    is_significant = is_significant &&
                     (c->overtakes || ratio > (c->slots == 1 ? least_ratio(c) : 1 + LEAST_GAIN));
    if (is_significant && rests_on_few_jobs(c))
        return is_last ? confirm(c) : VERDICT_NONE;
    if (is_significant) {
        uint32_t slots = (uint32_t)lround(c->slots * fmin(fmin(ratio, exp(gain)), 2));
        concurrency_set_slots(c, maximum(slots, c->slots + 1));
        return VERDICT_MORE;
    }
    uint32_t fewer = maximum((uint32_t)lround(c->slots * fmax(ratio, 0.5)), concurrency_proved(c));
    if (gain < -LEAST_GAIN - 2 * known_noise * sqrt(share) && fewer < c->slots &&
        !concurrency_clumps(c)) {
        concurrency_set_slots(c, fewer);
        return VERDICT_NONE;
    }
    return is_last || (!concurrency_clumps(c) &&
                       (gain + error < HARMLESS_GAIN || noise > POSITIONS_SUFFICE))
               ? confirm(c)
               : VERDICT_NONE;
}

static void add_cost(mono_t *mean, mono_t *longest, mono_t sample)
{
    *mean = *mean < 0 ? sample : *mean + (sample - *mean) / 8;
    *longest = mono_max(sample, *longest - *longest / 64);
}

static void note_cost(struct concurrency *c, const struct flight *job, mono_t now)
{
    struct kind_times *k = kind_of(c, job->kind);
    if (job->started_at < 0 || may_share_its_time(c, job))
        return;
    add_cost(&k->cost, &k->longest, now - job->started_at);
    if (job->ahead >= c->slots)
        k->longest_fed = mono_max(now - job->started_at, k->longest_fed - k->longest_fed / 64);
    add_cost(&c->mean_cost, &c->longest, now - job->started_at);
}

enum concurrency_verdict concurrency_acked(struct concurrency *c, const struct flight *job,
                                           uint32_t min_samples, mono_t now)
{
    uint32_t position = concurrency_position(c, job);
    bool more = position > c->slots;
    note_position(c, position, now);
    c->overtakes = c->overtakes || position > 1;
    if (more)
        concurrency_set_slots(c, position);
    bool clumped = note_gap(c, job, now);
    note_cost(c, job, now);
    if (job->ahead < c->slots && !may_be_in_one_read(c, job)) {
        double log_ns = log_of(now - job->sent_at);
        struct kind_times *k = kind_of(c, job->kind);
        add_sample(&k->baseline, &c->noise, log_ns, c->slots);
        k->lowest_log_ns = fmin(k->lowest_log_ns, k->baseline.log_ns + LUCK / k->baseline.n);
        add_sample(&c->any_kind, &c->spread, log_ns, c->slots);
    } else if (min_samples > 0 && job->started_at >= 0) {
        /* A verdict comes before the first ack of a clump, so that it covers whole clumps. */
        enum concurrency_verdict verdict = clumped && !c->overtakes ? VERDICT_NONE : judge(c);
        if (job->started_at >= 0 && job->running)
            add_evidence(c, job, min_samples, now);
        return verdict;
    }
    return more ? VERDICT_MORE : VERDICT_NONE;
}
