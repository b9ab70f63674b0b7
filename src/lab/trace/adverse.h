/*
 * What a trace may turn into for those who learn from it: durations that keys say nothing about, and
 * keys that suddenly mean something else.
 */
#ifndef HARBINGER_LAB_TRACE_ADVERSE_H
#define HARBINGER_LAB_TRACE_ADVERSE_H

#include "lab/trace/set.h"

/* Deals the durations out to the jobs again: the work is the same, the keys say nothing about it. */
void trace_shuffle(struct trace_set *s, uint64_t seed);

/* From `share` (0..1) of the span on, keys swap: the one with the shortest jobs on average is called
 * what the one with the longest was called before, with that one's producer, and so on. The jobs are in
 * order. 0, or ERR_NOMEM with nothing changed. */
int trace_flip(struct trace_set *s, double share) MUST_CHECK;

#endif
