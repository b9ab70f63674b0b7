#include "queue/intake/dead_jobs.h"

#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"

/* On a first delivery, the header is that of another queue. */
static double count_returns(const struct props *props, bool redelivered)
{
    struct header h;
    double count;
    bool is_told = redelivered && props_header(props, text_of("x-delivery-count"), &h) &&
                   header_number(&h, &count);
    return is_told ? count : 0;
}

enum job_fate job_fate_of(const struct message *m, bool redelivered, const char *intake,
                          uint64_t work_deliveries)
{
    if (!is_back_exchange(message_exchange(m)))
        return FATE_ALIVE;
    /* A tool that replays dead letters publishes them to the exchange in their x-death. Their latest death was in the intake. */
    struct props props = message_props(m);
    struct latest_death latest;
    if (!deaths_latest(&props, &latest) || text_is(latest.queue, intake))
        return FATE_ALIVE;
    if (!text_is(latest.reason, "delivery_limit"))
        return FATE_DEAD;
    double returns = count_returns(&props, redelivered);
    bool is_counted = !redelivered || returns > 0;
    return is_counted && returns < (double)latest.count * (double)work_deliveries ? FATE_WORN_DOWN
                                                                                  : FATE_ALIVE;
}
