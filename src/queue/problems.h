/*
 * The list of problems: what an operator should act on now. Whoever finds a problem describes it once, with its fix. The log,
 * /status, the web page, `harbinger top` and the metrics are all written from this list, so they agree.
 *
 * The list is gathered anew whenever it is needed, so no problem can outlive its cause. A problem that is only the effect of
 * another is *hidden*: it is neither shown nor counted, although a metric that names it stays 1.
 */
#ifndef HARBINGER_QUEUE_PROBLEMS_H
#define HARBINGER_QUEUE_PROBLEMS_H

#include "base/log.h"

#include <stdint.h>

/* The most urgent comes first. */
enum problem_id {
    PROBLEM_NODE_DOWN,
    PROBLEM_NOT_READY,
    PROBLEM_NO_WORKERS,
    PROBLEM_FAILING,
    PROBLEM_GROWING,
    PROBLEM_UNORDERED,
    PROBLEM_HUNG,
    PROBLEM_BYPASSED,
    PROBLEM_PASSED_ON,
    PROBLEM_NOT_FORWARDING,
    PROBLEM_FAIRNESS,
    PROBLEM_NO_REPORTS,
    PROBLEM_TOPOLOGY,
    PROBLEM_LIMITED,
    PROBLEM_TINY_JOBS,
    PROBLEM_ONE_KEY,
    PROBLEM_LARGE_PREFETCH,
    PROBLEM_SHORT_WORKER,
    PROBLEM_SHARED_WORK_QUEUE,
    PROBLEM_DEEP_BACKLOG,
    PROBLEM_STRANDED,
    PROBLEM_FINDING,
    PROBLEM_STUCK,
    PROBLEM_NOT_SAVED,
    PROBLEM_RELOAD_REFUSED, /* the last two are the daemon's, and no queue's */
    PROBLEM_RESTART_NEEDED,
};

enum { PROBLEM_IDS = PROBLEM_RESTART_NEEDED + 1 };

/* The command that applies the fix, or shows more. */
enum remedy {
    REMEDY_CHECK,
    REMEDY_TOP,
    REMEDY_JOBS,
    REMEDY_KEYS,
    REMEDY_SPILL_RESTORE,
    REMEDY_END_BYPASS,
    REMEDY_LIST_CONSUMERS,
    REMEDY_ENABLE_EVENTS,
    REMEDY_RELOAD,
    REMEDY_RESTART,
};

/* The texts are borrowed, and valid until the next event. */
struct problem {
    enum problem_id id;
    const char *what, *fix;
    enum remedy remedy;
    const char *topic; /* it is shown before `what`, with a colon; may be NULL */
    bool is_hidden;
};

#define PROBLEM_SEND_EVENTS "start Celery's workers with -E or set celery.enable_events"

/* The problem in its usual words (problem_words.c). */
const struct problem *problem_usual(enum problem_id id);
/* The same with another `what`, which is borrowed. */
struct problem problem_saying(enum problem_id id, const char *what);

/* What is the same for all problems with one id. */
struct problem_kind {
    const char *name; /* public */
    const char
        *condition; /* the queue's state in a word or two, for lists of queues; may be NULL */
    bool is_outage; /* jobs do not get done */
    bool is_advice; /* /status also has it in `advice` */
    bool is_only_logged_here; /* no other log event has warned of it, so the list does */
    uint32_t hides;           /* a bit for each id that is only an effect of this one */
};

const struct problem_kind *problem_kind(enum problem_id id);

enum { PROBLEM_TEXT_BYTES = 1536, PROBLEMS_MOST = 40 };

/* Writes the topic and `what`, and returns `out`. */
const char *problem_print(const struct problem *p, char out[PROBLEM_TEXT_BYTES]);
/* The same, followed by a colon and the fix. */
const char *problem_print_with_fix(const struct problem *p, char out[PROBLEM_TEXT_BYTES]);

/* Zero it before the first use. */
struct problems {
    struct problem v[PROBLEMS_MOST]; /* the most urgent first */
    size_t n;
};

/* Copies the problem into its place. If the list is full, the least urgent one is left out. */
void problems_add(struct problems *list, const struct problem *p);
/* Hides the problems with this id and text, for a finder who knows that another one tells of them better. */
void problems_hide(struct problems *list, enum problem_id id, const char *what);

/* The number of problems that are not hidden. */
size_t problems_count(const struct problems *list);
/* The kind of the most urgent one that is not hidden and has a condition, or NULL. */
const struct problem_kind *problems_condition(const struct problems *list);

/* What the log has been told. Zero it before the first use. */
struct problems_logged {
    struct logged_problem {
        enum problem_id id;
        uint64_t hash; /* of its words */
    } v[PROBLEMS_MOST];
    size_t n;
};

/* Logs the problems that have ended and begun since the previous call. `queue` is "" for the daemon's own. */
void problems_log(const struct problems *list, struct problems_logged *logged,
                  const struct log_sink *log, const char *queue);

#endif
