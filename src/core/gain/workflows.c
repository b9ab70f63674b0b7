#include "core/gain/workflows.h"

#include "base/err.h"
#include "base/text.h"
#include "core/gain/doubt.h"

#include <stdlib.h>
#include <string.h>

#define NO_JOB UINT32_MAX

/* Without a counter in its result backend, Celery polls a chord's members with this task, which then sends the callback. */
#define CHORD_POLLER "celery.chord_unlock"
/* The names of Airflow 2 and 3 for the one task that runs all of theirs. */
#define AIRFLOW_2_TASK "celery_executor"
#define AIRFLOW_3_TASK "execute_workload"

/* A job's task or group, with the job's index in the low half. Sorted, the jobs of one name are adjacent and in order. */
typedef uint64_t named_job;

struct finder {
    struct workflows *found;
    struct timeline *timeline;
    const struct waits_record *record;
    named_job *tasks, *groups;
    size_t n_tasks, n_groups;
    uint32_t *senders;    /* of each job, or NO_JOB */
    uint32_t *n_children; /* of each group, at the place of its first member in `groups` */
};

static const struct lineage *lineage_of(const struct finder *f, uint32_t job)
{
    return &f->record->jobs[f->timeline->jobs[job].number].lineage;
}

static named_job name_job(uint32_t name, uint32_t job)
{
    return (uint64_t)name << 32 | job;
}

static uint32_t name_of(named_job entry)
{
    return (uint32_t)(entry >> 32);
}

static int by_name(const void *a, const void *b)
{
    named_job x = *(const named_job *)a, y = *(const named_job *)b;
    return (x > y) - (x < y);
}

static size_t n_below(const named_job *sorted, size_t n, named_job bound)
{
    size_t low = 0;
    while (low < n) {
        size_t middle = low + (n - low) / 2;
        if (sorted[middle] < bound)
            low = middle + 1;
        else
            n = middle;
    }
    return low;
}

static void list_names(struct finder *f)
{
    for (uint32_t job = 0; job < f->timeline->n; job++) {
        const struct lineage *l = lineage_of(f, job);
        if (l->task != 0)
            f->tasks[f->n_tasks++] = name_job(l->task, job);
        if (l->group != 0)
            f->groups[f->n_groups++] = name_job(l->group, job);
    }
    qsort(f->tasks, f->n_tasks, sizeof *f->tasks, by_name);
    qsort(f->groups, f->n_groups, sizeof *f->groups, by_name);
}

/* The latest job of that task which has arrived before `job`, or NO_JOB. */
static uint32_t latest_before(const struct finder *f, uint32_t task, uint32_t job)
{
    size_t n = n_below(f->tasks, f->n_tasks, name_job(task, job));
    return task != 0 && n > 0 && name_of(f->tasks[n - 1]) == task ? (uint32_t)f->tasks[n - 1]
                                                                  : NO_JOB;
}

static mono_t start_of(const struct finder *f, uint32_t job)
{
    return f->timeline->jobs[job].started_at[f->timeline->measured];
}

static bool is_attempt(const struct finder *f, uint32_t job, uint32_t sender)
{
    return lineage_of(f, job)->task == lineage_of(f, sender)->task;
}

static bool is_named(const struct finder *f, uint32_t job, const char *name)
{
    uint16_t kind = f->timeline->jobs[job].kind;
    return kind != KINDS_NONE &&
           memmem(f->record->keys[kind].raw, f->record->keys[kind].n, name, strlen(name)) != NULL;
}

static size_t first_member(const struct finder *f, uint32_t job)
{
    return n_below(f->groups, f->n_groups, name_job(lineage_of(f, job)->group, 0));
}

/* A first task that has run elsewhere does not depend on the order here. A later one may. */
static void find_sender(struct finder *f, uint32_t job)
{
    struct timeline_job *j = &f->timeline->jobs[job];
    const struct lineage *l = lineage_of(f, job);
    uint32_t sender = latest_before(f, l->task, job);
    if (sender == NO_JOB)
        sender = latest_before(f, l->parent, job);
    bool is_placed = sender != NO_JOB && start_of(f, sender) != MONO_NEVER;
    f->senders[job] = is_placed ? sender : NO_JOB;
    if (!is_placed) {
        j->is_unplaced = l->parent != 0
                             ? !f->record->jobs[j->number].is_sent_by_root
                             : is_named(f, job, AIRFLOW_2_TASK) || is_named(f, job, AIRFLOW_3_TASK);
    } else if (!is_attempt(f, job, sender)) {
        j->is_step = true;
        j->is_unplaced = is_named(f, sender, CHORD_POLLER);
        if (lineage_of(f, sender)->group != 0)
            f->n_children[first_member(f, sender)]++;
    }
    f->found->n_sent += j->is_step;
    f->found->n_unplaced += j->is_compared && j->is_unplaced;
}

/* ---- retries ---- */

static bool is_scheduled(const struct finder *f, uint32_t job)
{
    return f->record->jobs[f->timeline->jobs[job].number].is_scheduled;
}

static bool is_retry(const struct finder *f, uint32_t job)
{
    uint32_t sender = f->senders[job];
    return sender != NO_JOB && is_attempt(f, job, sender) &&
           f->record->jobs[f->timeline->jobs[sender].number].state == RECORDED_FAILED;
}

/* Going back in time, each attempt inherits the task's outcome. */
static void count_retried_once(struct finder *f)
{
    struct timeline *t = f->timeline;
    for (uint32_t job = (uint32_t)t->n; job-- > 0;) {
        if (!is_retry(f, job) || !t->jobs[f->senders[job]].has_failed)
            continue;
        struct timeline_job *failed = &t->jobs[f->senders[job]];
        failed->has_failed = t->jobs[job].has_failed;
        failed->is_compared =
            !failed->has_failed && is_scheduled(f, job) && !is_scheduled(f, f->senders[job]);
        t->n_finished += failed->is_compared;
        t->n_failed -= t->n_failed > 0;
    }
}

/* ---- links ---- */

/* The first job of a workflow stands for it. */
static uint32_t workflow_of(struct timeline *t, uint32_t job)
{
    while (t->jobs[job].workflow != job)
        job = t->jobs[job].workflow = t->jobs[t->jobs[job].workflow].workflow;
    return job;
}

static void add_link(struct finder *f, uint32_t from, uint32_t to, mono_t delay)
{
    struct timeline *t = f->timeline;
    uint32_t a = workflow_of(t, from), b = workflow_of(t, to);
    t->jobs[a > b ? a : b].workflow = a < b ? a : b;
    t->jobs[to].n_senders++;
    f->found->links[f->found->n_links++] = (struct job_link){from, to, mono_max(delay, 0)};
}

/* A group that has sent a single job is taken for a chord. So each member gets at most one such link. */
static void link_job(struct finder *f, uint32_t job)
{
    const struct timeline_job *jobs = f->timeline->jobs;
    uint32_t sender = f->senders[job], group = lineage_of(f, sender)->group;
    mono_t delay = jobs[job].arrived_at - start_of(f, sender);
    add_link(f, sender, job, delay);
    size_t at = first_member(f, sender);
    if (group == 0 || is_attempt(f, job, sender) || f->n_children[at] != 1)
        return;
    for (; at < f->n_groups && name_of(f->groups[at]) == group; at++) {
        uint32_t member = (uint32_t)f->groups[at];
        mono_t after_end = jobs[member].duration + delay - jobs[sender].duration;
        if (member != sender && member < job && start_of(f, member) < jobs[job].arrived_at)
            add_link(f, member, job,
                     mono_min(after_end, jobs[job].arrived_at - start_of(f, member)));
    }
}

static int by_sender(const void *a, const void *b)
{
    const struct job_link *x = a, *y = b;
    named_job of_x = name_job(x->from, x->to), of_y = name_job(y->from, y->to);
    return by_name(&of_x, &of_y);
}

static void link_all(struct finder *f)
{
    struct timeline *t = f->timeline;
    struct workflows *w = f->found;
    list_names(f);
    for (uint32_t job = 0; job < t->n; job++) {
        t->jobs[job].workflow = job;
        find_sender(f, job);
        bool follows_at_once = is_retry(f, job) && !is_scheduled(f, f->senders[job]);
        t->jobs[job].first_attempt = follows_at_once ? t->jobs[f->senders[job]].first_attempt : job;
    }
    count_retried_once(f);
    for (uint32_t job = 0; job < t->n; job++)
        if (f->senders[job] != NO_JOB)
            link_job(f, job);
    qsort(w->links, w->n_links, sizeof *w->links, by_sender);
    for (uint32_t job = 0, link = 0; job < t->n; job++) {
        t->jobs[job].workflow = workflow_of(t, job);
        for (t->jobs[job].first_link = link; link < w->n_links && w->links[link].from == job;)
            link++;
    }
}

int workflows_find(struct workflows *w, struct timeline *t, const struct waits_record *record)
{
    *w = (struct workflows){.links = calloc(2 * t->n + 1, sizeof *w->links)};
    named_job *names = calloc(2 * t->n + 1, sizeof *names);
    uint32_t *numbers = calloc(2 * t->n + 1, sizeof *numbers);
    bool has_memory = w->links != NULL && names != NULL && numbers != NULL;
    if (has_memory)
        link_all(&(struct finder){.found = w,
                                  .timeline = t,
                                  .record = record,
                                  .tasks = names,
                                  .groups = names + t->n,
                                  .senders = numbers,
                                  .n_children = numbers + t->n});
    free(names);
    free(numbers);
    return has_memory ? 0 : ERR_NOMEM;
}

void workflows_fini(struct workflows *w)
{
    free(w->links);
    *w = (struct workflows){0};
}

/* ---- figures ---- */

/* `times` has room for each job. Returns the number of workflows. */
static size_t list_times(const struct timeline *t, enum gain_order order, mono_t *times)
{
    size_t n = 0;
    memset(times, 0, t->n * sizeof *times);
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++)
        if (j->is_compared && j->is_step)
            times[j->workflow] = 1;
    for (const struct timeline_job *j = t->jobs; j < t->jobs + t->n; j++) {
        mono_t ends_at = mono_min(timeline_end(j, order), t->horizon);
        if (times[j->workflow] > 0)
            times[j->workflow] =
                mono_max(times[j->workflow], ends_at - t->jobs[j->workflow].arrived_at);
    }
    for (size_t job = 0; job < t->n; job++)
        if (times[job] > 0)
            times[n++] = times[job];
    return n;
}

/* The last poll of a chord and its callback would pass for the whole chord. */
int workflows_sum_up(const struct workflows *w, const struct timeline *t,
                     struct gain_workflows *out)
{
    mono_t *times = malloc(t->n * sizeof *times);
    if (times == NULL)
        return ERR_NOMEM;
    for (enum gain_order order = GAIN_FIFO; order <= GAIN_HARBINGER; order++) {
        out->n = list_times(t, order, times);
        out->by[order] = timeline_figures(times, out->n);
    }
    free(times);
    if (out->n > 0 && doubt_is_many(w->n_unplaced, out->n))
        *out = (struct gain_workflows){.are_unknown = true};
    return 0;
}
