/*
 * Divides one memory budget among the queues. A queue may double what it holds with each round, as long as the others
 * leave room. When memory is short, queues that want little get all they want, and the others get equal shares. So a
 * flooded queue cannot crowd out another. The module is pure.
 */
#ifndef HARBINGER_DAEMON_MEMORY_SHARES_H
#define HARBINGER_DAEMON_MEMORY_SHARES_H

#include <stddef.h>
#include <stdint.h>

struct memory_claim {
    uint64_t held;  /* bytes of jobs that the queue holds now */
    uint64_t most;  /* its own limit */
    uint64_t share; /* the result */
};

/* The shares add up to at most `budget`. */
void memory_divide(struct memory_claim *claims, size_t n, uint64_t budget);

#endif
