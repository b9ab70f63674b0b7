#include "daemon/losses.h"

#define USUAL_TIMEOUT      (1800 * MONO_S) /* the default of intake.delivery_timeout */
#define LONGEST_TIMEOUT_MS (INT64_C(365) * 24 * 3600 * 1000)
/* The proxy looks for overdue jobs once a second. */
#define OVERRUN_LASTS (3 * MONO_S)

/* With a smaller age, jobs that are delivered after the loss could exceed it. */
bool losses_note_overrun(struct losses *h, const struct loss *why, mono_t now)
{
    if (why->kind != LOSS_CANCEL || why->unacked_for < OVERRUN_LASTS)
        return false;
    h->overrun = why->unacked_for;
    h->overrun_until = now + OVERRUN_LASTS;
    return true;
}

mono_t losses_overrun(const struct losses *h, mono_t now)
{
    return now < h->overrun_until ? h->overrun : 0;
}

/* The default of the option is only a guess, because a node can be configured otherwise. */
mono_t losses_certain_timeout(const struct losses *h, const struct queue_facts *facts,
                              struct server_version version, mono_t configured)
{
    struct queue_number of_queue = facts->consumer_timeout_ms;
    if (server_version_at_least(version, 4, 3) && facts->type == TOPOLOGY_CLASSIC)
        return 0;
    if (h->seen_timeout > 0)
        return h->seen_timeout;
    if (of_queue.is_set && server_version_at_least(version, 3, 12))
        return of_queue.value > 0 && of_queue.value <= LONGEST_TIMEOUT_MS ? of_queue.value * MONO_MS
                                                                          : 0;
    return configured != USUAL_TIMEOUT ? configured : 0;
}

enum intake_loss losses_note(struct losses *h, const struct loss *why,
                             enum topology_queue_type type, struct server_version version)
{
    /* From 4.3 on, a quorum queue also cancels a consumer that has timed out. */
    bool may_be_timeout = type != TOPOLOGY_CLASSIC && server_version_at_least(version, 4, 3);
    if (why->kind == LOSS_CANCEL)
        return may_be_timeout ? INTAKE_LOSS_MAYBE_GONE : INTAKE_LOSS_GONE;
    if (why->kind != LOSS_CHANNEL) {
        h->seen_timeout = 0; /* the next connection may reach a node with other settings */
        return INTAKE_LOSS_OTHER;
    }
    uint64_t timeout_ms = loss_timeout_ms(why);
    if (timeout_ms > 0 && timeout_ms <= LONGEST_TIMEOUT_MS)
        h->seen_timeout = (mono_t)timeout_ms * MONO_MS;
    h->forbidden = h->forbidden || why->code == 403;
    return why->code == 404 || why->code == 405 ? INTAKE_LOSS_MAYBE_GONE : INTAKE_LOSS_OTHER;
}
