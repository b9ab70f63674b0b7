#include "lab/loadgen/teach.h"

#include "config/conf.h"
#include "config/to_pipeline.h"
#include "core/pipeline/pipeline.h"
#include "core/predict/snapshot.h"
#include "io/os/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct lesson {
    const struct trace_set *set;
    const struct trace_job *job;
};

/* Those that a run's messages have, too. */
static struct text header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    const struct lesson *l = message;
    if (strcmp(name, "job_type") == 0)
        return l->set->keys.texts[l->job->key];
    if (strcmp(name, "size_hint") != 0 || l->job->size == TRACE_NO_SIZE)
        return (struct text){NULL, 0};
    int n = snprintf(scratch, JOB_SCRATCH_BYTES, "%" PRIu64, l->job->size);
    return (struct text){scratch, (size_t)n};
}

static void teach(struct pipeline *f, const struct live_stretch *s)
{
    for (size_t i = 0; i < s->from; i++) {
        struct lesson lesson = {s->set, &s->set->jobs[i]};
        struct job job = {.message = &lesson, .header = header};
        double ms = (double)lesson.job->duration_us / 1000 / s->speed;
        pipeline_learn_history(f, &job, ms, live_stretch_time(s, lesson.job));
    }
}

static int save(const struct conf *c, struct pipeline *f, const char *path, struct err *e)
{
    struct buf context = {0}, bytes = {0};
    int code = rules_snapshot_context(c, &context);
    if (code == 0)
        code = snapshot_encode(pipeline_predictor(f), context.p, 0, &bytes);
    if (code == 0)
        code = store_save(path, bytes.p, bytes.n, e);
    else
        err_set(e, code, "%s: %s", path, err_name(code));
    buf_fini(&context);
    buf_fini(&bytes);
    return code;
}

int live_teach(const struct live_stretch *s, const char *const *settings, size_t n_settings,
               const char *path, struct err *e)
{
    struct conf conf;
    struct conf_errors errors = {0};
    struct pipeline_options options;
    int code =
        conf_load(&(struct conf_from){.sets = settings, .n_sets = n_settings}, &conf, &errors);
    if (code < 0)
        return err_set(e, code, "%s", errors.line[0]);
    rules_pipeline_options(&conf, &options);
    struct pipeline *pipeline = pipeline_new(&options, e);
    if (pipeline != NULL)
        teach(pipeline, s);
    code = pipeline != NULL ? save(&conf, pipeline, path, e) : e->code;
    pipeline_free(pipeline);
    conf_fini(&conf);
    return code;
}
