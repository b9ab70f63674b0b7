/*
 * Reads the usual bodies of reports without building a tree, which would cost more than forwarding the jobs.
 *
 * A usual body is an object or a list of objects. Each has only the members of report.h, and none twice. Strings are printable
 * ASCII without escapes, and numbers have neither a sign nor an exponent. report.c gives any other body to jansson.
 */
#ifndef HARBINGER_CORE_PIPELINE_REPORT_SCAN_H
#define HARBINGER_CORE_PIPELINE_REPORT_SCAN_H

#include "base/text.h"

/* The members as they are written, strings without their quotes. An absent one is {NULL, 0}. */
struct report_members {
    struct text id, key, outcome, queue, duration_ms, ended_ago_ms;
};

typedef void report_scan_fn(void *ctx, const struct report_members *m);

/* Calls `fn` for each object. Returns false, without any call, unless the whole body is a usual one. */
bool report_scan(struct text body, report_scan_fn *fn, void *ctx);

/* Returns the value of a numeric member, or 0 if it is absent. */
double report_scan_number(struct text member);

#endif
