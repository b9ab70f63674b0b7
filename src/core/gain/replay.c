#include "core/gain/replay.h"

#include "base/heap.h"
#include "base/num.h"
#include "base/rng.h"
#include "core/broker/owner.h"
#include "core/gain/short_slots.h"
#include "core/gain/turns.h"
#include "core/pipeline/credit.h"
#include "core/pipeline/scheduler.h"
#include "core/window/sharing.h"
#include "core/predict/hindsight.h"
#include "core/predict/snapshot.h"

#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* A kind that the snapshot lacks is taught its first durations if it has at least FREQUENT_JOBS jobs. */
enum { FREQUENT_JOBS = 20, TAUGHT_JOBS = 3 };

#define DRAWN_OFF 0.3 /* in a draw, a job keeps its slot for up to this share longer or shorter */

/* One for each job of the timeline. */
struct gain_attempt {
    struct heap_node node; /* must be first */
    mono_t free_at, delivered_at;
    double estimate_ms; /* 0 without one */
    uint64_t id, token;
    struct gain_attempt *next_held;
    size_t delivery;     /* counts the jobs that the workers have prefetched */
    bool waits, is_high; /* in a work queue with two priorities */
    bool is_short;       /* a short worker runs it */
};

/* One for each job of the timeline, until it has arrived. */
struct gain_arrival {
    struct heap_node node; /* must be first */
    mono_t sent_at;
    uint32_t n_senders; /* that have not started */
};

/* One for each queue of the record. */
struct gain_line {
    struct pipeline *pipeline;
    struct scheduler *scheduler;
    struct deadlines deadlines;
    size_t oldest,
        oldest_high; /* no such job of this line waits before these places in `arrived` */
    size_t n_delivered;
    size_t n_waiting;
    struct gain_attempt *first_held, *last_held; /* the waiting jobs that workers have prefetched */
    size_t n_held, n_running;
    mono_t used;    /* worker time, or the number of jobs if the lines take turns */
    mono_t backlog; /* the durations of the jobs that wait */
    mono_t ceded;   /* as in struct sharing */
};

struct replay {
    struct timeline *timeline;
    const struct waits_record *record;
    const struct pool *pool;
    const struct tempo *tempo;
    const struct workflows *workflows;
    const struct gain_options *options;
    enum gain_order order;
    int reserve;
    struct short_slots shorts;
    uint8_t short_rank; /* above that of every job */
    struct replay_reserve seen;
    bool keeps_deadlines;
    bool has_one_line; /* the workers start the jobs of all queues in the order of their delivery */
    struct pipeline_rules rules;
    struct gain_line lines[WAITS_MOST_QUEUES];
    size_t n_lines;
    struct rng luck;
    struct turns turns;
    mono_t used; /* of the line that was served last, before that job */
    struct gain_attempt *attempts;
    struct gain_arrival *arrivals;
    uint32_t *arrived; /* indexes into the timeline */
    struct heap coming, busy;
    unsigned n_busy, n_slow; /* without the short workers */
    double owed;             /* worker time that jobs have taken beyond the pool's */
    size_t n_arrived, n_started, n_held, n_prefetched;
};

static bool is_free_before(const struct heap_node *a, const struct heap_node *b)
{
    return ((const struct gain_attempt *)a)->free_at < ((const struct gain_attempt *)b)->free_at;
}

static bool is_sent_before(const struct heap_node *a, const struct heap_node *b)
{
    const struct gain_arrival *x = (const struct gain_arrival *)a,
                              *y = (const struct gain_arrival *)b;
    return x->sent_at != y->sent_at ? x->sent_at < y->sent_at : x < y;
}

static struct gain_line *line_of(struct replay *r, const struct timeline_job *j)
{
    return &r->lines[r->record->jobs[j->number].queue];
}

/* Makes up a message that has the recorded key. A key's third part is "s" and the logarithm of the size. */
static struct job job_of(struct replay *r, const struct timeline_job *j)
{
    struct text key = {0};
    if (j->kind != KINDS_NONE)
        key = (struct text){r->record->keys[j->kind].raw, r->record->keys[j->kind].n};
    struct job job = {.app_id = key_cut_part(&key),
                      .value_hash = j->value_hash,
                      .continues_loop = r->record->jobs[j->number].continues_loop};
    job.type = key_cut_part(&key);
    struct text bin = key_cut_part(&key);
    uint64_t power = 0;
    bool has_bin = bin.n > 1 && num_parse_u64(bin.p + 1, bin.n - 1, &power) == 0 && power < 64;
    job.body_bytes = has_bin ? UINT64_C(1) << power : 0;
    r->rules.key.size.kind = has_bin ? KEY_BODY : KEY_NONE;
    pipeline_set_rules(line_of(r, j)->pipeline, &r->rules);
    return job;
}

static bool takes_turns(const struct replay *r)
{
    return r->order == GAIN_FIFO || gain_takes_turns(r->options);
}

/* Whether RabbitMQ has a job of this line that may be next. */
static bool has_turn(const struct replay *r, const struct gain_line *l)
{
    return l->n_waiting > (r->has_one_line ? l->n_held : 0);
}

/* A line must have a turn. */
static struct gain_line *random_line(struct replay *r)
{
    for (;;) {
        struct gain_line *l = &r->lines[rng_next(&r->luck) % ARRAY_SIZE(r->lines)];
        if (has_turn(r, l))
            return l;
    }
}

/* A line must have a turn. */
static struct gain_line *next_line(struct replay *r)
{
    struct gain_line *next = r->lines;
    if (r->options->draw != 0 && r->has_one_line && !r->options->may_own_slots)
        return random_line(r);
    for (struct gain_line *l = r->lines + 1; l < r->lines + r->n_lines; l++)
        if (has_turn(r, l) && (!has_turn(r, next) || l->used < next->used))
            next = l;
    return next;
}

static mono_t mean_job_of(const struct gain_line *l)
{
    return l->n_waiting > 0 ? l->backlog / (mono_t)l->n_waiting : 0;
}

/* What a job of this line costs beyond its duration, so that lines with longer jobs get the turns that they claim. */
static mono_t surcharge(const struct replay *r, const struct gain_line *served)
{
    mono_t most = 0;
    for (const struct gain_line *l = r->lines; l < r->lines + r->n_lines; l++) {
        struct sharing_backlog backlog = {(uint32_t)l->n_waiting, mean_job_of(l), l->ceded};
        if (sharing_claims_turns(backlog, r->n_busy + 1))
            most = mono_max(most, backlog.mean_job - mean_job_of(served));
    }
    return most;
}

static void take_from(struct replay *r, struct gain_line *served, mono_t duration)
{
    served->n_waiting--;
    served->backlog -= duration;
    for (struct gain_line *l = r->lines; l < r->lines + r->n_lines; l++)
        l->ceded = l->n_waiting == 0 ? 0 : l->ceded + (l == served ? 0 : duration);
}

static mono_t next_arrival(const struct replay *r)
{
    const struct gain_arrival *a = (const struct gain_arrival *)r->coming.top;
    return a != NULL ? a->sent_at + r->pool->transit : MONO_NEVER;
}

static void plan_arrivals(struct replay *r)
{
    for (size_t i = r->timeline->n; i-- > 0;) {
        struct timeline_job *j = &r->timeline->jobs[i];
        j->sent_at[r->order] = j->started_at[r->order] = MONO_NEVER;
        r->arrivals[i] = (struct gain_arrival){.sent_at = j->n_senders > 0 ? 0 : j->arrived_at,
                                               .n_senders = j->n_senders};
        if (j->n_senders == 0)
            heap_add(&r->coming, &r->arrivals[i].node, is_sent_before);
    }
}

/* The job has just started. */
static void send_successors(struct replay *r, const struct timeline_job *j, mono_t now)
{
    const struct workflows *w = r->workflows;
    for (const struct job_link *l = w->links + j->first_link;
         l < w->links + w->n_links && &r->timeline->jobs[l->from] == j; l++) {
        struct gain_arrival *a = &r->arrivals[l->to];
        a->sent_at = mono_max(a->sent_at, now + l->delay);
        if (--a->n_senders == 0)
            heap_add(&r->coming, &a->node, is_sent_before);
    }
}

static mono_t next_end(const struct replay *r)
{
    return r->busy.top != NULL ? ((const struct gain_attempt *)r->busy.top)->free_at : MONO_NEVER;
}

/* In a work queue with two priorities, the high one is rank 1. */
static uint8_t rank_of(struct replay *r, const struct timeline_job *j, const struct job *job,
                       mono_t now)
{
    const struct gain_options *o = r->options;
    if (o->high_per_normal == 0)
        return j->rank;
    if (j->rank > 0 || r->order == GAIN_FIFO)
        return j->rank > 0;
    struct decision decision;
    pipeline_decide(line_of(r, j)->pipeline, job, now, &decision);
    bool is_short = decision.level + 1 < o->predictor.levels;
    return o->rations ? credit_admit(pipeline_credit(line_of(r, j)->pipeline), is_short) : is_short;
}

static struct gain_attempt *pull(struct replay *r, struct gain_line *l, mono_t now)
{
    struct hb_delivery d;
    if (hb_broker_pull_unleased(scheduler_broker(l->scheduler), 0, now, &d) != HB_BROKER_OK)
        return NULL;
    struct gain_attempt *a = &r->attempts[(struct timeline_job *)d.owner - r->timeline->jobs];
    *a = (struct gain_attempt){.id = d.id, .token = d.token, .estimate_ms = d.lesson.estimate_ms};
    return a;
}

static void follow_deadlines(struct gain_line *l, unsigned workers, mono_t now)
{
    deadlines_follow(&l->deadlines,
                     &(struct deadlines_facts){.slots = workers, .queue_ttl = MONO_NEVER}, now);
    if (l->n_waiting == l->n_held)
        deadlines_drained(&l->deadlines, 0, now);
}

static struct short_slots_others others_of(const struct replay *r)
{
    return (struct short_slots_others){r->n_busy, r->n_slow, r->lines->n_waiting - r->n_held};
}

/* The job passes through the broker, so that the pipeline counts it and learns from it. Its rank gets it out again at once. */
static int arrive_in_short_queue(struct replay *r, struct scheduler_message m, mono_t now)
{
    m.rank = r->short_rank;
    if (scheduler_submit(r->lines->scheduler, &m, now) != HB_BROKER_OK)
        return ERR_NOMEM;
    struct gain_attempt *a = pull(r, r->lines, now);
    if (a == NULL)
        return ERR_NOMEM;
    a->is_short = true;
    short_slots_add(&r->shorts, (uint32_t)(a - r->attempts));
    return 0;
}

static int arrive(struct replay *r, mono_t now)
{
    struct gain_arrival *next = (struct gain_arrival *)r->coming.top;
    struct timeline_job *j = &r->timeline->jobs[next - r->arrivals];
    heap_remove(&r->coming, &next->node, is_sent_before);
    r->arrived[r->n_arrived++] = (uint32_t)(next - r->arrivals);
    j->sent_at[r->order] = next->sent_at;
    struct job job = job_of(r, j);
    char tenant[8];
    (void)snprintf(tenant, sizeof tenant, "%x", (unsigned)r->record->jobs[j->number].tenant);
    job.user_id = text_of(tenant);
    job.rank = j->rank;
    job.lives_for = j->life;
    struct gain_line *l = line_of(r, j);
    if (r->keeps_deadlines)
        follow_deadlines(l, r->pool->usual, now);
    struct scheduler_message m = {.job = &job, .owner = j};
    if (short_slots_want(&r->shorts, &job, others_of(r), &l->deadlines, now))
        return arrive_in_short_queue(r, m, now);
    m.rank = rank_of(r, j, &job, now);
    l->n_waiting++;
    l->backlog += j->duration;
    l->used = mono_max(l->used, r->used);
    if (scheduler_submit(l->scheduler, &m, now) != HB_BROKER_OK)
        return ERR_NOMEM;
    if (r->options->high_per_normal == 0)
        return 0;
    /* The broker cannot serve two priorities as RabbitMQ does, so the job waits outside it. */
    struct gain_attempt *a = pull(r, l, now);
    if (a == NULL)
        return ERR_NOMEM;
    a->waits = true;
    a->is_high = m.rank > 0;
    return 0;
}

static struct gain_attempt *find_oldest(struct replay *r, struct gain_line *l, bool only_high)
{
    for (size_t *i = only_high ? &l->oldest_high : &l->oldest; *i < r->n_arrived; ++*i) {
        uint32_t job = r->arrived[*i];
        struct gain_attempt *a = &r->attempts[job];
        if (a->waits && (a->is_high || !only_high) && line_of(r, &r->timeline->jobs[job]) == l)
            return a;
    }
    return NULL;
}

/* RabbitMQ gives every third delivery to the oldest job, whatever its priority. So a normal job never overtakes a high one. */
static struct gain_attempt *next_of_two_priorities(struct replay *r, struct gain_line *l)
{
    bool prefers_high = ++l->n_delivered % (r->options->high_per_normal + 1) != 0;
    struct gain_attempt *high = prefers_high ? find_oldest(r, l, true) : NULL;
    return high != NULL ? high : find_oldest(r, l, false);
}

static void end(struct replay *r, mono_t now)
{
    struct gain_attempt *a = (struct gain_attempt *)r->busy.top;
    const struct timeline_job *j = &r->timeline->jobs[a - r->attempts];
    struct hb_settlement s = {
        .id = a->id, .token = a->token, .duration_ms = mono_to_ms(j->duration)};
    heap_remove(&r->busy, &a->node, is_free_before);
    if (a->is_short) {
        short_slots_end(&r->shorts);
    } else {
        r->n_busy--;
        r->n_slow -= j->duration >= SHORT_SLOTS_SLOW;
        line_of(r, j)->n_running--;
    }
    (void)hb_broker_ack(scheduler_broker(line_of(r, j)->scheduler), &s, now);
}

/* Takes the line's next job from where it can be overtaken. Returns NULL if the reserve keeps it there. */
static struct gain_attempt *deliver(struct replay *r, struct gain_line *l, mono_t now)
{
    struct gain_attempt *a =
        r->options->high_per_normal > 0 ? next_of_two_priorities(r, l) : pull(r, l, now);
    if (a != NULL)
        a->waits = false;
    return a;
}

static void use_turn(struct replay *r, struct gain_line *l, mono_t cost)
{
    r->used = l->used;
    l->used += cost;
}

/* Returns false if the reserve keeps the job back. */
static bool prefetch(struct replay *r, struct gain_line *l, mono_t now)
{
    struct gain_attempt *a = deliver(r, l, now);
    if (a == NULL)
        return false;
    a->delivery = r->n_prefetched++;
    a->delivered_at = now;
    *(l->n_held++ > 0 ? &l->last_held->next_held : &l->first_held) = a;
    l->last_held = a;
    r->n_held++;
    return true;
}

/* Celery's queues take turns at the room in one prefetch. Those of a worker with one slot have a prefetch each, but also get equal turns,
 * because each job waits for one of every other queue. */
static void fill_by_turns(struct replay *r, double limit, mono_t now)
{
    while (r->n_started + r->n_held < r->n_arrived) {
        struct gain_line *l = next_line(r);
        size_t n_taken =
            r->options->may_own_slots ? l->n_held + l->n_running : r->n_held + r->n_busy;
        if ((double)n_taken >= limit || !prefetch(r, l, now))
            return;
        use_turn(r, l, 1);
    }
}

/* RabbitMQ delivers a job as soon as a worker has room, so the first jobs of a burst keep their order. Other workers than Celery's have a
 * prefetch for each queue, so they hold more jobs the more queues have a backlog. */
static void fill_prefetch(struct replay *r, unsigned workers, mono_t now)
{
    double room = round(r->options->held_per_slot * workers);
    if (r->has_one_line && (!r->options->may_own_slots || !r->options->has_pools)) {
        fill_by_turns(r, room + workers, now);
        return;
    }
    for (struct gain_line *l = r->lines; l < r->lines + r->n_lines; l++) {
        size_t n_running = r->has_one_line ? l->n_running : r->n_busy;
        while ((room > 0 || r->has_one_line) && l->n_held < l->n_waiting &&
               (double)(l->n_held + n_running) < room + workers && prefetch(r, l, now))
            continue;
    }
}

static struct gain_attempt *take_held(struct replay *r, struct gain_line *l)
{
    struct gain_attempt *a = l->first_held;
    l->first_held = a->next_held;
    l->n_held--;
    r->n_held--;
    return a;
}

/* Returns NULL if no job is held. */
static struct gain_line *line_held_longest(struct replay *r)
{
    struct gain_line *first = NULL;
    for (struct gain_line *l = r->lines; l < r->lines + r->n_lines; l++)
        if (l->n_held > 0 &&
            (first == NULL || l->first_held->delivery < first->first_held->delivery))
            first = l;
    return first;
}

/* A job without an estimate counts as a mean one of its queue, and so does one that no worker has yet. */
static struct gain_line *line_of_celery(struct replay *r, unsigned workers, mono_t now)
{
    struct turns_head heads[WAITS_MOST_QUEUES] = {0};
    for (const struct gain_line *l = r->lines; l < r->lines + r->n_lines; l++) {
        const struct gain_attempt *a = l->n_held > 0 ? l->first_held : NULL;
        double cost_ms =
            a != NULL && a->estimate_ms > 0 ? a->estimate_ms : mono_to_ms(mean_job_of(l));
        if (l->n_waiting > 0)
            heads[l - r->lines] = (struct turns_head){
                fmax(cost_ms, 0.001), a != NULL ? mono_to_ms(now - a->delivered_at) : 0,
                (double)(l->n_waiting - l->n_held)};
    }
    return &r->lines[turns_choose(&r->turns, heads, r->n_lines, workers)];
}

static struct gain_line *line_to_start(struct replay *r, unsigned workers, mono_t now)
{
    if (r->has_one_line)
        return line_held_longest(r);
    return r->options->is_sidecar && r->n_lines > 1 ? line_of_celery(r, workers, now)
                                                    : next_line(r);
}

/* How long the job keeps its slot. */
static mono_t slot_time_of(struct replay *r, const struct timeline_job *j, mono_t now)
{
    mono_t duration = r->tempo != NULL ? tempo_duration(r->tempo, now, j->typical) : j->duration;
    double off = r->options->draw != 0 ? DRAWN_OFF * (2 * rng_unit(&r->luck) - 1) : 0;
    return duration + (mono_t)(off * (double)duration) + r->pool->gap;
}

/* A job that runs into an outage ends only after it. Nothing tells just when the outage began, so only the draws show that. */
static mono_t start_that_counts(const struct replay *r, const struct timeline_job *j, mono_t now)
{
    mono_t ends_at = now + j->duration;
    bool may_be_cut_off = r->options->draw != 0 && r->timeline->n_cut_off > 0;
    for (mono_t until; may_be_cut_off && pool_workers_at(r->pool, ends_at, &until) == 0;)
        ends_at = until;
    return ends_at - j->duration;
}

static void run(struct replay *r, struct gain_attempt *a, mono_t now)
{
    struct timeline_job *j = &r->timeline->jobs[a - r->attempts];
    j->started_at[r->order] = start_that_counts(r, j, now);
    send_successors(r, j, now);
    a->free_at = now + slot_time_of(r, j, now);
    heap_add(&r->busy, &a->node, is_free_before);
    r->n_started++;
}

static bool has_work(const struct replay *r)
{
    return r->n_started + r->shorts.n_waiting < r->n_arrived;
}

/* Call it when the other workers have taken their jobs. */
static void start_short_jobs(struct replay *r, mono_t now)
{
    for (uint32_t number; short_slots_start(&r->shorts, &number);)
        run(r, &r->attempts[number], now);
    if (r->shorts.n_busy < r->shorts.n_kept && has_work(r))
        r->seen = (struct replay_reserve){true, short_slots_below_ms(&r->shorts)};
}

/* Returns false if the reserve keeps the worker idle. */
static bool start(struct replay *r, unsigned workers, mono_t now)
{
    struct gain_line *l = line_to_start(r, workers, now);
    if (l == NULL)
        return false;
    struct gain_attempt *a = l->n_held > 0 ? take_held(r, l) : deliver(r, l, now);
    if (a == NULL)
        return false;
    const struct timeline_job *j = &r->timeline->jobs[a - r->attempts];
    if (!r->has_one_line)
        use_turn(r, l, takes_turns(r) ? 1 : j->duration + surcharge(r, l));
    take_from(r, l, j->duration);
    run(r, a, now);
    r->n_busy++;
    r->n_slow += j->duration >= SHORT_SLOTS_SLOW;
    l->n_running++;
    return true;
}

/* The pool shrinks whenever its workers turn to jobs that the record lacks, such as another replica's. A replayed job runs on
 * regardless. Unless idle workers make up for that time, the replayed order has more capacity than the measured one had.
 * Returns `until`, or the earlier time at which nothing is owed. */
static mono_t settle_time(struct replay *r, unsigned workers, mono_t now, mono_t until)
{
    double spare = (double)workers - r->n_busy;
    if (r->owed > 0 && r->owed < spare * (double)(until - now))
        until = now + (mono_t)(r->owed / spare) + 1;
    r->owed = fmax(r->owed - spare * (double)(until - now), 0);
    return until;
}

/* Handles all that happens at *now, and advances it to the next event. Aging is done whenever something else
 * happens, because only a start can show its effect. */
static int step(struct replay *r, mono_t *now)
{
    int result = 0;
    mono_t until;
    unsigned workers = pool_workers_at(r->pool, *now, &until);
    struct scheduler *first = r->lines->scheduler; /* only a single queue can have a reserve */
    scheduler_set_reserve(first, r->reserve, r->n_lines == 1 ? workers : 0);
    while (next_end(r) <= *now)
        end(r, *now);
    workers = short_slots_divide(&r->shorts, workers, others_of(r), *now);
    while (result == 0 && next_arrival(r) <= *now && (result = arrive(r, *now)) == 0) {
        fill_prefetch(r, workers, *now);
        if (r->options->is_sidecar && r->n_held == 0 && r->n_busy < workers)
            break; /* an idle worker gets the job before the next one of its burst is published */
    }
    for (size_t i = 0; i < r->n_lines; i++)
        (void)hb_broker_tick(scheduler_broker(r->lines[i].scheduler), *now);
    if (result == 0 && r->has_one_line)
        fill_prefetch(r, workers, *now);
    while (result == 0 && r->owed <= 0 && r->n_busy < workers && has_work(r)) {
        if (start(r, workers, *now))
            continue;
        if (broker_reserve(scheduler_broker(first), *now).kept == 0)
            return ERR_NOMEM;
        r->seen.has_withheld = true;
        until = mono_min(until, hb_broker_tick(scheduler_broker(first), *now));
        break;
    }
    start_short_jobs(r, *now);
    if (result == 0)
        fill_prefetch(r, workers, *now);
    until = mono_min(until, mono_min(next_arrival(r), next_end(r)));
    *now = settle_time(r, workers, *now, until);
    return result;
}

/* Limits, leases and times to live would only remove jobs that the record shows as served. */
static struct hb_broker_options broker_options_of(const struct replay *r,
                                                  const struct gain_options *o)
{
    struct hb_broker_options b = o->broker;
    b.levels = o->predictor.levels;
    b.ttl_ns = b.lease_ns = 0;
    b.max_messages = b.max_bytes = 0;
    b.history_entries = 1;
    if (r->order == GAIN_FIFO || o->high_per_normal > 0)
        b.order = HB_ORDER_FIFO;
    return b;
}

static int make_line(struct replay *r, struct gain_line *l, const struct buf *snapshot)
{
    const struct gain_options *o = r->options;
    struct err err = {0};
    struct snapshot_loaded loaded;
    l->pipeline = pipeline_new(
        &(struct pipeline_options){.rules = r->rules, .predictor = o->predictor}, &err);
    if (l->pipeline == NULL)
        return err.code;
    if (snapshot->n > 0 && snapshot_decode(pipeline_predictor(l->pipeline), "", next_arrival(r),
                                           snapshot->p, snapshot->n, &loaded, &err) == ERR_NOMEM)
        return ERR_NOMEM;
    if (pipeline_allow_tiers(l->pipeline, o->has_tiers) < 0)
        return ERR_NOMEM;
    if (o->is_sidecar)
        hindsight_forget_singles(pipeline_predictor(l->pipeline));
    deadlines_init(&l->deadlines);
    if (r->keeps_deadlines)
        pipeline_keep_deadlines(l->pipeline, &l->deadlines);
    struct scheduler_options scheduler = {
        .pipeline = l->pipeline, .broker = broker_options_of(r, o), .first_level = o->first_level};
    l->scheduler = scheduler_new(&scheduler, &err);
    return l->scheduler != NULL ? 0 : err.code;
}

static int make_short_slots(struct replay *r)
{
    const struct timeline *t = r->timeline;
    int n = r->options->is_sidecar && r->n_lines == 1 ? replay_reserve_of(r->options, r->order) : 0;
    if (n <= 0)
        return 0;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        r->short_rank = (uint8_t)minimum(maximum(r->short_rank, j->rank + 1U), UINT8_MAX);
    return short_slots_init(&r->shorts, r->lines->pipeline, (unsigned)n, t->n);
}

static int make_parts(struct replay *r, const struct gain_options *o)
{
    r->rules = (struct pipeline_rules){
        .mode = r->order == GAIN_FIFO ? PIPELINE_STATIC : PIPELINE_PREDICTIVE,
        .key = {.producer = {{KEY_APP_ID, NULL}},
                .n_producer = 1,
                .label = {{KEY_TYPE, NULL}},
                .n_label = 1,
                .families = o->predictor.rule == HB_RULE_SEPT,
                .chain = o->chain},
        .tenant = {{KEY_USER_ID, NULL}},
        .n_tenant = o->has_tiers && r->order != GAIN_FIFO,
        .max_duration_ms = (double)INFINITY,
    };
    r->attempts = calloc(r->timeline->n, sizeof *r->attempts);
    r->arrivals = calloc(r->timeline->n, sizeof *r->arrivals);
    r->arrived = calloc(r->timeline->n, sizeof *r->arrived);
    if (r->attempts == NULL || r->arrivals == NULL || r->arrived == NULL)
        return ERR_NOMEM;
    plan_arrivals(r);
    for (size_t i = 0; r->order != GAIN_FIFO && i < r->timeline->n; i++)
        r->keeps_deadlines |= r->timeline->jobs[i].life != MONO_NEVER;
    r->n_lines = maximum(r->record->n_queues, 1);
    r->has_one_line = o->is_sidecar && r->n_lines > 1 && takes_turns(r);
    for (size_t i = 0; i < r->n_lines; i++) {
        int result = make_line(r, &r->lines[i], &r->record->snapshots[i]);
        if (result < 0)
            return result;
    }
    return make_short_slots(r);
}

static void teach(struct replay *r, const struct timeline_job *j)
{
    struct hb_predictor *p = pipeline_predictor(line_of(r, j)->pipeline);
    struct job job = job_of(r, j);
    struct key key;
    struct key_part label;
    struct hb_key_info known;
    char scratch[JOB_SCRATCH_BYTES];
    key_of(&r->rules.key, &job, &key, &label, scratch);
    struct hb_key whole = {key.raw, key.n}, parent = {key_parent(&key).p, key.n_parent};
    if (!hb_predictor_explain(p, whole, next_arrival(r), &known) || known.n < TAUGHT_JOBS)
        (void)hb_predictor_observe(p, whole, parent, mono_to_ms(j->duration), next_arrival(r));
}

/* A record often begins at the daemon's start, with an empty predictor. But the operator switches ordering on later,
 * when shadow mode has learned the frequent kinds, so a forecast must not depend on the luck of a cold start. Rare
 * kinds are not taught, because that would tell the replay their durations in advance. */
static int teach_frequent_kinds(struct replay *r)
{
    const struct timeline *t = r->timeline;
    struct {
        uint32_t n_jobs, n_taught;
    } *kinds = calloc(r->record->n_keys + 1, sizeof *kinds);
    if (kinds == NULL)
        return ERR_NOMEM;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->kind != KINDS_NONE && j->started_at[t->measured] != MONO_NEVER)
            kinds[j->kind].n_jobs++;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->kind != KINDS_NONE && kinds[j->kind].n_jobs >= FREQUENT_JOBS &&
            kinds[j->kind].n_taught++ < TAUGHT_JOBS)
            teach(r, j);
    free(kinds);
    return 0;
}

int replay_reserve_of(const struct gain_options *o, enum gain_order order)
{
    int setting = o->is_sidecar ? (int)minimum(o->short_workers.slots, INT_MAX) : o->reserve;
    if (order == GAIN_RESERVED && setting == 0)
        return o->is_sidecar ? 1 : SCHEDULER_RESERVE_AUTO;
    return order == GAIN_RESERVED || order == GAIN_HARBINGER ? setting : 0;
}

static struct replay_reserve reserve_seen_by(const struct replay *r)
{
    struct replay_reserve seen = r->seen;
    if (!r->options->is_sidecar)
        seen.short_below_ms =
            broker_reserve(scheduler_broker(r->lines->scheduler), 0).short_below_ms;
    else if (!seen.has_withheld)
        seen.short_below_ms = short_slots_below_ms(&r->shorts);
    seen.has_met_deadline = r->shorts.has_met_deadline;
    return seen;
}

int replay_in_order(const struct replay_input *in, const struct gain_options *o,
                    enum gain_order order, struct replay_reserve *out)
{
    struct timeline *t = in->timeline;
    struct replay r = {.timeline = t,
                       .record = in->record,
                       .pool = &in->pool,
                       .tempo = in->tempo,
                       .workflows = &in->workflows,
                       .options = o,
                       .order = order,
                       .luck = {o->draw},
                       .reserve = o->is_sidecar ? 0 : replay_reserve_of(o, order)};
    int result = make_parts(&r, o);
    if (result == 0 && order != GAIN_FIFO)
        result = teach_frequent_kinds(&r);
    for (mono_t now = next_arrival(&r); result == 0 && r.n_started < t->n && now < t->horizon;)
        result = step(&r, &now);
    if (result == 0)
        *out = reserve_seen_by(&r);
    for (size_t i = 0; i < r.n_lines; i++) {
        scheduler_free(r.lines[i].scheduler);
        pipeline_free(r.lines[i].pipeline);
    }
    short_slots_fini(&r.shorts);
    free(r.attempts);
    free(r.arrivals);
    free(r.arrived);
    return result;
}

bool replay_has_short_workers(const struct replay_input *in, const struct gain_options *o)
{
    return o->measured == GAIN_FIFO ? o->short_workers.slots > 0 : in->has_kept_slots;
}

void replay_keep_calm_periods(const struct replay_input *in, const struct gain_options *o)
{
    if (o->is_sidecar && !replay_has_short_workers(in, o))
        timeline_keep_calm_periods(in->timeline, in->record, in->pool.transit);
}
