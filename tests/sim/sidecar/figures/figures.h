/*
 * The seeds that compare the daemon's figures with a ledger of what really happens. A figure must be right, or be marked as a bound
 * that holds, or be absent with a reason.
 *
 *   stories.c    the traits, which the seeds play in pairs      ledger.c     what really happens
 *   readings.c   what the daemon says                           verdicts.c   the promises, and the shares
 *   actors.c     callers, statuses, another queue's jobs, the snapshot, and an outage of RabbitMQ
 *
 * There is one daemon, because services.c does not pass the replicas' demand on. Each worker has one slot and the package. The daemon
 * does not serve the workers' other queue. The invariants about the daemon's conduct are left to the other ranges.
 */
#ifndef HARBINGER_TESTS_SIM_SIDECAR_FIGURES_FIGURES_H
#define HARBINGER_TESTS_SIM_SIDECAR_FIGURES_FIGURES_H

#include "sim/sidecar/site.h"

/* A row has the figures of all jobs or of one kind. Only `gain` has a row for the slow jobs of the split kind. */
enum row { ROW_ALL, ROW_SHORT, ROW_LONG, ROW_RARE, ROW_SPLIT, ROW_SLOW, N_ROWS };
enum { N_KIND_ROWS = ROW_SLOW };

/* As content.c names the kinds. */
extern const char *const row_names[N_ROWS];

static inline enum row row_of(const struct task *t)
{
    return t->customer != 0 ? ROW_SPLIT
           : t->is_renamed  ? ROW_RARE
           : t->is_long     ? ROW_LONG
                            : ROW_SHORT;
}

static inline bool is_in_row(const struct task *t, enum row row)
{
    return row == ROW_ALL || row == row_of(t) ||
           (row == ROW_SLOW && row_of(t) == ROW_SPLIT && t->is_long);
}

/* ---- what the daemon says ---- */

enum claim_is {
    CLAIM_EXACT,
    CLAIM_AT_LEAST,
    CLAIM_AT_MOST,
    CLAIM_ABSENT, /* with a reason */
    CLAIM_BLANK,  /* without one */
};

struct claim {
    enum claim_is is;
    double value; /* times are in seconds */
};

struct backlog_claims {
    struct claim waiting[N_KIND_ROWS], oldest[N_KIND_ROWS], done_in[N_KIND_ROWS];
    struct claim slots, busy;
};

struct gain_claims {
    bool is_forecast;
    struct claim change[N_ROWS]; /* of the mean latency, in percent */
    struct claim most[N_ROWS];   /* the other end, if that is a range; otherwise CLAIM_EXACT */
    struct claim expired;
    struct text lessons; /* of a forecast: what the daemon knows, as a snapshot */
};

/* ---- what really happens ---- */

struct range {
    double least, most;
};

/* A job that a worker has prefetched may count as waiting or not, and a retried one may be as old as its task or its retry. */
struct truths {
    struct range waiting[N_KIND_ROWS], oldest[N_KIND_ROWS];
    struct range slots, busy;
};

enum { MOST_ATTEMPTS = 3, MOST_MOMENTS = 100, MOST_CHANGES = 8, RECENT_SAMPLES = 12 };

struct attempt {
    mono_t entered_at, began_at, ended_at;
};

/* A job's way. An attempt whose worker is killed is left out. */
struct career {
    struct attempt attempts[MOST_ATTEMPTS];
    unsigned n_attempts; /* that have ended */
    mono_t retried_at;   /* it is due to enter the queue again, or has; 0 before that is known */
    bool awaits_retry;   /* without a daemon, its dead letter can wait in the intake for long */
    mono_t ended_at;     /* for good, or 0 */
    enum { CAREER_OPEN, CAREER_DONE, CAREER_FAILED, CAREER_EXPIRED } outcome;
};

/* A time at which the figures are read. */
struct moment {
    mono_t at;
    struct backlog_claims backlog;
    struct truths recently; /* the daemon counts once a second, and the workers tell as often */
    unsigned n_workers;
    bool waits[STORY_JOBS];
    bool has_unseen_jobs; /* in the intake */
    mono_t started_at;    /* the daemon */
    bool has_gain;
    struct gain_claims gain;
    mono_t compares_from; /* the daemon's start, or the latest change of its mode */
};

/* Something that no forecast can know of beforehand. */
struct change {
    mono_t from, until;
    mono_t noticed_within;
    bool is_burst; /* it does not end a steady situation */
};

struct desk {
    mono_t begins_at; /* the job that it has next, or runs */
    mono_t ended_at;  /* its latest one */
    char told[512];   /* its latest status */
};

/* What these seeds add to the site. */
struct book {
    char title[160];
    mono_t from;           /* the daemon has learned the kinds by then */
    unsigned first_job;    /* after that */
    unsigned n_callers;    /* each sends its next job when the previous one has ended */
    unsigned n_called;     /* jobs after `first_job` that they have sent */
    mono_t other_job;      /* the workers take turns with another queue, whose jobs take so long */
    mono_t life;           /* of the long jobs */
    bool rejects, retries; /* some of the long jobs */
    bool kills_workers;
    struct change outage; /* of RabbitMQ */
    struct change changes[MOST_CHANGES];
    unsigned n_changes;

    struct list wait_recorders;
    struct text saved;
    mono_t started_at, compares_from;

    struct desk desks[MAX_WORKERS];
    struct career careers[STORY_JOBS];
    unsigned n_ended;
    struct truths samples[RECENT_SAMPLES];
    unsigned n_samples;
    mono_t reads_every, reads_at;
    struct moment moments[MOST_MOMENTS];
    unsigned n_moments;
};

/* stories.c */
void figures_make_story(struct world *w);
/* Call it when the jobs have their contents and the rules are planned. */
void figures_complete_story(struct world *w);
/* With this plant, the daemon orders the jobs whatever the story says. That run shows whether a forecast is right. */
extern const struct plant figures_always_order;

/* actors.c */
/* What the daemon has learned, in memory that the world owns. */
struct text actors_take_snapshot(struct world *w);
/* The daemon of the plant figures_always_order starts with this snapshot. */
extern struct text actors_lessons;
void actors_plan(struct world *w);
void actors_plan_outage(struct world *w, bool is_killed);
void actors_plan_snapshot(struct world *w, mono_t at);
void actors_on_start(struct world *w, struct replica *r);
/* How long the worker stays with the other queue before it begins its next job. */
mono_t actors_begin_job(struct world *w, const struct worker *k);
/* A caller has got its answer, or has given up. */
void actors_call_again(struct world *w);

/* ledger.c */
void ledger_plan(struct world *w);
void ledger_note_end(struct world *w, const struct worker *k, const struct task *t,
                     enum settlement how);
void ledger_note_retry(struct world *w, const struct task *t);
/* Whether the worker runs a job of this queue. */
bool ledger_is_running(const struct world *w, unsigned worker);
/* In how many seconds the jobs of that row which waited at that moment were done, if the later ones had not come. Returns false
 * if a change has intervened. */
bool ledger_done_in(const struct world *w, const struct moment *m, enum row row, struct range *out);

/* readings.c */
struct backlog_claims read_backlog(const struct queue *q, mono_t now);
struct gain_claims read_gain(struct world *w, struct queue *q);

/* verdicts.c */
void check_figures(struct world *w, const struct world *plain);

#endif
