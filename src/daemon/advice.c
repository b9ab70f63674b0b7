#include "daemon/advice.h"

#include "daemon/daemon_internal.h"

#define MIN_ACKS 20

const char advice_one_key[] =
    "all messages have the same key: set key.label to what tells job types apart";

/* What a worker holds beyond the job at hand can no longer be overtaken, and its time until the ack is
 * not its own. */
static bool holds_too_much(struct daemon *d)
{
    if (d->amqp_workers == NULL)
        return false;
    struct proxy_stats s = amqp_workers_stats(d->amqp_workers);
    uint64_t timed = s.timed - d->advice.timed, wide = s.wide_acks - d->advice.wide;
    d->advice.timed = s.timed;
    d->advice.wide = s.wide_acks;
    return wide >= MIN_ACKS && wide > timed;
}

/* Nothing is left to choose from, and nothing more comes. */
static bool holds_everything(const struct daemon *d)
{
    struct hb_broker_stats s;
    if (d->amqp_workers == NULL || d->intake == NULL)
        return false;
    hb_broker_stats(station_broker(backend_harbinger_station(d->harbinger)), &s);
    return s.waiting == 0 && s.in_flight > 0 && intake_is_full(d->intake);
}

static const char *large_prefetch(struct daemon *d)
{
    bool too_much = holds_too_much(d); /* each minute: it counts from the last time */
    if (holds_everything(d))
        return "workers hold all that the intake may, and nobody gets more: let them ask for a "
               "smaller prefetch or, where Celery's tasks wait for their ETA, raise intake.window "
               "and intake.window_bytes";
    return too_much ? "workers hold more than they work on: let them ask for prefetch 1, or set "
                      "proxy.max_window to what each does at once"
                    : NULL;
}

const char *daemon_how_to_report(const struct daemon *d)
{
    if (d->amqp_workers != NULL)
        return "no worker's ack tells how long its job took: start Celery's workers with -E, give "
               "others a prefetch of what they do at once (or set proxy.max_window)";
    return "no worker reports durations: publish ack reports to the exchange of reports.exchange";
}

void advice_look(struct daemon *d, mono_t now)
{
    const struct log_sink *log = &d->log.sink;
    if (!flow_advise(d->flow, now, &d->advice.flow))
        return;
    if (d->conf.mode == CONF_MODE_STATIC) /* levels by hand need no durations */
        d->advice.flow.no_reports = false;
    d->advice.large_prefetch = large_prefetch(d);
    if (d->advice.flow.no_reports)
        log_event(log, LOG_WARN, "useless.no_reports", "exchange=" LOG_Q " fix=" LOG_Q,
                  d->conf.reports.exchange, daemon_how_to_report(d));
    if (d->advice.flow.one_key)
        log_event(log, LOG_WARN, "useless.one_key", "fix=" LOG_Q, advice_one_key);
    if (d->advice.large_prefetch != NULL)
        log_event(log, LOG_WARN, "useless.large_prefetch", "fix=" LOG_Q, d->advice.large_prefetch);
}
