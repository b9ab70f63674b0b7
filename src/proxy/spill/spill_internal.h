/* What spill.c, which has the lanes and their life cycle, shares with divert.c, which sends jobs to them. */
#ifndef HARBINGER_PROXY_SPILL_SPILL_INTERNAL_H
#define HARBINGER_PROXY_SPILL_SPILL_INTERNAL_H

#include "core/spill/crowds.h"
#include "queue/intake/spilling.h"
#include "proxy/spill/spill.h"
#include "proxy/spill/store.h"

struct lane {
    struct spill *spill;
    unsigned index;
    struct intake *reader; /* NULL until the lane has had a job */
    struct copier *writer; /* the same, for a job from this daemon */
    mono_t
        newest_at; /* as in struct spill_lane; for a paused kind, of the latest job that came back */
    mono_t oldest_at;     /* the arrival of the first job that came back in this mode; else 0 */
    uint32_t own_readers; /* the most consumers that `reader` has had since the previous count */
    bool has_other_reader;
    uint64_t owner;    /* as in struct crowd_lane */
    double mean_ms;    /* of the estimates of its recent jobs; 0 if none has passed */
    uint64_t received; /* the reader's count, as far as it is subtracted from `ready` */
};

struct spill {
    struct spill_options o;
    struct intake *intake;
    struct store store;
    struct lane lanes[SPILL_QUEUES];
    struct event *pump; /* offers the jobs that had to wait */
    bool must_pump, draining;
    uint64_t window_bytes;
    uint32_t n_unconfirmed;
    uint64_t n_published, n_put_aside;
    /* Sets of the lanes of paused kinds, like store.paused. */
    unsigned swept;   /* no older job of their kind waits in the backend, so new ones may enter */
    unsigned resting; /* they are not read */
    double mean_bytes;
    mono_t counted_at;
    enum spill_mode mode;
    mono_t mode_since;
    struct intake_order order; /* of the lanes' readers */

    mono_t
        purged_at; /* jobs that arrived until then are dropped; 0 after the spill queues are purged */
    bool purge_is_sent;
    unsigned n_settled_counts; /* in a row during the purge, with no job under way */
    char problem[600];
};

static inline bool spill_restores(const struct spill *s)
{
    return s->mode == SPILL_RESTORES || s->mode == SPILL_RESTORES_UNREAD;
}

/* spill.c */

/* Creates the lane's reader and writer. Returns false if memory is short. */
bool spill_open_lane(struct lane *lane);
/* Brings the lane's count and the backlog up to date. */
void spill_count(struct spill *s);
void spill_pump_soon(struct spill *s);

/* crowding.c */

/* Whether there is fair share or a limit, so that the lanes of core/spill/crowds.h are needed. */
bool spill_has_crowds(const struct spill *s);
struct crowd_job crowding_judge(const struct spill *s, const struct job *job,
                                const struct decision *decision, unsigned from);
unsigned crowding_choose(const struct spill *s, const struct crowd_job *job);
/* Call it before the job goes to the lane, and for a job that comes from it. */
void crowding_claim(struct spill *s, unsigned lane, const struct crowd_job *job);

/* divert.c */

/* The callbacks of a lane's reader, whose context is the lane. */
enum intake_turn lane_divert(void *ctx, struct delivery *d, const struct job *job, mono_t now);
bool lane_would_move(void *ctx, struct delivery *d, const struct job *job, mono_t now);
/* Spills the jobs of paused kinds that wait in the backend, and the jobs that have no place in the window or in a quota. */
void spill_clear_overflow(struct spill *s);
/* The lane's jobs that have not started. */
uint64_t lane_length(const struct lane *lane);
bool lane_has_backlog(const struct lane *lane);
/* Why the queue's mode or rules forbid spilling, or NULL. */
const char *spill_forbidden(const struct spill *s);

#endif
