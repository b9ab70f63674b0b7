#include "queue/gain/wait_recorder.h"

#include "base/date.h"
#include "base/num.h"
#include "core/pipeline/scheduler.h"
#include "io/amqp/header_names.h"
#include "io/os/clock.h"
#include "io/os/random.h"

#include <math.h>
#include <stdio.h>

/* Celery's header for a task with a countdown or a date. */
static void read_eta(const struct job *job, struct waits_arrival *a)
{
    char scratch[JOB_SCRATCH_BYTES];
    struct text eta = job->header != NULL ? job->header(job->message, "eta", scratch) : text_of("");
    int64_t at_us;
    a->is_scheduled = eta.n > 0;
    if (a->is_scheduled && date_parse(eta, &at_us) == 0)
        a->due_in_ms = (float)fmax((double)at_us / 1000 - mono_to_ms(clock_read(CLOCK_REALTIME)) +
                                       mono_to_ms(clock_now() - a->at),
                                   1);
}

/* A task's parent may be in another queue's record, so all use one seed. No table depends on it. */
static uint32_t hash_of_header(const struct job *job, const char *name)
{
    char scratch[JOB_SCRATCH_BYTES];
    struct text value = job->header(job->message, name, scratch);
    return value.n > 0 ? (uint32_t)hash_bytes(&(struct hash_seed){0}, value.p, value.n) | 1 : 0;
}

static void read_lineage(const struct job *job, struct waits_arrival *a)
{
    uint32_t root = job->header != NULL ? hash_of_header(job, "root_id") : 0;
    if (root == 0)
        return;
    a->lineage = (struct lineage){hash_of_header(job, "id"), hash_of_header(job, "parent_id"),
                                  hash_of_header(job, "group")};
    a->is_sent_by_root = a->lineage.parent == root;
}

/* A job that RabbitMQ has dead-lettered, or that a worker has published again, still has the id of its last stay. */
static uint64_t earlier_number(const struct wait_recorder *m, const struct job *job)
{
    char scratch[JOB_SCRATCH_BYTES];
    return job->header != NULL
               ? pipeline_own_number(m->pipeline,
                                     job->header(job->message, X_HARBINGER_ID, scratch))
               : 0;
}

static float life_ms_of(const struct decision *decision, mono_t arrived_at)
{
    mono_t left = decision->life.lives_for;
    return left > 0 && left != MONO_NEVER
               ? (float)(mono_to_ms(clock_now() - arrived_at) + mono_to_ms(left))
               : 0;
}

/* The pipeline's numbers count from 1, as those of the waits do. */
static void on_arrived(void *ctx, struct job_listener_id id, const struct job *job,
                       const struct decision *decision, mono_t at)
{
    const struct wait_recorder *m = ctx;
    struct waits_arrival a = {
        .key = {decision->key.raw, decision->key.n},
        .at = at,
        .life_ms = life_ms_of(decision, at),
        .level = decision->level,
        .tenant =
            m->mode == CONF_MODE_SHADOW ? (uint16_t)pipeline_tenant_hash(m->pipeline, job) : 0,
        .tier = decision->fair.tier,
        .rank = queue_priority_rank(m->priorities, job->has_priority ? job->priority : -1),
        .is_passed = decision->is_passed,
        .is_in_short_queue = decision->place == SHORT_IN_SHORT_QUEUE,
        .continues_loop = decision->step.continues,
        .earlier = earlier_number(m, job),
    };
    read_eta(job, &a);
    read_lineage(job, &a);
    waits_arrived(m->waits, &a, clock_now());
}

static void on_ended(void *ctx, struct job_listener_id id, enum job_listener_outcome outcome,
                     double duration_ms, mono_t now)
{
    const struct wait_recorder *m = ctx;
    switch (outcome) {
    case JOB_LISTENER_OK: waits_finished(m->waits, id.number, duration_ms, now); break;
    case JOB_LISTENER_ERROR:
    case JOB_LISTENER_TIMEOUT: waits_failed(m->waits, id.number, duration_ms, now); break;
    case JOB_LISTENER_DEAD: waits_dropped(m->waits, id.number); break;
    case JOB_LISTENER_WITHDRAWN: waits_withdrawn(m->waits, id.number); break;
    }
}

static void on_valued(void *ctx, struct job_listener_id id, uint32_t value_hash)
{
    const struct wait_recorder *m = ctx;
    waits_set_value(m->waits, id.number, value_hash);
}

static void on_polled(void *ctx, struct job_listener_id id)
{
    const struct wait_recorder *m = ctx;
    waits_polled(m->waits, id.number);
}

enum gain_order wait_recorder_measured(const struct wait_recorder *m)
{
    return m->mode == CONF_MODE_SHADOW ? GAIN_FIFO : GAIN_HARBINGER;
}

/* Lists the wait recorders whose jobs are compared together, and returns their number. The list is the same for each of them. */
static size_t list_fleet(const struct wait_recorder *m,
                         const struct wait_recorder *out[WAITS_MOST_QUEUES])
{
    size_t n = 0;
    for (struct list *node = m->fleet != 0 ? m->all->next : m->all; node != m->all;
         node = node->next) {
        const struct wait_recorder *other = LIST_ENTRY(node, struct wait_recorder, node);
        if (other->fleet != m->fleet)
            continue;
        if (n == WAITS_MOST_QUEUES || other->mode != m->mode || other->is_bypassed) {
            n = 0;
            break;
        }
        out[n++] = other;
    }
    if (n == 0)
        out[n++] = m;
    return n;
}

static int copy_record(const struct wait_recorder *m, const struct gain_options *o,
                       struct waits_record *out)
{
    int r = waits_copy_record(m->waits, clock_now(), out);
    return r < 0 ? r : gain_update_snapshot(out, o, pipeline_predictor(m->pipeline));
}

static void add_gaps(const struct wait_recorder *m, const struct waits_record *record,
                     struct gain_options *o)
{
    o->n_unrecorded += m->unrecorded.at >= record->whole_since ? m->unrecorded.n_jobs : 0;
    o->n_unrecorded += m->n_unserved;
    o->may_expire_unseen |= m->exposed_at > record->whole_since;
    o->has_other_queues |= m->shared_at > record->whole_since;
}

/* While the workers take one queue's jobs straight from its intake, the other queues' jobs compete with jobs that the record lacks. */
static void miss_rivals(const struct wait_recorder *m, unsigned queue, struct waits_record *record)
{
    for (struct recorded_job *j = record->jobs; j < record->jobs + record->n_jobs; j++)
        j->is_missed |= j->queue != queue && j->arrived_at >= m->bypassed_from &&
                        j->arrived_at < m->bypassed_until;
}

static int copy_records(const struct wait_recorder *m, struct gain_options *o,
                        struct waits_record *out)
{
    const struct wait_recorder *fleet[WAITS_MOST_QUEUES];
    size_t n = list_fleet(m, fleet);
    for (size_t i = 0; m->may_own_slots && i < n; i++) {
        if (fleet[i] == m) {
            fleet[i] = fleet[0];
            fleet[0] = m;
        }
    }
    for (size_t i = 0; i < n; i++)
        (void)snprintf(o->queues[i], sizeof o->queues[i], "%s", fleet[i]->conf->intake.queue);
    int r = copy_record(fleet[0], o, out);
    for (size_t i = 1; r == 0 && i < n; i++) {
        struct waits_record other;
        r = copy_record(fleet[i], o, &other);
        if (r == 0)
            r = waits_record_add(out, &other);
        waits_record_fini(&other);
    }
    for (size_t i = 0; r == 0 && i < n; i++) {
        add_gaps(fleet[i], out, o);
        miss_rivals(fleet[i], (unsigned)i, out);
    }
    return r;
}

static double held_per_slot_of(const struct wait_recorder *m)
{
    const struct wait_recorder *fleet[WAITS_MOST_QUEUES];
    double most = 0;
    for (size_t i = list_fleet(m, fleet); i-- > 0;)
        most = fmax(most, fleet[i]->held_per_slot);
    return most;
}

/* A new prefetch or a new short worker changes the comparison of the same jobs. */
static uint64_t version_of(const struct wait_recorder *m)
{
    const struct wait_recorder *fleet[WAITS_MOST_QUEUES];
    double workers[] = {held_per_slot_of(m), m->short_workers.slots, m->short_workers.are_allowed,
                        m->short_workers.are_shared};
    uint64_t version =
        hash_bytes(&(struct hash_seed){m->fleet, m->hides_prefetch}, workers, sizeof workers);
    for (size_t i = list_fleet(m, fleet); i-- > 0;)
        version += waits_version(fleet[i]->waits);
    return version;
}

static int describe(void *ctx, struct waits_record *record, struct gain_options *o)
{
    const struct wait_recorder *m = ctx;
    *o = (struct gain_options){
        .measured = wait_recorder_measured(m),
        .reserve = m->conf->sept.reserve == CONF_RESERVE_AUTO ? SCHEDULER_RESERVE_AUTO
                                                              : m->conf->sept.reserve,
        .short_workers = m->short_workers,
        .is_bypassed = m->is_bypassed,
        .has_tiers = m->has_tiers,
        .shares_time = m->shares_time,
        .held_per_slot = held_per_slot_of(m),
        .may_own_slots = m->may_own_slots,
        .has_pools = m->has_pools,
        .hides_prefetch = m->hides_prefetch,
        .is_fifo = m->is_fifo,
        .first_level = m->first_level,
        .high_per_normal = m->has_two_priorities ? QUEUE_HIGH_PER_NORMAL : 0,
        .rations = m->conf->work.priorities.n == 0,
        .predictor = *hb_predictor_options(pipeline_predictor(m->pipeline)),
        .chain = m->conf->key.chain && m->conf->policy == CONF_POLICY_SEPT,
    };
    m->describe_order(m->conf, o);
    o->broker.seed[0] = random_seed();
    o->broker.seed[1] = random_seed();
    return copy_records(m, o, record);
}

int wait_recorder_init(struct wait_recorder *m, const struct conf *conf, struct pipeline *pipeline,
                       wait_recorder_order_fn *describe_order)
{
    struct hash_seed seed = {random_seed(), random_seed()};
    *m = (struct wait_recorder){.conf = conf,
                                .describe_order = describe_order,
                                .pipeline = pipeline,
                                .waits = waits_new(pipeline_predictor(pipeline), seed),
                                .seed = seed,
                                .mode = conf->mode,
                                .order = {.describe = describe, .ctx = m}};
    if (m->waits == NULL)
        return ERR_NOMEM;
    pipeline_set_wait_recorder(
        pipeline, &(struct job_listener){on_arrived, on_ended, m, on_valued, on_polled});
    return 0;
}

void wait_recorder_fini(struct wait_recorder *m)
{
    if (m->all != NULL)
        list_remove(&m->node);
    replay_order_reset(&m->order);
    waits_free(m->waits);
}

static void start_over(struct wait_recorder *m)
{
    m->unrecorded.n_jobs = 0;
    m->shared_at = 0;
    waits_start_over(m->waits);
    replay_order_reset(&m->order);
}

/* RabbitMQ does not tell the daemon of a job that expires in the intake. */
static void follow_gaps(struct wait_recorder *m, const struct wait_recorder_facts *facts,
                        mono_t now)
{
    struct waits_sight sight = facts->sight;
    bool follows = waits_follow(m->waits, sight);
    if (!sight.is_uncounted)
        m->backlog = facts->backlog;
    if (facts->n_inherited > 0)
        m->unrecorded =
            (struct wait_recorder_gap){maximum(facts->n_inherited, m->unrecorded.n_jobs), now};
    m->n_unserved = sight.is_deserted ? sight.n_upstream : 0;
    if (sight.n_upstream > 0 || !follows || facts->is_bypassed)
        m->exposed_at = now;
    if (facts->is_shared)
        m->shared_at = now;
    if (facts->is_bypassed && !m->is_bypassed)
        m->bypassed_from = m->ticked_at;
    if (facts->is_bypassed)
        m->bypassed_until = now;
    if (facts->n_moved_on > m->n_moved_on)
        waits_moved_on(m->waits, m->ticked_at);
    m->n_moved_on = facts->n_moved_on;
    m->ticked_at = now;
}

void wait_recorder_tick(struct wait_recorder *m, const struct wait_recorder_facts *facts,
                        mono_t now)
{
    if (m->all == NULL)
        list_push_back(facts->all, &m->node);
    m->all = facts->all;
    m->fleet = facts->fleet;
    follow_gaps(m, facts, now);
    m->slots = facts->slots;
    m->priorities = facts->priorities;
    m->has_tiers = facts->has_tiers;
    m->shares_time = facts->shares_time;
    m->held_per_slot = facts->held_per_slot;
    m->may_own_slots = facts->may_own_slots;
    m->has_pools = facts->has_pools;
    m->short_workers = facts->short_workers;
    m->hides_prefetch = facts->hides_prefetch;
    m->is_fifo = facts->is_fifo;
    m->first_level = facts->first_level;
    m->has_two_priorities = facts->has_two_priorities;
    size_t n_queues = facts->n_queues > 0 ? facts->n_queues : 1;
    waits_set_limit(m->waits, m->conf->memory.gain_jobs / n_queues);
    waits_tick(m->waits, facts->backlog, facts->n_upstream, now);
    waits_lose_slots(m->waits, facts->n_dead_slots);
    waits_set_running(m->waits, facts->running, facts->n_running);
    waits_staffed(m->waits, facts->slots, facts->idle_slots, now);
    waits_keep_slots(m->waits, facts->kept_slots, now);
    if (m->is_bypassed != facts->is_bypassed)
        start_over(m);
    m->is_bypassed = facts->is_bypassed;
}

void wait_recorder_counted(struct wait_recorder *m, uint64_t ready, mono_t now)
{
    waits_counted(m->waits, ready, now);
}

/* A tick's count is up to a second old, so it lacks a burst that has just come. */
static uint64_t backlog_now(const struct wait_recorder *m)
{
    return m->backlog + without(waits_n_open_since(m->waits, m->ticked_at - MONO_S), m->slots);
}

void wait_recorder_reload(struct wait_recorder *m)
{
    if (m->mode == m->conf->mode)
        return;
    start_over(m);
    m->exposed_at = 0;
    if (m->mode == CONF_MODE_SHADOW)
        waits_keep_waiting(m->waits, clock_now());
    else
        m->unrecorded = (struct wait_recorder_gap){backlog_now(m), clock_now()};
    m->mode = m->conf->mode;
}

const struct gain *wait_recorder_gain(const struct wait_recorder *m)
{
    const struct replay_order *o = &m->order;
    bool has_figures = o->has_ended && o->result == 0 && gain_has_figures(&o->gain);
    return has_figures && !gain_is_doubted(&o->gain) ? &o->gain : NULL;
}

bool wait_recorder_refresh(struct wait_recorder *m, struct replays *replays, mono_t max_age,
                           mono_t now)
{
    struct replay_order *o = &m->order;
    uint64_t version = version_of(m);
    /* While a replay is under way, the order has its version but still the previous result. */
    bool is_current = o->replays == NULL && o->version == version && o->result == 0;
    bool is_good =
        o->has_ended && (now < o->rests_until || now - o->taken_at <= max_age || is_current);
    if (!is_good && o->replays == NULL) {
        o->version = version;
        replays_add(replays, o);
    }
    return !is_good && o->replays != NULL;
}
