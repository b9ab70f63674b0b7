#include "core/pipeline/loops.h"

/* A step is forgotten after so many further tasks with a parent. Its successor then counts as a first one. */
enum { REMEMBERED = 4096 };

static uint64_t name_of(const struct hash_seed *of_kind, const struct job *job, const char *header)
{
    char scratch[JOB_SCRATCH_BYTES];
    struct text id = job->header(job->message, header, scratch);
    return id.n > 0 ? hash_bytes(of_kind, id.p, id.n) | 1 : 0;
}

struct loop_step loops_judge(const struct loops *l, const struct hash_seed *seed,
                             const struct job *job, struct text kind)
{
    char scratch[JOB_SCRATCH_BYTES];
    if (job->header == NULL || job->header(job->message, "parent_id", scratch).n == 0)
        return (struct loop_step){0};
    struct hash_seed of_kind = {seed->k0, hash_bytes(seed, kind.p, kind.n)};
    return (struct loop_step){name_of(&of_kind, job, "id"),
                              l->steps != NULL &&
                                  seen_has(l->steps, name_of(&of_kind, job, "parent_id"))};
}

void loops_note(struct loops *l, struct loop_step step)
{
    if (step.name != 0 && l->steps == NULL)
        l->steps = seen_new(REMEMBERED);
    if (step.name != 0 && l->steps != NULL)
        (void)seen_add(l->steps, step.name);
}

void loops_fini(struct loops *l)
{
    seen_free(l->steps);
    l->steps = NULL;
}
