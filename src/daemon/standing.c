#include "daemon/standing.h"

#include "base/num.h"
#include "config/step_aside.h"

#include <string.h>

/* After an outage, the daemon and the workers reconnect at about the same time. */
#define PASS_WHEN_DOWN_FOR (30 * MONO_S)

#define USUAL_TIMEOUT      (1800 * MONO_S) /* the default of intake.delivery_timeout */
#define LONGEST_TIMEOUT_MS (INT64_C(365) * 24 * 3600 * 1000)

/* The default of the option is only a guess, because a node can be configured otherwise. */
static mono_t certain_timeout(const struct standing_view *v)
{
    struct queue_number of_queue = v->facts->consumer_timeout_ms;
    mono_t configured = v->conf->intake.delivery_timeout;
    if (server_version_at_least(v->version, 4, 3) && v->facts->type == TOPOLOGY_CLASSIC)
        return 0;
    if (v->history->seen_timeout > 0)
        return v->history->seen_timeout;
    if (of_queue.is_set && server_version_at_least(v->version, 3, 12))
        return of_queue.value > 0 && of_queue.value <= LONGEST_TIMEOUT_MS ? of_queue.value * MONO_MS
                                                                          : 0;
    return configured != USUAL_TIMEOUT ? configured : 0;
}

struct standing standing_of(const struct standing_view *v, mono_t now)
{
    const struct standing_history *h = v->history;
    struct standing s = {.consumer_timeout = certain_timeout(v)};
    static char reason[STEP_ASIDE_BYTES];
    if (v->conf->backend == CONF_BACKEND_HARBINGER) {
        s.aside = queue_unkept_rule(v->facts, v->version);
        if (s.aside == NULL)
            s.aside = queue_step_aside_reason(v->conf, v->facts, v->version, reason);
    }
    bool is_long_down = h->down_since != 0 && now - h->down_since >= PASS_WHEN_DOWN_FOR;
    s.passes = s.aside != NULL || v->in_doubt || h->forbidden || (is_long_down && !v->has_jobs);
    return s;
}

/* "... timed out. Timeout value used: 1800000 ms. ..." */
static mono_t timeout_in(const char *text)
{
    static const char before[] = "Timeout value used: ";
    const char *at = strstr(text, before);
    uint64_t ms;
    if (at == NULL)
        return 0;
    at += sizeof before - 1;
    size_t n = strspn(at, "0123456789");
    if (strncmp(at + n, " ms", 3) != 0 || num_parse_u64(at, n, &ms) < 0 || ms > LONGEST_TIMEOUT_MS)
        return 0;
    return (mono_t)ms * MONO_MS;
}

enum intake_loss standing_note_loss(struct standing_history *h, const struct loss *why,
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
    if (why->code == 406 && timeout_in(why->text) > 0)
        h->seen_timeout = timeout_in(why->text);
    h->forbidden = h->forbidden || why->code == 403;
    return why->code == 404 || why->code == 405 ? INTAKE_LOSS_MAYBE_GONE : INTAKE_LOSS_OTHER;
}

void standing_note_state(struct standing_history *h, bool is_consumed, mono_t now)
{
    if (is_consumed)
        h->forbidden = false;
    if (is_consumed || h->down_since == 0)
        h->down_since = is_consumed ? 0 : now;
}
