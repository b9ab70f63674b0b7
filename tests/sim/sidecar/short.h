/*
 * The short worker in the simulation.
 *
 *   short_role.c      the worker packages' rule for their two roles
 *   short_stories.c   the stories, and the short queue's rules
 *   short_promises.c  what must hold, besides all other invariants
 *   short_gain.h      what `harbinger gain` must say about it
 */
#ifndef HARBINGER_TESTS_SIM_SIDECAR_SHORT_H
#define HARBINGER_TESTS_SIM_SIDECAR_SHORT_H

#include "sim/sidecar/site.h"

/* A time of 0 means never. */
struct short_role {
    bool has_twin, is_short;
    bool shows_jobs; /* the latest answer about the short queue */
    mono_t open_at, drains_since, ordinary_until;
};

struct short_site {
    struct rabbit queue, marker;
    bool exists;
    struct short_role roles[MAX_WORKERS];

    /* What the story sets. */
    mono_t from;          /* the daemons have learned the kinds by then */
    mono_t differs_from;  /* a policy governs only the short queue */
    mono_t hindered_from; /* for good, the daemons can know that they must not keep a slot */
    bool must_tell;       /* and that is a problem */
    bool may_tell;
    mono_t life;       /* the expiration of every third job from `from` on */
    double wait_ratio; /* of the short jobs' mean wait to that without a short worker; or 0 */

    /* What the promises add up. */
    mono_t idle_since[MAX_WORKERS];
    mono_t consumed_at, served_at; /* the short queue had a worker; it was empty or has shrunk */
    mono_t daemon_since;
    unsigned n_ready;
    bool has_told;
};

/* short_role.c */

/* A short worker has subscribed to the intake. */
void short_role_begin(struct world *w, struct worker *k);

/* short_stories.c */

void short_make_story(struct world *w);
/* Call it when the jobs have their contents. */
void short_complete_jobs(struct world *w);
/* Gives the short queue the work queue's rules. */
void short_follow_rules(struct world *w);
/* Plays the seed again, with ordinary workers in place of the short ones. The result lasts until the next call. */
const struct world *short_play_control(const struct world *w);

/* short_promises.c */

void check_short_now(struct world *w);
/* A worker gets this delivery. */
void check_short_delivery(struct world *w, const struct checkout *d);
void check_short_end(struct world *w);

#endif
