#include "queue/problems.h"

#include "base/hash.h"

#include <stdio.h>
#include <string.h>

#define BIT(id) (UINT32_C(1) << PROBLEM_##id)
static_assert(PROBLEM_IDS <= 32, "`hides` has a bit for each id");

/* The verdict on health has no log events of its own. */
#define HEALTH .is_advice = true, .is_only_logged_here = true

static const struct problem_kind kinds[PROBLEM_IDS] = {
    [PROBLEM_NODE_DOWN] = {"node_down", "node down", .is_outage = true, HEALTH},
    [PROBLEM_NOT_READY] = {"not_ready", "not ready", .is_outage = true,
                           .hides = BIT(BYPASSED) | BIT(PASSED_ON) | BIT(NOT_FORWARDING)},
    [PROBLEM_NO_WORKERS] = {"no_workers", "no workers", .is_outage = true, HEALTH},
    [PROBLEM_FAILING] = {"failing", "jobs fail", .is_outage = true, HEALTH},
    [PROBLEM_GROWING] = {"growing", "growing", HEALTH},
    [PROBLEM_UNORDERED] = {"unordered", "unordered", HEALTH},
    [PROBLEM_HUNG] = {"hung", "job hangs", HEALTH},
    [PROBLEM_BYPASSED] = {"bypassed", "bypassed"},
    [PROBLEM_PASSED_ON] = {"passed_on", "passed on"},
    [PROBLEM_NOT_FORWARDING] = {"not_forwarding", "unordered",
                                .hides = BIT(UNORDERED) | BIT(LIMITED)},
    [PROBLEM_FAIRNESS] = {"fairness", .is_advice = true},
    [PROBLEM_NO_REPORTS] = {"no_reports", .is_advice = true},
    [PROBLEM_TOPOLOGY] = {"topology", .is_advice = true},
    [PROBLEM_LIMITED] = {"limited", .is_advice = true},
    [PROBLEM_TINY_JOBS] = {"tiny_jobs", .is_advice = true, .is_only_logged_here = true,
                           .hides = BIT(ONE_KEY)},
    [PROBLEM_ONE_KEY] = {"one_key", .is_advice = true},
    [PROBLEM_LARGE_PREFETCH] = {"large_prefetch", .is_advice = true},
    [PROBLEM_SHORT_WORKER] = {"short_worker", .is_advice = true, .is_only_logged_here = true},
    [PROBLEM_SHARED_WORK_QUEUE] = {"shared_work_queue", .is_advice = true},
    [PROBLEM_DEEP_BACKLOG] = {"deep_backlog", .is_advice = true},
    [PROBLEM_STRANDED] = {"stranded", .is_advice = true, .is_only_logged_here = true},
    [PROBLEM_FINDING] = {"finding"},
    [PROBLEM_STUCK] = {"stuck"},
    [PROBLEM_NOT_SAVED] = {"not_saved"},
    [PROBLEM_RELOAD_REFUSED] = {"reload_refused"},
    [PROBLEM_RESTART_NEEDED] = {"restart_needed"},
};

const struct problem_kind *problem_kind(enum problem_id id)
{
    return &kinds[id];
}

static const char *print(const struct problem *p, const char *fix, char out[PROBLEM_TEXT_BYTES])
{
    (void)snprintf(out, PROBLEM_TEXT_BYTES, "%s%s%s%s%s", p->topic != NULL ? p->topic : "",
                   p->topic != NULL ? ": " : "", p->what, fix[0] != '\0' ? ": " : "", fix);
    return out;
}

const char *problem_print(const struct problem *p, char out[PROBLEM_TEXT_BYTES])
{
    return print(p, "", out);
}

const char *problem_print_with_fix(const struct problem *p, char out[PROBLEM_TEXT_BYTES])
{
    return print(p, p->fix, out);
}

/* ---- the list ---- */

static bool say_the_same(const struct problem *a, const struct problem *b)
{
    return strcmp(a->topic != NULL ? a->topic : "", b->topic != NULL ? b->topic : "") == 0 &&
           strcmp(a->what, b->what) == 0;
}

/* A hidden cause still hides its effects, because its own cause then stands for them too. */
void problems_add(struct problems *list, const struct problem *p)
{
    size_t at = list->n;
    while (at > 0 && list->v[at - 1].id > p->id)
        at--;
    if (at == PROBLEMS_MOST)
        return;
    list->n += list->n < PROBLEMS_MOST;
    memmove(&list->v[at + 1], &list->v[at], (list->n - 1 - at) * sizeof *p);
    struct problem *added = &list->v[at];
    *added = *p;
    for (struct problem *other = list->v; other < list->v + list->n; other++) {
        if (kinds[other->id].hides >> added->id & 1)
            added->is_hidden = true;
        if (kinds[added->id].hides >> other->id & 1)
            other->is_hidden = true;
        if (other != added && say_the_same(other, added))
            (other > added ? other : added)->is_hidden = true;
    }
}

void problems_hide(struct problems *list, enum problem_id id, const char *what)
{
    for (struct problem *p = list->v; p < list->v + list->n; p++)
        p->is_hidden = p->is_hidden || (p->id == id && strcmp(p->what, what) == 0);
}

size_t problems_count(const struct problems *list)
{
    size_t n = 0;
    for (size_t i = 0; i < list->n; i++)
        n += !list->v[i].is_hidden;
    return n;
}

const struct problem_kind *problems_condition(const struct problems *list)
{
    for (const struct problem *p = list->v; p < list->v + list->n; p++)
        if (!p->is_hidden && kinds[p->id].condition != NULL)
            return &kinds[p->id];
    return NULL;
}

/* ---- the log ---- */

static struct logged_problem summary_of(const struct problem *p)
{
    char text[PROBLEM_TEXT_BYTES];
    problem_print(p, text);
    return (struct logged_problem){p->id,
                                   hash_bytes(&(struct hash_seed){p->id, 0}, text, strlen(text))};
}

static bool is_among(const struct problems_logged *all, struct logged_problem one)
{
    for (size_t i = 0; i < all->n; i++)
        if (all->v[i].hash == one.hash)
            return true;
    return false;
}

void problems_log(const struct problems *list, struct problems_logged *logged,
                  const struct log_sink *log, const char *queue)
{
    const struct problem *shown[PROBLEMS_MOST];
    struct problems_logged now = {.n = 0};
    char text[PROBLEM_TEXT_BYTES];
    for (const struct problem *p = list->v; p < list->v + list->n; p++) {
        if (p->is_hidden)
            continue;
        shown[now.n] = p;
        now.v[now.n++] = summary_of(p);
    }
    for (size_t i = 0; i < logged->n; i++)
        if (!is_among(&now, logged->v[i]))
            log_event(log, LOG_INFO, "problem.ended", "queue=" LOG_Q " problem=%s problems=%zu",
                      queue, kinds[logged->v[i].id].name, now.n);
    for (size_t i = 0; i < now.n; i++) {
        const struct problem_kind *kind = &kinds[shown[i]->id];
        if (!is_among(logged, now.v[i]))
            log_event(log, kind->is_only_logged_here ? LOG_WARN : LOG_INFO, "problem.found",
                      "queue=" LOG_Q " problem=%s problems=%zu what=" LOG_Q " fix=" LOG_Q, queue,
                      kind->name, now.n, problem_print(shown[i], text), shown[i]->fix);
    }
    *logged = now;
}
