#include "core/intake/batch.h"

/* A job that follows another this closely belongs to its batch. */
#define SAME_BATCH MONO_MS

/* The wait counts from the latest publish and not from the job's arrival. So a job after a pause of BATCH_EVERY goes
 * at once, and later arrivals cannot prolong the wait of the first. */
mono_t batch_due_at(const struct batch_facts *f, mono_t now)
{
    if (f->backlog < BATCH_BACKLOG || now - f->counted_at >= BATCH_TRUST ||
        f->n_waiting >= BATCH_JOBS || now - f->published_at < SAME_BATCH)
        return now;
    return mono_max(now, f->published_at + BATCH_EVERY);
}

bool batch_wants_count(const struct batch_facts *f, mono_t now)
{
    return f->backlog >= BATCH_BACKLOG && now - f->published_at < BATCH_EVERY &&
           now - f->counted_at >= BATCH_TRUST - 2 * BATCH_EVERY;
}
