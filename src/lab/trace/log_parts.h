/*
 * A file falls into *parts* where its time steps against its order. They may be the logs of several workers, which are best
 * paired one by one. Or they are pages of one log, which must be merged: if page 3 follows page 1, the two form one part,
 * and a start before the gap would get an end behind it. This module tells the two cases apart.
 */
#ifndef HARBINGER_LAB_TRACE_LOG_PARTS_H
#define HARBINGER_LAB_TRACE_LOG_PARTS_H

#include "lab/trace/log_event.h"

enum { LOG_PARTS_SLOTS = 1024 };

/* The anonymous lines of a series. Two series that share a slot can only seem to have more workers. */
struct log_backlog {
    int64_t at_us;
    int64_t fall; /* by how many the open starts are below their peak */
    bool has_several_workers;
};

/* Zero it first. */
struct log_parts {
    uint64_t n_events, n_switches;
    uint32_t part;
    struct log_backlog slots[LOG_PARTS_SLOTS];
};

/* The events must come in the order of their times. */
void log_parts_add(struct log_parts *p, const struct log_event *v);

/* After all events were added: whether the parts stand for workers, as far as this event's series goes. */
bool log_parts_are_workers(const struct log_parts *p, const struct log_event *v);

#endif
