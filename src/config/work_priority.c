#include "config/work_priority.h"
#include "base/num.h"
#include "io/amqp/header_names.h"
#include <string.h>

/* RabbitMQ recommends priorities up to 10, so these ranks are kept apart before any levels are. */
enum { COMMON_RANKS = 11 };

/* Each priority of a classic queue costs RabbitMQ time. A new one gets more only to keep ranks or tiers apart. */
enum { MOST_NEW_SLOTS = 3 * COMMON_RANKS };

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

unsigned work_slots(const struct work_view *v)
{
    bool known =
        v->work->arguments_known || v->work->max_priority > 0 || v->work->type == TOPOLOGY_QUORUM;
    return 1U + (known ? queue_priorities_of(v->work, v->version).highest
                       : conf_highest_priority(v->conf));
}

/* ---- bands ---- */

struct bands {
    unsigned n_slots, n_ranks;
    unsigned n_levels; /* of all tiers together */
    unsigned standard; /* the rank of a job without a priority */
    unsigned n_usual;  /* 1 if that is rank 0, and otherwise 2 */
};

static struct bands bands_of(const struct work_view *v, unsigned n_slots, unsigned n_levels)
{
    struct queue_priorities intake = work_intake_priorities(v);
    unsigned standard = queue_priority_rank(intake, -1);
    return (struct bands){n_slots, intake.highest + 1U, n_levels, standard, standard > 0 ? 2 : 1};
}

static bool is_scarce(struct bands b)
{
    return b.n_ranks > 1 && b.n_ranks * b.n_levels > b.n_slots;
}

static unsigned slots_beyond(struct bands b, unsigned n)
{
    return b.n_slots > n ? b.n_slots - n : 0;
}

/* The slots of a usual rank while slots are scarce. A classic intake has priorities because producers use them.
 * A quorum queue has them in any case, so it keeps two levels even if ranks must then share a slot. */
static unsigned usual_width(const struct work_view *v, struct bands b)
{
    unsigned width = 1 + slots_beyond(b, minimum(b.n_ranks, COMMON_RANKS)) / b.n_usual;
    return minimum(maximum(width, v->intake->max_priority > 0 ? 1 : 2), b.n_levels);
}

bool work_wants_tiers(const struct work_view *v)
{
    return v->conf->fair.tenant.n > 0 && conf_obstacle_to_tiers(v->conf) == NULL &&
           !v->intake->single_active;
}

bool work_has_tiers(const struct work_view *v)
{
    if (!work_wants_tiers(v))
        return false;
    struct bands plain = bands_of(v, work_slots(v), v->conf->levels), b = plain;
    b.n_levels *= N_TIERS;
    if (!is_scarce(b))
        return b.n_levels <= b.n_slots;
    bool costs_no_level = is_scarce(plain) || plain.n_levels == 1;
    return costs_no_level && usual_width(v, b) == b.n_levels;
}

static struct bands existing_bands(const struct work_view *v)
{
    unsigned n_levels = v->intake->single_active ? 1 : work_level_slots(v->conf);
    return bands_of(v, work_slots(v), work_has_tiers(v) ? N_TIERS * n_levels : n_levels);
}

bool work_is_usual(const struct work_view *v, int64_t producer)
{
    struct queue_priorities intake = work_intake_priorities(v);
    uint8_t rank = queue_priority_rank(intake, producer);
    return rank == 0 || rank == queue_priority_rank(intake, -1);
}

bool work_lacks_bands(const struct work_view *v, bool all_ranks)
{
    struct bands b = existing_bands(v);
    return is_scarce(b) && (all_ranks || usual_width(v, b) < minimum(b.n_levels, b.n_slots) ||
                            v->intake->max_priority >= b.n_slots);
}

unsigned work_new_max_priority(const struct work_view *v)
{
    const struct conf *c = v->conf;
    struct bands b = bands_of(v, UINT8_MAX + 1, c->work.priorities.n > 0 ? 1 : work_level_slots(c));
    unsigned width = work_wants_tiers(v) ? N_TIERS * b.n_levels : b.n_levels;
    unsigned scarce = maximum(b.n_ranks + b.n_usual * (width - 1), MOST_NEW_SLOTS);
    unsigned wanted = b.n_ranks * b.n_levels <= MOST_NEW_SLOTS ? b.n_ranks * width : scarce;
    unsigned n_slots = minimum(wanted, b.n_slots);
    return maximum(n_slots - 1, conf_highest_priority(c));
}

/* From the bottom: the band of rank 0, a slot for each rank below the standard one, that rank's band, and
 * a slot for each higher rank. The ranks between the bands give way so that a slot is left above both.
 * The result can exceed the highest slot. */
static unsigned scarce_slot(struct bands b, unsigned width, unsigned rank, unsigned height)
{
    unsigned top = width - 1, step = minimum(height, top);
    unsigned distance =
        minimum(b.standard, slots_beyond(b, 2 * width)); /* from `top` to the second band */
    if (rank == 0)
        return step;
    if (rank < b.standard)
        return top + (distance > 0 ? minimum(rank, distance - 1) : 0);
    unsigned first = b.standard > 0 ? top + distance : 0;
    return first + (rank == b.standard ? step : top + rank - b.standard);
}

uint8_t work_priority(const struct work_view *v, unsigned level, int64_t producer)
{
    return work_priority_in(v, TIER_BOTTOM, level, producer);
}

uint8_t work_priority_in(const struct work_view *v, enum tier tier, unsigned level,
                         int64_t producer)
{
    const struct conf *c = v->conf;
    struct bands b = existing_bands(v);
    unsigned configured = conf_priority(c, v->intake->single_active ? c->levels - 1 : level);
    if (c->work.priorities.n > 0 && (work_orders_levels(v) || b.n_ranks == 1))
        return (uint8_t)configured;
    unsigned height = v->intake->single_active ? 0 : n_priorities_below(c, configured);
    if (b.n_levels > c->levels)
        height += tier * c->levels;
    unsigned rank = queue_priority_rank(work_intake_priorities(v), producer);
    unsigned slot = is_scarce(b)
                        ? minimum(scarce_slot(b, usual_width(v, b), rank, height), b.n_slots - 1)
                        : (rank * b.n_slots + b.n_ranks - 1) / b.n_ranks + height;
    struct queue_priorities work = queue_priorities_of(v->work, v->version);
    return (uint8_t)(work.kind == PRIORITIES_TWO && slot > 0 ? work.standard + 1U : slot);
}

unsigned work_last_merged_level(const struct work_view *v)
{
    unsigned level = 0;
    while (level + 1 < v->conf->levels &&
           work_priority(v, level + 1, -1) == work_priority(v, 0, -1))
        level++;
    return level;
}

unsigned work_rationed_level(const struct work_view *v, struct credit *credit, unsigned level,
                             int64_t producer)
{
    unsigned last = v->conf->levels - 1;
    if (queue_priorities_of(v->work, v->version).kind != PRIORITIES_TWO ||
        v->conf->work.priorities.n > 0 || !work_is_usual(v, producer))
        return level;
    bool overtakes = work_priority(v, level, producer) > work_priority(v, last, producer);
    return credit_admit(credit, overtakes) || !overtakes ? level : last;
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
