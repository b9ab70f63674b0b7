#include "core/waits/waits.h"

#include "base/err.h"
#include "base/num.h"
#include "core/predict/snapshot.h"
#include "core/predict/value_key.h"
#include "core/waits/marks.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

enum {
    FIRST_ROOM = 64,
    JOBS_PER_KIND = 16,        /* the limit of kinds follows from that of jobs */
    KIND_MEMORY = 2048,        /* a kind's quantiles describe about this many of its latest jobs */
    MEAN_MEMORY = 4096,        /* the same for the mean duration */
    RECENT_TICKS = 300,        /* a kind's recent jobs and failures fade over about this many */
    SNAPSHOT_BYTES = 32 << 10, /* and two more for each job of the limit */
};

/* After a worker's event, an ack without a duration is expected to be followed by one for this long. */
#define EVENTS_EXPECTED_FOR (60 * MONO_S)

/* A job that comes back later, as from a long back-off or from an operator's hand, is a new one. Its pause would outweigh all waits. */
#define COMES_BACK_WITHIN (60 * MONO_S)

const char *const waits_size_names[WAITS_SIZES] = {"0-100ms", "100ms-1s", "1s-10s", "10s+",
                                                   "unknown"};
const double waits_bounds_s[WAITS_BOUNDS] = {0.003, 0.01, 0.03, 0.1, 0.3,  1,    3,
                                             10,    30,   100,  300, 1000, 3000, 10000};

/* A job from which a replay can start. */
struct checkpoint {
    uint64_t job; /* 0 if there is none */
    struct buf snapshot;
};

/* What only a queue with jobs needs. */
struct tables {
    struct kinds kinds;
    struct series series;
    struct marks arrivals; /* for jobs that wait for longer than the ring remembers them */
    struct marks upstream; /* when the jobs that are still in RabbitMQ got there */
    struct slot_history slot_history;
    struct waits_running running[WAITS_MOST_RUNNING];
    size_t n_running;
};

/* A new daemon counts the intake before the work queue, which is no outage. The counts of the first tick after one may still be old. */
enum sight { SIGHT_STARTING, SIGHT_COUNTED, SIGHT_FOLLOWING, SIGHT_BLIND, SIGHT_RECOVERING };

struct waits {
    const struct hb_predictor *predictor;
    struct hash_seed seed;
    struct tables *tables; /* NULL until the first job or backlog */
    struct waits_totals totals;

    struct recorded_job *ring; /* has the jobs from `first` to `last` */
    size_t room, limit;        /* powers of two */
    uint64_t first, last;
    uint64_t n_before;  /* the jobs before the latest start of the record */
    uint64_t n_drained; /* see waits_drained */
    struct checkpoint older, newer;
    uint64_t version;
    bool has_backlog;
    mono_t emptied_at, backlog_at; /* the latest ticks without and with a backlog */

    /* The counts of RabbitMQ. The marks in `upstream` count the jobs that have left it in other ways too. */
    mono_t counted_until, last_seen_at;
    uint64_t n_gone, n_missing;
    bool awaits_moved; /* no count has followed waits_moved_upstream */

    mono_t kept_at; /* see waits_keep_waiting */
    uint32_t n_lost_slots;
    bool is_delaying;
    enum sight sight;
    uint64_t last_missed; /* the jobs up to this number arrive as missed ones */

    mono_t events_until;
    double mean_ms;
    unsigned n_mean;
};

struct waits *waits_new(const struct hb_predictor *predictor, struct hash_seed seed)
{
    struct waits *w = calloc(1, sizeof *w);
    if (w != NULL)
        *w = (struct waits){
            .predictor = predictor, .seed = seed, .limit = WAITS_MOST_JOBS, .first = 1};
    return w;
}

void waits_free(struct waits *w)
{
    if (w == NULL)
        return;
    if (w->tables != NULL)
        kinds_fini(&w->tables->kinds);
    buf_fini(&w->older.snapshot);
    buf_fini(&w->newer.snapshot);
    free(w->tables);
    free(w->ring);
    free(w);
}

static bool make_tables(struct waits *w, mono_t now)
{
    if (w->tables != NULL)
        return true;
    w->tables = calloc(1, sizeof *w->tables);
    if (w->tables == NULL)
        return false;
    kinds_init(&w->tables->kinds, w->seed);
    series_init(&w->tables->series, now);
    marks_add(&w->tables->arrivals, 0, now);
    return true;
}

/* ---- the ring ---- */

static struct recorded_job *job_at(const struct waits *w, uint64_t job)
{
    return job >= w->first && job <= w->last ? &w->ring[job & (w->room - 1)] : NULL;
}

static struct kind *kind_at(const struct waits *w, uint16_t kind)
{
    return kind != KINDS_NONE ? w->tables->kinds.v[kind] : NULL;
}

static void keep_at_most(struct waits *w, size_t n)
{
    for (; w->last + 1 - w->first > n; w->first++) {
        struct kind *kind = kind_at(w, job_at(w, w->first)->kind);
        if (kind != NULL)
            kind->n_recorded--;
    }
}

static void resize(struct waits *w, size_t room)
{
    struct recorded_job *ring = malloc(room * sizeof *ring);
    if (ring == NULL)
        return;
    keep_at_most(w, room);
    for (uint64_t job = w->first; job <= w->last; job++)
        ring[job & (room - 1)] = *job_at(w, job);
    free(w->ring);
    w->ring = ring;
    w->room = room;
}

void waits_set_limit(struct waits *w, size_t n_jobs)
{
    w->limit = WAITS_LEAST_JOBS;
    while (w->limit < WAITS_MOST_JOBS && 2 * w->limit <= n_jobs)
        w->limit *= 2;
    if (w->room > w->limit)
        resize(w, w->limit);
}

void waits_start_over(struct waits *w)
{
    w->older.job = w->newer.job = 0;
    w->n_before = w->last;
    w->n_lost_slots = 0;
    w->version++;
}

/* Without memory for the snapshot, a replay starts from nothing. */
static void take_checkpoint(struct waits *w, mono_t now)
{
    struct buf reused = w->older.snapshot;
    w->older = w->newer;
    w->newer = (struct checkpoint){w->last + 1, reused};
    buf_reset(&w->newer.snapshot);
    if (snapshot_encode_within(w->predictor, "", SNAPSHOT_BYTES + 2 * w->limit, now,
                               &w->newer.snapshot) < 0)
        buf_reset(&w->newer.snapshot);
}

/* Once a job of the lowest priority has run, all earlier ones have started. */
static bool is_past(const struct recorded_job *j)
{
    bool has_run = j->state == RECORDED_FINISHED || j->state == RECORDED_FAILED;
    return j->left_after_ms > 0 || (has_run && j->rank == 0);
}

static bool is_told_running(const struct waits *w, uint64_t job)
{
    for (size_t i = 0; i < w->tables->n_running; i++)
        if (w->tables->running[i].job == job)
            return true;
    return false;
}

/* Whether the job still has a worker, or had one during the present backlog. */
static bool is_in_the_way(const struct waits *w, uint64_t job)
{
    const struct recorded_job *j = job_at(w, job);
    if (j->state == RECORDED_OPEN)
        return is_told_running(w, job);
    return w->has_backlog && j->ended_at != RECORDED_NEVER && j->ended_at >= w->emptied_at;
}

/* The earlier jobs must leave room in the ring, or the next arrivals would push the record's beginning out. */
void waits_keep_waiting(struct waits *w, mono_t now)
{
    uint64_t first = 0;
    for (uint64_t job = w->last; job >= w->first && !is_past(job_at(w, job)); job--)
        first = job_at(w, job)->state == RECORDED_OPEN ? job : first;
    for (uint64_t job = w->last; job >= w->first && w->last - job < w->limit / 4; job--)
        if ((first == 0 || job < first) && is_in_the_way(w, job))
            first = job;
    if (first == 0)
        return;
    w->kept_at = now;
    take_checkpoint(w, now);
    w->newer.job = first;
    w->n_before = first - 1;
}

/* ---- events ---- */

static mono_t first_arrival(const struct waits *w, uint64_t job, mono_t at)
{
    mono_t upstream_at = at;
    (void)marks_find(&w->tables->upstream, job + w->n_gone, &upstream_at);
    return mono_min(at, upstream_at);
}

/* RabbitMQ drops expired jobs unseen, and delivers none that has outlived its life. So this job has come later than its place says. */
static void skip_expired(struct waits *w, const struct waits_arrival *a)
{
    while (a->life_ms > 0 &&
           mono_to_ms(a->at - first_arrival(w, w->last, a->at)) > (double)a->life_ms)
        w->n_gone++;
}

/* A worker may copy a job's headers into any number of new jobs, so only the first one counts as its next attempt. The name is even,
 * unlike Celery's, and the seed makes it differ from those of other queues. */
static struct lineage lineage_of(struct waits *w, const struct waits_arrival *a)
{
    struct recorded_job *earlier = job_at(w, a->earlier);
    if (a->lineage.task != 0 || earlier == NULL || earlier->has_come_back ||
        a->at > mono_add(earlier->ended_at, COMES_BACK_WITHIN))
        return a->lineage;
    earlier->has_come_back = true;
    if (earlier->lineage.task == 0)
        earlier->lineage.task = (uint32_t)hash_bytes(&w->seed, &a->earlier, sizeof a->earlier) << 1;
    return (struct lineage){.task = earlier->lineage.task};
}

void waits_arrived(struct waits *w, const struct waits_arrival *a, mono_t now)
{
    if (w->last + 1 - w->first == w->room && w->room < w->limit && make_tables(w, now))
        resize(w, w->room > 0 ? 2 * w->room : FIRST_ROOM);
    if (w->room == 0) {
        w->first = ++w->last + 1;
        return;
    }
    if (w->newer.job == 0 || w->last + 1 - w->newer.job >= w->limit / 2)
        take_checkpoint(w, now);
    keep_at_most(w, w->room - 1);
    uint16_t kind =
        kinds_add(&w->tables->kinds, value_key_kind(a->key), (uint16_t)(w->limit / JOBS_PER_KIND));
    if (kind != KINDS_NONE)
        kind_at(w, kind)->n_recorded++;
    struct lineage lineage = lineage_of(w, a);
    w->version++;
    w->last++;
    skip_expired(w, a);
    *job_at(w, w->last) = (struct recorded_job){
        .arrived_at = first_arrival(w, w->last, a->at),
        .ended_at = RECORDED_NEVER,
        .duration_ms = -1,
        .value_hash = value_key_hash(a->key),
        .kind = kind,
        .level = (uint8_t)a->level,
        .tenant = a->tenant,
        .tier = a->tier,
        .rank = a->rank,
        .is_scheduled = a->is_scheduled,
        .due_in_ms = a->due_in_ms,
        .life_ms = a->life_ms,
        .is_passed = a->is_passed,
        .is_in_short_queue = a->is_in_short_queue,
        .is_missed = w->last <= w->last_missed || w->sight >= SIGHT_BLIND,
        .is_delayed = w->is_delaying,
        .is_sent_by_root = a->is_sent_by_root,
        .continues_loop = a->continues_loop,
        .lineage = lineage,
    };
    w->last_seen_at = now;
}

static void add_to(struct waits_histogram *h, mono_t time)
{
    double s = (double)time / (double)MONO_S;
    size_t i = 0;
    while (i < WAITS_BOUNDS && s > waits_bounds_s[i])
        i++;
    h->counts[i]++;
    h->n++;
    h->sum_s += s;
}

static size_t size_of(double ms)
{
    return ms < 0 ? WAITS_SIZE_UNKNOWN : (size_t)(ms >= 100) + (ms >= 1000) + (ms >= 10000);
}

static enum series_group group_of(struct waits *w, double ms)
{
    w->n_mean += w->n_mean < MEAN_MEMORY;
    w->mean_ms += (ms - w->mean_ms) / w->n_mean;
    return ms > w->mean_ms ? SERIES_LONG : SERIES_SHORT;
}

/* A job without a duration has a latency, but no wait. */
static void count(struct waits *w, struct recorded_job *j, mono_t now)
{
    if (j->is_counted || j->is_scheduled)
        return;
    j->is_counted = true;
    struct kind *kind = kind_at(w, j->kind);
    double ms = (double)j->duration_ms;
    mono_t latency = j->ended_at - j->arrived_at;
    add_to(&w->totals.latencies[size_of(ms)], latency);
    if (kind != NULL)
        spread_add(&kind->latencies, latency, KIND_MEMORY);
    if (ms < 0)
        return;
    mono_t wait = mono_max(0, latency - (mono_t)(ms * (double)MONO_MS));
    add_to(&w->totals.waits[size_of(ms)], wait);
    series_add_wait(&w->tables->series, group_of(w, ms), wait, now);
    if (kind != NULL)
        spread_add(&kind->waits, wait, KIND_MEMORY);
}

/* A worker may report any duration, but no job has run for longer than it has been here. If an ack without a duration
 * came first, the job started no later than that: Celery acks before the work by default, and its events can be late. */
static void set_end(struct recorded_job *j, double duration_ms, mono_t acked_at, mono_t now)
{
    mono_t most = mono_max(0, now - j->arrived_at);
    if (j->state == RECORDED_FAILED && j->duration_ms > 0) {
        j->failed_ms += j->duration_ms;
        j->paused_ms += (float)fmax(mono_to_ms(now - j->ended_at) - fmax(duration_ms, 0), 0);
    }
    j->ended_at = j->arrived_at + most;
    j->duration_ms = -1;
    if (!(duration_ms >= 0))
        return;
    mono_t took = duration_ms < mono_to_ms(most) ? (mono_t)(duration_ms * (double)MONO_MS) : most;
    j->duration_ms = (float)mono_to_ms(took);
    j->ended_at = mono_min(j->ended_at, mono_add(acked_at, took));
}

/* Only a job's first outcome counts. */
static void count_end(struct waits *w, const struct recorded_job *j)
{
    if (j->state != RECORDED_OPEN)
        return;
    w->totals.n_ended++;
    if (j->kind == KINDS_NONE)
        return;
    kind_at(w, j->kind)->n_ended++;
    kind_at(w, j->kind)->recent_jobs++;
}

static void finish(struct waits *w, struct recorded_job *j, double duration_ms, mono_t now)
{
    count_end(w, j);
    bool is_second = j->state == RECORDED_FINISHED;
    if (is_second && (j->duration_ms < 0) != (duration_ms < 0))
        w->events_until = now + EVENTS_EXPECTED_FOR;
    if (is_second && (j->duration_ms >= 0 || duration_ms < 0))
        return;
    set_end(j, duration_ms, is_second ? j->ended_at : RECORDED_NEVER, now);
    j->state = RECORDED_FINISHED;
    w->version++;
    if (duration_ms >= 0 || now >= w->events_until)
        count(w, j, now);
}

/* Leaving such a job out would hide exactly the longest waits. Its kind is no longer known. */
static void finish_forgotten(struct waits *w, uint64_t job, double duration_ms, mono_t now)
{
    struct recorded_job j = {.arrived_at = waits_arrived_at(w, job, now), .kind = KINDS_NONE};
    finish(w, &j, duration_ms, now);
}

void waits_finished(struct waits *w, uint64_t job, double duration_ms, mono_t now)
{
    struct recorded_job *j = job_at(w, job);
    if (j != NULL)
        finish(w, j, duration_ms, now);
    else if (w->room > 0 && job > 0 && job < w->first)
        finish_forgotten(w, job, duration_ms, now);
}

/* Celery acks a task that fails, so a failure also counts after the job has finished. */
void waits_failed(struct waits *w, uint64_t job, double duration_ms, mono_t now)
{
    struct recorded_job *j = job_at(w, job);
    if (j == NULL)
        return;
    struct kind *kind = kind_at(w, j->kind);
    count_end(w, j);
    if (kind != NULL) {
        kind->n_failed += j->state != RECORDED_FAILED;
        kind->n_failures++;
        kind->n_retries++; /* until waits_dropped says otherwise */
        kind->recent_failures++;
        kind->failed_at = now;
    }
    if (j->state == RECORDED_FINISHED)
        return;
    set_end(j, duration_ms, RECORDED_NEVER, now);
    j->state = RECORDED_FAILED;
    w->version++;
}

/* If polls counted as successes, they would hide the tasks that poll until they give up. */
void waits_polled(struct waits *w, uint64_t job)
{
    const struct recorded_job *j = job_at(w, job);
    struct kind *kind = j != NULL ? kind_at(w, j->kind) : NULL;
    if (kind == NULL)
        return;
    kind->n_retries++;
    kind->n_ended -= kind->n_ended > 0;
    kind->recent_jobs = kind->recent_jobs > 1 ? kind->recent_jobs - 1 : 0;
}

void waits_withdrawn(struct waits *w, uint64_t job)
{
    struct recorded_job *j = job_at(w, job);
    if (j == NULL || j->state != RECORDED_OPEN)
        return;
    j->state = RECORDED_DROPPED;
    w->version++;
}

void waits_withdraw_all(struct waits *w)
{
    for (uint64_t job = w->first; job <= w->last; job++)
        waits_withdrawn(w, job);
}

void waits_dropped(struct waits *w, uint64_t job)
{
    struct recorded_job *j = job_at(w, job);
    struct kind *kind = j != NULL && j->state != RECORDED_OPEN ? kind_at(w, j->kind) : NULL;
    if (j != NULL && j->state == RECORDED_OPEN)
        j->has_expired = true;
    if (kind != NULL)
        kind->n_retries -= kind->n_retries > 0;
    waits_withdrawn(w, job);
}

void waits_set_value(struct waits *w, uint64_t job, uint32_t value_hash)
{
    struct recorded_job *j = job_at(w, job);
    if (j != NULL)
        j->value_hash = value_hash;
}

void waits_tick(struct waits *w, uint64_t backlog, uint64_t n_upstream, mono_t now)
{
    if (backlog == 0 || w->emptied_at == 0)
        w->emptied_at = now;
    if (backlog > 0)
        w->backlog_at = now;
    w->is_delaying = w->is_delaying && backlog > 0;
    if (w->tables == NULL && (backlog == 0 || !make_tables(w, now)))
        return;
    w->version += w->has_backlog || backlog > 0; /* the waiting jobs have got older */
    w->has_backlog = backlog > 0;
    for (size_t i = 0; i < w->tables->kinds.n; i++) {
        struct kind *kind = w->tables->kinds.v[i];
        kind->recent_jobs -= kind->recent_jobs / RECENT_TICKS;
        kind->recent_failures -= kind->recent_failures / RECENT_TICKS;
    }
    series_add_backlog(&w->tables->series, backlog, now);
    marks_add(&w->tables->arrivals, w->last, now);
    if (now < w->counted_until)
        return;
    w->awaits_moved = false;
    if (n_upstream == 0)
        w->tables->upstream.n = 0;
    marks_add(&w->tables->upstream, w->last + w->n_gone + n_upstream, now);
}

void waits_drained(struct waits *w, uint64_t n_left, mono_t now)
{
    w->n_drained = maximum(w->n_drained, w->first - 1);
    while (w->n_drained < without(w->last, n_left)) {
        struct recorded_job *j = job_at(w, ++w->n_drained);
        j->left_after_ms = (float)fmax(mono_to_ms(now - j->arrived_at), 1);
    }
}

static void miss_upstream(struct waits *w, uint64_t n_upstream, enum sight next)
{
    if (w->sight == SIGHT_STARTING || w->sight == SIGHT_RECOVERING)
        w->last_missed = w->last + n_upstream;
    w->sight = next;
}

static void lose_sight(struct waits *w, bool is_stranded)
{
    for (uint64_t job = w->first; job <= w->last; job++) {
        struct recorded_job *j = job_at(w, job);
        j->is_cut_off |= j->state == RECORDED_OPEN;
        j->is_missed |= j->state == RECORDED_OPEN && is_stranded;
    }
    w->sight = SIGHT_BLIND;
    w->version++;
}

bool waits_follow(struct waits *w, struct waits_sight s)
{
    if (w->sight < SIGHT_FOLLOWING && s.is_uncounted) {
        if (s.is_missing) /* so the first count can show only new jobs */
            miss_upstream(w, 0, SIGHT_COUNTED);
    } else if (s.is_uncounted || s.is_stranded) {
        lose_sight(w, s.is_stranded);
    } else if (w->sight != SIGHT_BLIND) {
        miss_upstream(w, s.n_upstream, SIGHT_FOLLOWING);
    } else if (!s.is_deserted) {
        w->sight = SIGHT_RECOVERING;
    }
    return w->sight != SIGHT_BLIND;
}

void waits_lose_slots(struct waits *w, uint32_t n)
{
    if (n == 0)
        return;
    w->n_lost_slots = (uint32_t)maximum(n, w->n_lost_slots);
    for (uint64_t job = w->first; job <= w->last && !w->is_delaying; job++)
        job_at(w, job)->is_delayed |= job_at(w, job)->state == RECORDED_OPEN;
    w->is_delaying = true;
}

void waits_moved_on(struct waits *w, mono_t since)
{
    for (uint64_t job = w->first; job <= w->last; job++) {
        struct recorded_job *j = job_at(w, job);
        if (!j->is_in_short_queue || j->ended_at < since || j->state == RECORDED_DROPPED)
            continue;
        j->is_missed = true;
        j->is_in_short_queue = is_told_running(w, job);
    }
    w->version++;
}

void waits_set_running(struct waits *w, const struct waits_running *jobs, size_t n)
{
    uint32_t n_earlier = 0;
    for (size_t i = 0; i < n; i++) {
        const struct recorded_job *j = job_at(w, jobs[i].job);
        bool has_ended =
            j != NULL && j->state != RECORDED_OPEN; /* a status is up to a second old */
        n_earlier += jobs[i].job <= w->n_before && !has_ended;
    }
    waits_lose_slots(w, n_earlier);
    if (w->tables == NULL)
        return;
    w->tables->n_running = minimum(n, WAITS_MOST_RUNNING);
    memcpy(w->tables->running, jobs, w->tables->n_running * sizeof *jobs);
    w->version += n > 0;
}

void waits_staffed(struct waits *w, uint32_t slots, uint32_t idle, mono_t now)
{
    if (w->tables != NULL)
        slot_history_note(&w->tables->slot_history, slots, idle, now);
}

void waits_keep_slots(struct waits *w, uint32_t kept, mono_t now)
{
    if (w->tables != NULL)
        slot_history_note_kept(&w->tables->slot_history, kept, now);
}

/*
 * The jobs that have arrived here and those that wait in RabbitMQ are all that have ever reached it. The marks tell when
 * that sum passed a job's number. Two things disturb the sum:
 *
 * It falls when jobs expire, are purged or go to other consumers, and for a moment while deliveries are on their way. Only
 * what is missing twice in a row is taken for gone.
 *
 * Jobs can come and go between two counts. Those that wait now came after them, however long ago the last count was.
 *
 * New jobs mix with moved ones while those are on their way. If there are any, no place in the queue is known to have an old job.
 */
void waits_counted(struct waits *w, uint64_t n_upstream, mono_t now)
{
    w->counted_until = now + WAITS_COUNTS_LAST_FOR;
    if (w->sight == SIGHT_STARTING)
        miss_upstream(w, n_upstream, SIGHT_COUNTED);
    if (w->tables == NULL && (n_upstream == 0 || !make_tables(w, now)))
        return;
    struct marks *marks = &w->tables->upstream;
    uint64_t arrived = w->last + w->n_gone;
    if (w->awaits_moved && arrived + n_upstream > marks->v[0].count)
        marks->v[0].at = now;
    w->awaits_moved = false;
    struct mark latest = marks->n > 0 ? marks->v[marks->n - 1] : (struct mark){0};
    if (arrived > latest.count && w->last_seen_at > latest.at)
        marks_add(marks, arrived, w->last_seen_at);
    uint64_t missing =
        latest.count > arrived + n_upstream ? latest.count - arrived - n_upstream : 0;
    uint64_t gone = minimum(missing, w->n_missing);
    w->n_gone += gone;
    w->n_missing = missing - gone;
    marks_add(marks, arrived + gone + n_upstream, now);
}

void waits_counted_exactly(struct waits *w, uint64_t n_upstream, mono_t now)
{
    w->n_missing = UINT64_MAX;
    waits_counted(w, n_upstream, now);
}

bool waits_taken_upstream(struct waits *w, uint64_t n_jobs)
{
    const struct marks *marks = w->tables != NULL ? &w->tables->upstream : NULL;
    uint64_t counted = marks != NULL && marks->n > 0 ? marks->v[marks->n - 1].count : 0;
    uint64_t n_taken = minimum(n_jobs, without(counted, w->last + w->n_gone));
    w->n_gone += n_taken;
    return n_taken > 0;
}

void waits_moved_upstream(struct waits *w, uint64_t n_jobs, mono_t now)
{
    if (w->tables == NULL || w->last_seen_at == 0)
        return;
    w->counted_until = now + WAITS_COUNTS_LAST_FOR;
    w->awaits_moved = true;
    w->tables->upstream.n = 0;
    marks_add(&w->tables->upstream, w->last + w->n_gone + n_jobs, w->last_seen_at);
}

/* ---- what was measured ---- */

const struct waits_totals *waits_totals(const struct waits *w)
{
    return &w->totals;
}

const struct kind *waits_of_kind(const struct waits *w, struct hb_key key)
{
    return w->tables != NULL ? kind_at(w, kinds_find(&w->tables->kinds, key)) : NULL;
}

size_t waits_commonest(const struct waits *w, const struct kind **out, size_t most)
{
    size_t n = 0;
    for (size_t i = 0; w->tables != NULL && i < w->tables->kinds.n; i++) {
        const struct kind *kind = w->tables->kinds.v[i];
        if (kind->waits.n == 0 || kind->n_recorded == 0)
            continue;
        size_t at = n;
        n += n < most;
        for (; at > 0 && kind->n_recorded > out[at - 1]->n_recorded; at--)
            if (at < most)
                out[at] = out[at - 1];
        if (at < most)
            out[at] = kind;
    }
    return n;
}

/* If no job has come since the queue was empty, its oldest one is as old as the backlog. */
mono_t waits_oldest_upstream(const struct waits *w)
{
    mono_t at = w->has_backlog && w->last_seen_at <= w->emptied_at ? w->emptied_at : MONO_NEVER;
    if (w->tables != NULL)
        (void)marks_find(&w->tables->upstream, w->last + 1 + w->n_gone, &at);
    return at;
}

mono_t waits_backlog_at(const struct waits *w)
{
    return w->backlog_at;
}

mono_t waits_emptied_at(const struct waits *w)
{
    return w->emptied_at;
}

const struct kinds *waits_kinds(const struct waits *w)
{
    return w->tables != NULL ? &w->tables->kinds : NULL;
}

const struct series *waits_series(const struct waits *w)
{
    return w->tables != NULL ? &w->tables->series : NULL;
}

double waits_short_below_ms(const struct waits *w)
{
    return w->mean_ms;
}

/* ---- the record ---- */

uint64_t waits_last(const struct waits *w)
{
    return w->last;
}

uint64_t waits_n_open_since(const struct waits *w, mono_t since)
{
    uint64_t n = 0;
    for (uint64_t job = w->last; job >= w->first && job_at(w, job)->arrived_at >= since; job--)
        n += job_at(w, job)->state == RECORDED_OPEN;
    return n;
}

const struct recorded_job *waits_job(const struct waits *w, uint64_t job)
{
    return job_at(w, job);
}

mono_t waits_arrived_at(const struct waits *w, uint64_t job, mono_t now)
{
    mono_t at = now;
    if (job_at(w, job) != NULL)
        return job_at(w, job)->arrived_at;
    if (w->room > 0 && job < w->first && !marks_find(&w->tables->arrivals, job, &at))
        at = mono_min(job_at(w, w->first)->arrived_at, now);
    return at;
}

struct hb_key waits_key(const struct waits *w, const struct recorded_job *j)
{
    const struct kind *kind = kind_at(w, j->kind);
    return (struct hb_key){kind->key, kind->n_key};
}

struct waits_fill waits_fill(const struct waits *w)
{
    return (struct waits_fill){w->last + 1 - w->first, w->limit};
}

uint64_t waits_version(const struct waits *w)
{
    return w->version;
}

static int copy_keys(const struct kinds *kinds, struct waits_record *out)
{
    out->keys = malloc((kinds->n + 1U) * sizeof *out->keys);
    if (out->keys == NULL)
        return ERR_NOMEM;
    for (; out->n_keys < kinds->n; out->n_keys++) {
        const struct kind *kind = kinds->v[out->n_keys];
        out->keys[out->n_keys].n = kind->n_key;
        memcpy(out->keys[out->n_keys].raw, kind->key, kind->n_key);
    }
    return 0;
}

static void mark_running(const struct waits *w, uint64_t first, struct waits_record *out)
{
    for (const struct waits_running *r = w->tables->running;
         r < w->tables->running + w->tables->n_running; r++) {
        struct recorded_job *j =
            r->job >= first && r->job - first < out->n_jobs ? &out->jobs[r->job - first] : NULL;
        if (j == NULL || j->state != RECORDED_OPEN)
            continue;
        j->is_running = true;
        j->duration_ms =
            (float)fmax(mono_to_ms(out->taken_at - mono_max(r->since, j->arrived_at)), 0);
    }
}

/* A job that had ended when the order changed is only load, and one that had outlived its deadline says nothing about the new order. */
static void mark_earlier_order(mono_t changed_at, struct waits_record *out)
{
    for (struct recorded_job *j = out->jobs;
         j < out->jobs + out->n_jobs && j->arrived_at < changed_at; j++) {
        bool has_run = j->is_running || j->ended_at != RECORDED_NEVER;
        bool has_outlived =
            j->life_ms > 0 && (double)j->life_ms < mono_to_ms(changed_at - j->arrived_at);
        j->is_passed |= has_run ? j->ended_at < changed_at : has_outlived;
    }
}

/* If the ring has shrunk, it may have lost the jobs of both checkpoints. The newer snapshot is then a little old. */
int waits_copy_record(const struct waits *w, mono_t now, struct waits_record *out)
{
    const struct checkpoint *from = w->older.job >= w->first ? &w->older : &w->newer;
    *out = (struct waits_record){
        .n_queues = 1, .taken_at = now, .has_backlog = w->has_backlog || w->sight >= SIGHT_BLIND};
    if (from->job == 0)
        return 0;
    out->slot_history = w->tables->slot_history;
    out->n_lost_slots = w->n_lost_slots;
    uint64_t first = maximum(from->job, w->first);
    out->jobs = malloc((w->last + 1 - first) * sizeof *out->jobs);
    if (out->jobs == NULL || copy_keys(&w->tables->kinds, out) < 0)
        return ERR_NOMEM;
    for (uint64_t job = first; job <= w->last; job++)
        out->jobs[out->n_jobs++] = w->ring[job & (w->room - 1)];
    mark_running(w, first, out);
    mark_earlier_order(w->kept_at, out);
    if (first > w->n_before + 1 && out->n_jobs > 0)
        out->whole_since = w->ring[first & (w->room - 1)].arrived_at;
    return from->snapshot.n > 0 ? buf_append(&out->snapshots[0], from->snapshot.p, from->snapshot.n)
                                : 0;
}
