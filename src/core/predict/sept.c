/*
 * How the policy SEPT estimates a job: every job gets an estimate, from the nearest thing that is known. core/policy/sept.h gives an
 * overview of the policy.
 *
 * Each key has a histogram of 48 geometric bins, from 1 ms to 11 days. Each duration weighs 0.995 times as much as the next one. The
 * estimate is the geometric mean of the histogram's median and its mean. The choice of that summary hardly matters, because only the
 * order of magnitude decides which job goes first.
 *
 * What matters most is that no key is refused. A key needs no minimum number of durations, may have any spread, and never goes stale.
 * Refusing to estimate was the largest loss of the paper's rules on logs of long jobs.
 *
 * A key without durations gets the median of the last five durations of its parent, which is the key without its last part. Failing
 * that, it gets a running geometric mean of all durations. In a priority queue, a new value of a field gets its kind's estimate
 * instead, because values often come in runs, and a new kind gets trials (trials.h).
 *
 * Attempts that do not succeed are learned as follows:
 *
 *   - A job whose lease expires is learned as twice the lease. In simulations, learning one lease or nothing made the longest wait
 *     grow with short leases, and learning nothing made parts of the log KTH much worse than FIFO.
 *   - A failed attempt is learned only if it took longer than its key's estimate (core/pipeline/pipeline_learn.c).
 *   - Few acks are learned that come at once although the key is long, because the worker may have skipped the job (instant_acks.h).
 */
#include "core/predict/hindsight.h"
#include "core/predict/predictor_internal.h"

#include <math.h>

/* What to expect of the first message ever: the middle of what may come. */
#define NOTHING_KNOWN_MS 1024.0

/* The running mean over all keys: exact at first, then over some 500 durations. */
#define TYPICAL_GAIN_MIN 0.002

static enum hb_reason guess_pooled(const struct hb_predictor *p, double *estimate_ms)
{
    *estimate_ms = p->typical.n > 0 ? exp2(p->typical.log2_ms) : NOTHING_KNOWN_MS;
    return p->typical.n > 0 ? HB_POOLED : HB_UNREADY;
}

enum hb_reason predictor_guess(const struct hb_predictor *p, const struct histogram *own,
                               const struct histogram *parent, double *estimate_ms)
{
    if (own != NULL && own->n > 0) {
        *estimate_ms = predictor_estimate(p, own);
        return HB_PREDICTED;
    }
    if (parent != NULL && parent->n > 0) {
        *estimate_ms = fmax(histogram_recent(parent), p->options.min_ms);
        return HB_FAMILY;
    }
    return guess_pooled(p, estimate_ms);
}

/*
 * A kind has turned slow when its latest durations are all several times as long as nearly all earlier ones. Its whole past then
 * weighs only as much as those five, so the estimate follows within about ten jobs. A kind that often has slow runs is left alone.
 *
 * An estimate falls only gradually: after an outage, a kind needs about as many quick jobs as it has had slow ones, and at most 140.
 * A stronger decay for all kinds, or the same rule for one that turns fast, cost the sidecar three to six points of its gain on
 * real logs.
 */
#define TURNED_SLOW 4
#define NEARLY_ALL  0.95

double predictor_growth(const struct hb_predictor *p, const struct histogram *h)
{
    double share_of_recent = h->total > 0 ? HISTOGRAM_RECENT * h->scale / h->total : 1;
    if (p->options.rule != HB_RULE_SEPT || share_of_recent > 0.5)
        return p->growth;
    double usual_ms = histogram_quantile(p->layout, h, NEARLY_ALL * (1 - share_of_recent));
    bool has_turned = histogram_least_recent(h) > TURNED_SLOW * fmax(usual_ms, p->options.min_ms);
    return has_turned ? 1 / share_of_recent : p->growth;
}

unsigned predictor_sept_level(const struct hb_predictor *p, double estimate_ms)
{
    return hindsight_doubts(p) ? p->options.levels - 1 : predictor_level_by_size(p, estimate_ms);
}

/* 200 pairs before half of what estimates at ingress say is believed; of the others, which are soon
 * not listened to any more, 50 are enough. */
#define DOUBT       200
#define DOUBT_EARLY 50

/* Below min_dial a priority queue gains nothing at all. In a burst with only a few long jobs, most draws find two short ones,
 * which say nothing, so its early dial draws more often. It also counts a clear pair many times, so that two dozen jobs can suffice. A
 * lower doubt would do that too, but would trust kinds that predict nothing up to twice as often. */
enum { EARLY_DRAWS_WITH_MIN_DIAL = 16, CLEAR_COUNTS_WITH_MIN_DIAL = 10 };

static void start_dials(struct hb_workload *w, const struct hb_predictor_options *o)
{
    dial_init(&w->ingress, DOUBT);
    dial_init(&w->early, DOUBT_EARLY);
    if (o->min_dial > 0) {
        w->early.draws = EARLY_DRAWS_WITH_MIN_DIAL;
        w->early.clear_counts = CLEAR_COUNTS_WITH_MIN_DIAL;
    }
}

void predictor_workload_init(struct hb_workload *w, const struct hb_predictor_options *o)
{
    accounting_init(&w->accounting, o->work_ratio);
    start_dials(w, o);
}

#define LOW_DIAL 0.5

/* A low dial has judged the estimates from before the split, and would need thousands of jobs to forget them. The split is
 * recognized by the keys, so that other replicas and a journal's replay see it too. */
void predictor_sept_new_value(struct hb_predictor *p, struct hb_key kind)
{
    uint32_t slot = predictor_key_valid(kind) ? keytable_find(p->table, kind) : KEYTABLE_NONE;
    if (slot == KEYTABLE_NONE || keytable_entry(p->table, slot)->is_split)
        return;
    keytable_entry(p->table, slot)->is_split = true;
    if (hb_workload_dial(&p->workload) < LOW_DIAL)
        start_dials(&p->workload, &p->options);
}

/* Once the dial by ingress is as sure as this, the early one is not worth its time. */
#define SURE 0.99

void predictor_sept_learn(struct hb_predictor *p, struct hb_key key, struct hb_key parent,
                          double duration_ms)
{
    if (dial_trust(&p->workload.ingress) < SURE)
        dial_learned(&p->workload.early, hb_predictor_estimate(p, key, parent), duration_ms);
    struct typical *t = &p->typical;
    double gain = fmax(TYPICAL_GAIN_MIN, 1 / ((double)t->n + 1));
    t->log2_ms += gain * (log2(fmax(duration_ms, p->options.min_ms)) - t->log2_ms);
    t->n++;
}

void predictor_sept_publish(struct hb_predictor *p)
{
    double at[HB_LEVELS_MAX - 1];
    accounting_boundaries(&p->workload.accounting, p->options.levels, at);
    boundaries_publish(&p->boundaries, at);
    p->counters.publications++;
}

void hb_predictor_arrived(struct hb_predictor *p, const struct hb_prediction *prediction)
{
    if (p->options.rule == HB_RULE_SEPT && prediction->has_estimate &&
        accounting_arrived(&p->workload.accounting, prediction->estimate_ms))
        predictor_sept_publish(p);
}

/* ---- the workload, for those who order by it ---- */

const struct hb_workload *hb_predictor_workload(const struct hb_predictor *p)
{
    return &p->workload;
}

double hb_workload_cost_ms(const struct hb_workload *w, double estimate_ms)
{
    return w != NULL ? w->accounting.cost_ms[hb_size_class(estimate_ms)] : estimate_ms;
}

unsigned hb_workload_cap(const struct hb_workload *w)
{
    return w != NULL ? w->accounting.cap : HB_SIZE_CLASSES;
}

double hb_workload_dial(const struct hb_workload *w)
{
    return w != NULL ? dial_of(&w->ingress, &w->early) : 1;
}
