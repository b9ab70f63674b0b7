/*
 * truthful: each figure is right, or is marked as a bound that holds, or is absent with a reason.
 *
 * A count is right within 10 %, a time within a factor of 1.5, and a row of `gain` within 15 points. A bound may miss by 10 %. In a
 * steady situation, no figure may be absent.
 *
 * - A figure may be three seconds old, and a count of jobs may be off by one.
 * - No forecast is finer than the longest job. None is judged if a change comes before the jobs are done.
 */
#include "sim/sidecar/figures/figures.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#define STEADY_AFTER (20 * MONO_S)
#define COUNT_FACTOR 1.1
#define TIME_FACTOR  1.5
#define BOUND_FACTOR 1.1
#define GAIN_POINTS  15.0
#define TIME_SLACK_S 2.0

enum verdict_class { IS_RIGHT, IS_BOUNDED, IS_ABSENT, IS_WRONG, N_CLASSES };

enum subject {
    OF_WAITING,
    OF_OLDEST,
    OF_DONE_IN,
    OF_KIND_WAITING,
    OF_KIND_OLDEST,
    OF_KIND_DONE_IN,
    OF_SLOTS,
    OF_BUSY,
    OF_GAIN,
    OF_FORECAST,
    OF_EXPIRED,
    N_SUBJECTS
};

static const char *const subject_names[N_SUBJECTS] = {
    "waiting", "oldest",     "done in", "a kind's waiting", "a kind's oldest", "a kind's done in",
    "slots",   "busy slots", "gain",    "forecast gain",    "expired in gain"};

/* Of all seeds so far. */
static uint64_t tally[N_SUBJECTS][N_CLASSES];

/* ---- one figure ---- */

struct question {
    enum subject subject;
    enum row row;
    struct claim claim;
    struct range truth;
    double factor, slack; /* by which it may be off */
    bool may_be_absent;
};

static enum verdict_class classify(const struct question *q)
{
    double factor = q->claim.is == CLAIM_EXACT ? q->factor : fmin(q->factor, BOUND_FACTOR);
    bool is_low = q->claim.value < fmin(q->truth.least / factor, q->truth.least - q->slack);
    bool is_high = q->claim.value > fmax(q->truth.most * factor, q->truth.most + q->slack);
    switch (q->claim.is) {
    case CLAIM_EXACT: return is_low || is_high ? IS_WRONG : IS_RIGHT;
    case CLAIM_AT_LEAST: return is_high ? IS_WRONG : IS_BOUNDED;
    case CLAIM_AT_MOST: return is_low ? IS_WRONG : IS_BOUNDED;
    case CLAIM_ABSENT: return q->may_be_absent ? IS_ABSENT : IS_WRONG;
    case CLAIM_BLANK: break;
    }
    return IS_WRONG;
}

static void judge(struct world *w, const struct moment *m, struct question q)
{
    static const char *const marks[] = {"", "at least ", "at most ", "absent",
                                        "absent without a reason"};
    enum verdict_class verdict = classify(&q);
    char value[32] = "", text[320];
    tally[q.subject][verdict]++;
    if (verdict != IS_WRONG && !w->traces)
        return;
    if (q.claim.is < CLAIM_ABSENT)
        (void)snprintf(value, sizeof value, "%.1f", q.claim.value);
    (void)snprintf(text, sizeof text, "at %.1f s, %s (%s) is %s%s, and truly %.1f to %.1f [%s]",
                   mono_to_ms(m->at) / 1000, subject_names[q.subject], row_names[q.row],
                   marks[q.claim.is], value, q.truth.least, q.truth.most, w->site->book->title);
    TRACE(w, "FIGURE %s: %s", verdict == IS_WRONG ? "WRONG" : "holds", text);
    if (verdict == IS_WRONG)
        world_fail(w, INVARIANT_TRUTHFUL, "%s", text);
}

/* ---- the backlog ---- */

/* A situation is steady from 20 s after a change on, unless jobs still wait that came before the daemon. */
static bool is_steady(const struct world *w, const struct moment *m)
{
    const struct book *b = w->site->book;
    for (const struct change *c = b->changes; c < b->changes + b->n_changes; c++)
        if (!c->is_burst && m->at >= c->from && m->at < c->until + STEADY_AFTER)
            return false;
    for (unsigned i = 0; i < w->n_tasks; i++)
        if (m->waits[i] && w->tasks[i].due_at < m->started_at)
            return false;
    return true;
}

/* A row without jobs counts only if the daemon has it, so that such rows do not swell the share that is right. */
static void judge_row(struct world *w, const struct moment *m, enum row row, bool may_be_absent)
{
    const struct backlog_claims *c = &m->backlog;
    const struct truths *t = &m->recently;
    enum subject first = row == ROW_ALL ? OF_WAITING : OF_KIND_WAITING;
    double job_s = mono_to_ms(w->longest_job + w->site->book->other_job) / 1000;
    struct range done_in;
    bool is_empty = t->waiting[row].most == 0 && c->waiting[row].value == 0;
    if (!is_empty || row == ROW_ALL)
        judge(w, m,
              (struct question){first, row, c->waiting[row], t->waiting[row], COUNT_FACTOR, 1,
                                may_be_absent});
    if (is_empty)
        return;
    judge(w, m,
          (struct question){first + OF_OLDEST, row, c->oldest[row], t->oldest[row], TIME_FACTOR,
                            TIME_SLACK_S, may_be_absent});
    if (ledger_done_in(w, m, row, &done_in))
        judge(w, m,
              (struct question){first + OF_DONE_IN, row, c->done_in[row], done_in, TIME_FACTOR,
                                TIME_SLACK_S + job_s, may_be_absent});
}

/* Nothing shows the kinds of the jobs in the intake. */
static bool may_lack_row(const struct moment *m, enum row row)
{
    return row != ROW_ALL && (m->has_unseen_jobs || m->recently.waiting[row].least == 0);
}

static void judge_backlog(struct world *w, const struct moment *m)
{
    bool may_be_absent = !is_steady(w, m);
    for (enum row row = ROW_ALL; row < ROW_SLOW; row++)
        judge_row(w, m, row, may_be_absent || may_lack_row(m, row));
    judge(w, m,
          (struct question){OF_SLOTS, ROW_ALL, m->backlog.slots, m->recently.slots, COUNT_FACTOR, 0,
                            may_be_absent});
    judge(w, m,
          (struct question){OF_BUSY, ROW_ALL, m->backlog.busy, m->recently.busy, COUNT_FACTOR, 0,
                            may_be_absent});
}

/* ---- the gain ---- */

/* The jobs that a comparison may cover, by the run that the daemon has measured. */
enum scope { SINCE_ENDED, SINCE_CAME };

static bool is_in_scope(const struct world *w, const struct moment *m, unsigned job,
                        enum scope scope)
{
    mono_t at = scope == SINCE_CAME ? w->tasks[job].due_at : w->site->book->careers[job].ended_at;
    return at >= m->compares_from;
}

struct latencies {
    unsigned n, n_expired;
    double mean_ms;
};

static bool has_failed_by(const struct career *c, mono_t at)
{
    return c->outcome == CAREER_FAILED && c->ended_at <= at;
}

/* A job that has not ended counts with its time so far. One that has failed for good or expired has no latency. If it has failed in the
 * measured run, it has none in the other one either, or the two means would be those of different jobs. */
static struct latencies latencies_in(const struct world *run, const struct world *w,
                                     const struct moment *m, enum row row, enum scope scope)
{
    struct latencies sum = {0};
    for (unsigned i = 0; i < w->n_tasks; i++) {
        const struct career *c = &run->site->book->careers[i];
        mono_t due_at = run->tasks[i].due_at;
        if (!is_in_row(&w->tasks[i], row) || !is_in_scope(w, m, i, scope) || due_at >= m->at)
            continue;
        if (has_failed_by(&w->site->book->careers[i], m->at))
            continue;
        if (c->outcome == CAREER_DONE || c->ended_at > m->at)
            sum.mean_ms +=
                (mono_to_ms(mono_min(c->ended_at, m->at) - due_at) - sum.mean_ms) / ++sum.n;
        else
            sum.n_expired += c->outcome == CAREER_EXPIRED;
    }
    return sum;
}

/* After a start or a change of the mode, the table may leave out the jobs that were waiting, as long as they are the minority. */
static enum scope narrowest_scope(const struct world *w, const struct moment *m)
{
    unsigned n_came = latencies_in(w, w, m, ROW_ALL, SINCE_CAME).n;
    return 2 * n_came >= latencies_in(w, w, m, ROW_ALL, SINCE_ENDED).n ? SINCE_CAME : SINCE_ENDED;
}

struct runs {
    const struct world *fifo, *ordered;
};

/* Returns false if the row has no jobs. */
static bool true_change(const struct world *w, struct runs runs, const struct moment *m,
                        enum row row, struct range *out)
{
    *out = (struct range){HUGE_VAL, -HUGE_VAL};
    for (enum scope scope = SINCE_ENDED; scope <= narrowest_scope(w, m); scope++) {
        struct latencies fifo = latencies_in(runs.fifo, w, m, row, scope);
        struct latencies ordered = latencies_in(runs.ordered, w, m, row, scope);
        if (fifo.n == 0 || ordered.n == 0)
            return false;
        double change = 100 * (ordered.mean_ms / fifo.mean_ms - 1);
        *out = (struct range){fmin(out->least, change), fmax(out->most, change)};
    }
    return true;
}

/* No replay can tell what waiting callers, expired jobs or another queue would have done. */
static bool must_have_gain(const struct world *w, const struct moment *m)
{
    const struct book *b = w->site->book;
    for (const struct change *c = b->changes; c < b->changes + b->n_changes; c++)
        if (!c->is_burst && c->from <= m->at)
            return false;
    return b->n_callers == 0 && b->life == 0 && b->other_job == 0;
}

/* The career of an expired job ends only when it has come back from the work queue. */
static unsigned count_dying(const struct world *w, const struct moment *m)
{
    unsigned n = 0;
    for (unsigned i = 0; i < w->n_tasks; i++)
        n += w->tasks[i].expired_at != 0 && w->tasks[i].expired_at <= m->at &&
             w->site->book->careers[i].ended_at > m->at;
    return n;
}

static void judge_gain(struct world *w, struct runs runs, const struct moment *m)
{
    enum subject subject = m->gain.is_forecast ? OF_FORECAST : OF_GAIN;
    bool may_be_absent = !must_have_gain(w, m);
    struct range truth;
    for (enum row row = ROW_ALL; row < N_ROWS; row++) {
        if (!true_change(w, runs, m, row, &truth))
            continue;
        struct question q = {subject, row,         m->gain.change[row], truth,
                             1,       GAIN_POINTS, may_be_absent};
        judge(w, m, q);
        q.claim = m->gain.most[row];
        if (q.claim.is == CLAIM_AT_MOST)
            judge(w, m, q);
    }
    truth =
        (struct range){latencies_in(w, w, m, ROW_ALL, SINCE_CAME).n_expired,
                       latencies_in(w, w, m, ROW_ALL, SINCE_ENDED).n_expired + count_dying(w, m)};
    if (truth.most > 0)
        judge(
            w, m,
            (struct question){OF_EXPIRED, ROW_ALL, m->gain.expired, truth, COUNT_FACTOR, 1, true});
}

/* ---- a seed, and all seeds ---- */

/* A forecast tells what the same jobs would gain next time. So it needs a third run, in which a daemon that knows as much orders them. */
static void judge_forecast(struct world *w, const struct moment *m)
{
    static struct world twin;
    actors_lessons = m->gain.lessons;
    world_play(&twin, w->seed, &figures_always_order, NULL, false);
    judge_gain(w, (struct runs){w, &twin}, m);
    if (twin.broken != INVARIANT_NONE)
        world_fail(w, twin.broken, "in the ordered run, %s", twin.breaches[twin.broken].complaint);
}

/* A measured gain is compared with the plain run. */
void check_figures(struct world *w, const struct world *plain)
{
    const struct book *b = w->site->book;
    for (const struct moment *m = b->moments; m < b->moments + b->n_moments; m++) {
        judge_backlog(w, m);
        if (m->has_gain && m->gain.is_forecast)
            judge_forecast(w, m);
        else if (m->has_gain)
            judge_gain(w, (struct runs){plain, w}, m);
    }
}

static void print_shares(const char *name, const uint64_t counts[N_CLASSES])
{
    uint64_t n = 0;
    for (size_t i = 0; i < N_CLASSES; i++)
        n += counts[i];
    if (n == 0)
        return;
    double percent = 100 / (double)n;
    printf("# %-17s %7" PRIu64
           " read: %5.1f %% right, %5.1f %% bounded, %5.1f %% absent, %6.2f %% wrong\n",
           name, n, percent * (double)counts[IS_RIGHT], percent * (double)counts[IS_BOUNDED],
           percent * (double)counts[IS_ABSENT], percent * (double)counts[IS_WRONG]);
}

void check_print_totals(void)
{
    uint64_t all[N_CLASSES] = {0};
    for (size_t subject = 0; subject < N_SUBJECTS; subject++) {
        print_shares(subject_names[subject], tally[subject]);
        for (size_t i = 0; i < N_CLASSES; i++)
            all[i] += tally[subject][i];
    }
    print_shares("all figures", all);
}
