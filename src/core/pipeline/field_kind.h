/*
 * Finds the one field that tells the durations of one kind of job. Each view of a field (field_walk.h) is a *candidate*.
 *
 * Durations count by their logarithm. When a job ends, each candidate first predicts it from the cell of the job's value, and
 * only then learns it. Its *share* is the part of the kind's squared error that those predictions have saved. A unique id never
 * finds its cell and saves nothing, and a random field adds error, so no list of useless fields is needed.
 *
 * A time or a counter saves error too if durations drift, but it cannot tell which of two waiting jobs is the shorter. So a
 * candidate must also predict a job better by the job's own value than by that of the job which arrived before it. A field that
 * only tells the time has the same value for both, or an equally good one.
 *
 * That test learns only where the value changes, which is rare if values come in runs. But unlike a time, such a value *returns*
 * after other jobs. So a candidate may pass a second test instead: what was known of a value before its return must predict the
 * new run better than the jobs that had ended last, and better than the kind's mean. A return is judged by the order of arrival,
 * so a value that only grows never returns, however deep the backlog and in whatever order the jobs end.
 *
 * A field whose values come in long runs, such as the step of a workflow, thus looks like a counter at first. It is usually chosen about
 * a dozen jobs after a slow value has returned.
 *
 * A kind takes the candidate with the largest share, if that is over 10 % and beyond chance, and drops it below 5 %. It has up to 64
 * candidates at a time, and further ones take turns of 500 jobs.
 */
#ifndef HARBINGER_CORE_PIPELINE_FIELD_KIND_H
#define HARBINGER_CORE_PIPELINE_FIELD_KIND_H

#include "base/hash.h"
#include "core/pipeline/field_cells.h"
#include "core/pipeline/field_walk.h"
#include "core/pipeline/key.h"

enum { FIELD_CANDIDATES = 64, FIELD_NONE = -1 };

/* The mean of a difference between two squared errors, and the mean of its square. */
struct field_saving {
    float mean, square;
};

/* A run whose value had been seen before, and two predictions from before its first job ended. */
struct field_return {
    uint32_t run_began;
    float by_own, by_recent;
    uint32_t n_others; /* jobs that have ended since its latest one */
};

struct field_candidate {
    uint32_t id;          /* a hash of the path and the view; 0 for a free place */
    uint32_t latest_cell; /* that of the latest job to arrive */
    uint32_t run_began;   /* the ordinal of the first job in a row with that cell */
    float n, error; /* the jobs that it was scored on, and the squared error of the kind's mean */
    struct field_saving over_kind, over_neighbour, over_recent;
    struct field_return returned;
    float low, high; /* its smallest and its largest recent prediction */
    uint8_t view;    /* enum field_view */
    char path[FIELD_PATH_BYTES];
};

struct field_kind {
    uint64_t hash; /* of the key */
    struct key key;
    float weight; /* its claim to a place among the kinds */
    float n, mean;
    float recent; /* the mean of the last few jobs that ended before any later arrival did */
    uint32_t newest_ended; /* the ordinal of the last of these */
    uint32_t n_sampled;    /* gives each sample its *ordinal*, from 1; it may wrap around */
    uint32_t n_instant;    /* the latest jobs in a row that have taken next to no time */
    int chosen;            /* an index into `candidates`, or FIELD_NONE */
    struct field_candidate *candidates;
    size_t n_candidates, cap;

    /* If a message has more fields than there are candidates, they take turns. */
    uint32_t n_in_turn; /* the jobs that have ended in this turn */
    uint32_t from,
        next_from; /* the fields that this turn skips, and the first that found no room, or 0 */
};

/* What a job has shown on arrival. It has one reading for each place among the kind's candidates. */
struct field_sample {
    uint64_t number, kind_hash;
    uint32_t ordinal;
    size_t n;
    struct field_reading {
        uint32_t id, cell, neighbours_cell, run_began;
    } readings[];
};

/* Returns the candidate's index, or FIELD_NONE if there is no room for it. */
int field_kind_add(struct field_kind *k, const char *path, enum field_view view);

/* Returns the hash of a value, which is never 0. It names the value's cell and its key. A missing field, {NULL, 0}, is a value
 * of its own. The hash covers the candidate, so replicas that have chosen differently do not mix their estimates. */
uint32_t field_kind_hash_value(uint64_t secret, const struct field_candidate *c, struct text value);

/* Reads all fields of a job that arrives. Returns NULL if memory is short. The caller frees the result. */
struct field_sample *field_kind_sample(struct field_kind *k, uint64_t secret,
                                       const struct job *job);

/* Scores the candidates, and may change `chosen`. */
void field_kind_learn(struct field_kind *k, const struct field_sample *sample, double duration_ms,
                      struct field_cells *cells, uint32_t most_cells);

#endif
