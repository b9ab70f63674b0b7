/*
 * Trial jobs for new kinds in a priority queue.
 *
 * A kind without durations borrows the latest ones of its producer, which are usually short. A published job keeps its level,
 * so a flood of a new long kind would stay ahead of the jobs that are known to be short. Instead, a few of its jobs get the first
 * level, to learn the kind soon, and all others get the last.
 *
 * Each trial takes one of a few places, which all kinds share. A kind that proves short gives its places back. Any other place
 * stays taken until TRIALS_TERM more jobs have ended. So long jobs get few trials, however many new names they have, and a kind
 * whose reports were lost is tried again.
 *
 * Only keys and durations count, so a journal's replay gives the same trials.
 *
 * The price is that the first burst of a new short kind waits behind the long jobs that came before it. Each replica has its own
 * places. A cold start has no trials, because all jobs keep their order then, and a new value or size of a known kind needs none.
 * The proxy needs none either, because it moves waiting jobs. With `broker.order: levels` it does not, and a new kind's jobs keep
 * the level of their guess.
 */
#ifndef HARBINGER_CORE_PREDICT_TRIALS_H
#define HARBINGER_CORE_PREDICT_TRIALS_H

#include <harbinger/predictor.h>

enum { TRIALS_PER_KIND = 8, TRIALS_PLACES = 32, TRIALS_TERM = 1024 };

enum trial_verdict {
    TRIAL_NOT_NEEDED, /* the predicted level applies */
    TRIAL_GRANTED,    /* the first level */
    TRIAL_REFUSED,    /* the last level */
};

/* It starts zeroed. */
struct trials {
    struct trial {
        uint64_t kind; /* a hash */
        unsigned age;  /* in jobs that have ended */
    } places[TRIALS_PLACES];
    unsigned n;
};

/* Changes nothing. `kind` is a key without its size bin or value, and `predicted_level` the level of the job's estimate. No trial is
 * needed if the kind has a duration, if the predictor is not that of a priority queue, or below min_dial. A kind that seems long
 * gets a single trial, while half of the places are free: eight for each cost up to half of the gain on real logs. */
enum trial_verdict trials_judge(const struct trials *t, const struct hb_predictor *p,
                                struct hb_key kind, unsigned predicted_level);

/* A job that was granted a trial has been published. */
void trials_begin(struct trials *t, struct hb_key kind);

/* Call it for each duration that the predictor learns. */
void trials_learned(struct trials *t, const struct hb_predictor *p, struct hb_key kind,
                    double duration_ms);

#endif
