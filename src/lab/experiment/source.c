/* The jobs of a trace, as the simulator reads them. */
#include "lab/experiment/simulate.h"

void simulate_input_fini(struct simulate_input *in)
{
    trace_set_fini(&in->set);
}

static int next(void *ctx, struct sim_job *out, struct err *e)
{
    struct simulate_source *s = ctx;
    struct trace_job job;
    if (s->reader == NULL) {
        if (s->at == s->in->set.n)
            return 0;
        job = s->in->set.jobs[s->at++];
    } else {
        int got = trace_next(s->reader, &job, e);
        if (got <= 0)
            return got;
    }
    *out = (struct sim_job){
        .arrival_us = job.arrival_us,
        .duration_us = job.duration_us,
        .size = job.size == TRACE_NO_SIZE ? SIM_NO_SIZE : job.size,
        .key = job.key,
        .producer = job.producer == TRACE_NO_PRODUCER ? SIM_NO_PRODUCER : job.producer,
        .tenant = job.tenant == TRACE_NO_TENANT ? SIM_NO_TENANT : job.tenant,
        .fields = job.fields,
    };
    return 1;
}

static int to_first(void *ctx, struct err *e)
{
    struct simulate_source *s = ctx;
    s->at = 0;
    return s->reader != NULL ? trace_rewind(s->reader, e) : 0;
}

static struct text key(void *ctx, uint32_t i)
{
    const struct simulate_source *s = ctx;
    return s->reader != NULL ? trace_key(s->reader, i) : s->in->set.keys.texts[i];
}

static struct text producer(void *ctx, uint32_t i)
{
    const struct simulate_source *s = ctx;
    return s->reader != NULL ? trace_producer(s->reader, i) : s->in->set.producers.texts[i];
}

static struct text fields(void *ctx, uint32_t row)
{
    const struct simulate_source *s = ctx;
    return field_rows_get(s->reader != NULL ? trace_field_rows(s->reader) : &s->in->set.field_rows,
                          row);
}

struct text simulate_source_tenant(const struct simulate_source *s, uint32_t tenant)
{
    return s->reader != NULL ? trace_tenant(s->reader, tenant)
                             : s->in->set.tenants.texts[tenant - 1];
}

int simulate_source_open(struct simulate_source *s, const struct simulate_input *in, struct err *e)
{
    *s = (struct simulate_source){.in = in, .source = {s, next, to_first, key, producer, fields}};
    return in->path != NULL ? trace_open(&s->reader, in->path, e) : 0;
}

void simulate_source_close(struct simulate_source *s)
{
    if (s->reader != NULL)
        trace_close(s->reader);
    s->reader = NULL;
}
