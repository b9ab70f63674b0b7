/*
 * Decides whether the sidecar uses the short queue, and when it moves that queue's jobs on to the work queue.
 *
 * A short worker cannot tell whether a daemon would send it jobs. So the daemon shows that by consuming the *marker*, a queue that never
 * has a message. While no daemon does, the marker is closed, and short workers empty the short queue and then work like the others. A
 * dead daemon thus closes it too. **When in doubt, the marker stays closed**, and the *blocker* says why.
 *
 * The marker stays open for ten minutes after the last short worker has gone, so that its successor takes no long job as it starts.
 *
 * Jobs are moved on in two cases, whatever the mode and whether or not there is a short worker:
 *
 *   - The short queue has had jobs and no consumer for 5 s. Nobody waits for that in a rollback or at a stop.
 *   - It is *stalled*: it has consumers, but none of its jobs has left for 10 s, or four times the longest short job. Its worker is sick
 *     or has a long job. A worker that hangs cannot cancel its consumer, and a quorum queue would count that one anyway.
 *
 * The module is pure.
 */
#ifndef HARBINGER_CORE_FORWARD_SHORT_MARKER_H
#define HARBINGER_CORE_FORWARD_SHORT_MARKER_H

#include "core/forward/forward.h"

#define SHORT_LEFT_AFTER    (5 * MONO_S)
#define SHORT_STALLED_AFTER (10 * MONO_S)

/* A cause ranks before its effects. Up to SHORT_LIMITED, nothing is created. */
enum short_blocker {
    SHORT_NO_BLOCKER,
    SHORT_UNWANTED,     /* there is no short worker */
    SHORT_SHADOW,       /* the mode */
    SHORT_UNPREDICTED,  /* the mode is static, or the policy is the paper's */
    SHORT_UNDECLARABLE, /* amqp.topology */
    SHORT_LONG_NAME,
    SHORT_LIMITED,   /* the intake or the work queue has a length limit */
    SHORT_OBSTACLE,  /* the sidecar does not forward */
    SHORT_TRANSIENT, /* the intake could end with its consumers, which a short worker is none of */
    SHORT_REFUSED,   /* RabbitMQ has refused a declaration, the marker's consumer or a job */
    SHORT_UNSEEN,  /* the short queue has not been created or counted, or some rules are unknown */
    SHORT_DIFFERS, /* its rules */
    SHORT_ALONE,   /* the work queue has no consumer but short workers */
    SHORT_STALLED,
    SHORT_DEADLINES,    /* a job could expire for lack of the slot */
    SHORT_UNKNOWN_JOBS, /* jobs of unknown durations wait, and some job may have a deadline */
    SHORT_LEARNING,
};

enum { SHORT_N_BLOCKERS = SHORT_LEARNING + 1 };

/* What the workers' statuses say. */
struct short_workers {
    uint32_t consumers; /* of the short workers, in either role */
    uint32_t n_in_role; /* those of them that are in the short role */
    uint32_t n_slow;    /* their jobs that have run for a second */
    bool has_others;    /* an ordinary worker is listed; one that rests may not be */
};

struct short_facts {
    struct short_workers workers;
    bool is_shadow, predicts, may_declare, names_fit, is_limited;
    bool is_learning;
    double longest_short_ms, longest_ms; /* of the short jobs, and of all */

    bool is_declared, is_refused;
    bool knows_rules, rules_differ;
    bool is_counted, has_new_count; /* the short queue */
    uint32_t ready, consumers;
    mono_t served_at; /* a short worker has last been seen to end or to begin a job */
    bool marker_is_open;
    bool is_moving, move_has_failed; /* the latest run */

    bool is_tight;           /* a waiting job is close to its deadline */
    bool has_met_short_life; /* a job has just come that could not outlast a long one */
    bool has_unknown_jobs;
};

struct short_decision {
    enum short_blocker blocker;
    bool is_problem;      /* the operator should hear of it */
    bool is_wanted;       /* the queues are to be created and their rules watched */
    bool opens;           /* the marker */
    bool sends;           /* jobs may go to the short queue */
    bool moves;           /* a run of the mover is to begin */
    uint32_t n_lingering; /* as in struct forward_intake */
};

/* It starts zeroed, and a time of 0 means never. Only short_marker.c changes the fields. */
struct short_marker {
    mono_t listed_at; /* a short worker */
    enum short_blocker blocker;
    mono_t blocker_since;
    mono_t alone_since, deadlines_until, stalled_until;

    uint32_t ready, consumers; /* at the previous count */
    mono_t deserted_since;     /* it has had jobs and no consumer */
    mono_t doubts_until;       /* its consumer may be another replica's mover */
    mono_t served_at;
    mono_t moves_at; /* no run begins earlier */
    bool was_moving, has_moved_at_stop;

    mono_t joined_at, lingers_until; /* a consumer has come to the short queue */
};

/* Call it after each forward_step, with that step's facts and decision. */
struct short_decision short_marker_step(struct short_marker *m, const struct short_facts *f,
                                        const struct forward_facts *forwarding,
                                        const struct forward_decision *decision, mono_t now);

/* The texts are static. `what` and `fix` are "" for a blocker that is never a problem. */
struct short_words {
    const char *name, *what, *fix;
};

struct short_words short_blocker_words(enum short_blocker blocker);

#endif
