#include "lab/trace/log_parts.h"

/* In the order of time, workers take turns every few lines, and pages only after many more than this. */
enum { LINES_PER_TURN = 32 };

/* A killed job leaves its start open for good, so many open starts prove nothing. But with one worker, their number never
 * falls by two. */
static bool has_several_workers(const struct log_backlog *b)
{
    return b->has_several_workers || b->fall >= 2;
}

void log_parts_add(struct log_parts *p, const struct log_event *v)
{
    p->n_events++;
    p->n_switches += v->part != p->part;
    p->part = v->part;
    if (!log_event_is_anonymous(v))
        return;
    struct log_backlog *b = &p->slots[v->series % LOG_PARTS_SLOTS];
    if (v->at_us != b->at_us) /* the order within an instant is unknown */
        *b = (struct log_backlog){v->at_us, b->fall > 0 ? b->fall : 0, has_several_workers(b)};
    b->fall += v->event == JOB_LINE_BEGAN ? -1 : 1;
}

bool log_parts_are_workers(const struct log_parts *p, const struct log_event *v)
{
    return p->n_switches * LINES_PER_TURN >= p->n_events &&
           (!log_event_is_anonymous(v) ||
            has_several_workers(&p->slots[v->series % LOG_PARTS_SLOTS]));
}
