/* Gathers the facts for core/spill/crowds.h from the simulated backlog, and remembers who owns each lane. */
#ifndef HARBINGER_LAB_SIM_CROWDING_H
#define HARBINGER_LAB_SIM_CROWDING_H

#include "core/spill/crowds.h"
#include "lab/sim/backlog.h"

/* Whether the run has fair share or a limit for a kind. */
bool sim_has_crowds(const struct backlog *b);

/* `from` is the job's lane, or SPILL_NOWHERE for the intake. */
struct crowd_job sim_crowd_job(const struct backlog *b, const struct sim_job *job, unsigned from);

/* Returns what crowds_choose does. */
unsigned sim_crowd_choose(const struct backlog *b, const struct crowd_job *job);

/* Call it before the job enters the lane. */
void sim_crowd_claim(struct backlog *b, unsigned lane, const struct crowd_job *job);

#endif
