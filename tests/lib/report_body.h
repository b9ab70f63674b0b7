/* Lets a pipeline learn from a JSON body, which is one report or a list of reports. */
#ifndef HARBINGER_TESTS_LIB_REPORT_BODY_H
#define HARBINGER_TESTS_LIB_REPORT_BODY_H

#include "core/pipeline/pipeline.h"
#include "core/pipeline/report.h"

struct report_call {
    struct pipeline *pipeline;
    mono_t now;
};

static inline void report_element(void *ctx, const struct report *r)
{
    const struct report_call *call = ctx;
    pipeline_report(call->pipeline, r, call->now);
}

static inline void pipeline_report_body(struct pipeline *pl, const char *body, size_t n, mono_t now)
{
    struct report_call call = {pl, now};
    report_parse(body, n, report_element, &call);
}

#endif
