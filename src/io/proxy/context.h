/* What the sessions of one server share. */
#ifndef HARBINGER_IO_PROXY_CONTEXT_H
#define HARBINGER_IO_PROXY_CONTEXT_H

#include "base/heap.h"
#include "base/list.h"
#include "base/mono.h"
#include "io/proxy/runtimes.h"
#include "io/proxy/server.h"
#include "io/proxy/service.h"

#include <stdbool.h>
#include <stdint.h>

struct world {
    struct proxy_options options; /* with the defaults filled in */
    struct proxy_station station;
    struct proxy_stats stats;
    mono_t now;        /* of this turn: whoever calls a session sets it first */
    struct heap ready; /* proxy_consumer.ready: who could take a message, the next one on top */
    uint64_t n_turns;
    struct list
        returning; /* chan.returning: who has returned something, the first to be decided first */
    struct list asking; /* chan.asking: whose basic.get is not answered yet, the first one first */
    struct list dirty;  /* session.dirty: who has something to be sent, or an end to come to */
    uint64_t n_numbers;
    struct runtimes runtimes;
    bool used; /* the station was, in this turn */
    bool shut;
};

void world_init(struct world *w, const struct proxy_options *o, const struct proxy_station *s);
void world_fini(struct world *w);

/* Another number for the station: see proxy_station.pull. */
uint64_t world_number(struct world *w);

/* Gives waiting messages to those who are ready, in turn. True when more could be done at once: so
 * many were given that others should have their turn now. */
bool world_pump(struct world *w);

/* Answers each basic.get that waits for a station that wakes, as soon as there is a message, or is none.
 * The time of the next look; MONO_NEVER. */
mono_t world_answer_gets(struct world *w);

/* Decides what was returned long enough ago. The time of the next decision; MONO_NEVER. */
mono_t world_end_returns(struct world *w);

#endif
