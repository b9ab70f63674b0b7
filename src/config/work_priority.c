#include "config/work_priority.h"
#include "base/num.h"
#include "io/amqp/header_names.h"
#include <string.h>

/* Each priority of a classic queue costs RabbitMQ time. This many hold three levels for an intake with
 * x-max-priority 10, the highest value that RabbitMQ recommends. */
enum { MOST_NEW_SLOTS = 33 };

struct queue_priorities work_intake_priorities(const struct work_view *v)
{
    if (v->conf->work.respect_priority != CONF_RESPECT_AUTO)
        return (struct queue_priorities){PRIORITIES_NONE, 0, 0};
    return queue_priorities_of(v->intake, v->version);
}

/* The number of different configured priorities below `bound`. */
static unsigned n_priorities_below(const struct conf *c, unsigned bound)
{
    unsigned n = 0;
    for (unsigned level = 0; level < c->levels; level++) {
        bool counts = conf_priority(c, level) < bound;
        for (unsigned earlier = 0; counts && earlier < level; earlier++)
            counts = conf_priority(c, earlier) != conf_priority(c, level);
        n += counts;
    }
    return n;
}

unsigned work_level_slots(const struct conf *c)
{
    return n_priorities_below(c, UINT8_MAX + 1);
}

bool work_orders_levels(const struct work_view *v)
{
    return v->conf->mode != CONF_MODE_SHADOW && !v->intake->single_active;
}

/* A classic intake has priorities because producers use them. A quorum queue has them in any case. */
bool work_has_ranks(const struct work_view *v, unsigned n_ranks_seen)
{
    return work_intake_priorities(v).highest > 0 &&
           (v->intake->max_priority > 0 || n_ranks_seen > 1);
}

unsigned work_slots(const struct work_view *v)
{
    bool known =
        v->work->arguments_known || v->work->max_priority > 0 || v->work->type == TOPOLOGY_QUORUM;
    return 1U + (known ? queue_priorities_of(v->work, v->version).highest
                       : conf_highest_priority(v->conf));
}

unsigned work_new_max_priority(const struct work_view *v)
{
    unsigned n_ranks = work_intake_priorities(v).highest + 1U;
    unsigned most = maximum(n_ranks, MOST_NEW_SLOTS);
    unsigned wanted = n_ranks * (v->conf->work.priorities.n > 0 ? 1 : work_level_slots(v->conf));
    unsigned highest = minimum(wanted, most) - 1;
    return maximum(highest, conf_highest_priority(v->conf));
}

/* The slot at `height` within band number `band` of `n_bands`. Spare slots go to the low bands, which
 * usually have most of the jobs. */
static unsigned slot_in_band(unsigned n_slots, unsigned band, unsigned n_bands, unsigned height)
{
    if (n_bands > n_slots)
        return band * n_slots / n_bands;
    unsigned first = (band * n_slots + n_bands - 1) / n_bands;
    unsigned last = ((band + 1) * n_slots + n_bands - 1) / n_bands - 1;
    return first + height < last ? first + height : last;
}

static uint8_t priority_of_slot(const struct work_view *v, unsigned slot)
{
    struct queue_priorities p = queue_priorities_of(v->work, v->version);
    return (uint8_t)(p.kind == PRIORITIES_TWO && slot > 0 ? p.standard + 1U : slot);
}

static unsigned n_seen_below(const struct work_ranks *ranks, unsigned rank)
{
    unsigned n = 0;
    for (unsigned r = 0; r < rank; r++)
        n += ranks->seen[r];
    return n;
}

uint8_t work_priority(const struct work_view *v, struct work_ranks *ranks, unsigned level,
                      int64_t producer)
{
    const struct conf *c = v->conf;
    struct queue_priorities intake = work_intake_priorities(v);
    unsigned rank = queue_priority_rank(intake, producer), n_ranks = intake.highest + 1U;
    unsigned n_slots = work_slots(v);
    ranks->n += !ranks->seen[rank];
    ranks->seen[rank] = true;

    bool one_level = !work_orders_levels(v);
    unsigned configured = conf_priority(c, v->intake->single_active ? c->levels - 1 : level);
    if (c->work.priorities.n > 0 && !(one_level && work_has_ranks(v, ranks->n)))
        return (uint8_t)configured;
    unsigned height = n_priorities_below(c, configured);
    if (n_ranks > 1 && n_ranks * (one_level ? 1 : work_level_slots(c)) <= n_slots)
        return priority_of_slot(v, slot_in_band(n_slots, rank, n_ranks, height));
    if (n_ranks > 1 && ranks->n > 1)
        return priority_of_slot(v,
                                slot_in_band(n_slots, n_seen_below(ranks, rank), ranks->n, height));
    return priority_of_slot(v, height);
}

int64_t work_producer_priority(const struct props *props)
{
    int64_t priority = props_number(props, PROP_PRIORITY);
    struct text t = props_header_text(props, text_of(X_HARBINGER_PRIORITY));
    const char *slash = t.n > 0 ? memchr(t.p, '/', t.n) : NULL;
    size_t n = slash != NULL ? (size_t)(slash - t.p) : 0;
    uint64_t producer, given;
    if (slash == NULL || priority < 0 || num_parse_u64(t.p, n, &producer) < 0 ||
        num_parse_u64(slash + 1, t.n - n - 1, &given) < 0)
        return priority;
    return given == (uint64_t)priority && producer <= UINT8_MAX ? (int64_t)producer : priority;
}
