#include "lab/loadgen/ledger.h"

#include "io/os/clock.h"

#include <sys/mman.h>

static size_t bytes(size_t n)
{
    return sizeof(struct ledger) + n * sizeof(struct ledger_entry);
}

struct ledger *ledger_new(size_t n)
{
    struct ledger *l =
        mmap(NULL, bytes(n), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (l == MAP_FAILED)
        return NULL;
    l->n = n;
    return l;
}

void ledger_free(struct ledger *l)
{
    if (l != NULL)
        munmap(l, bytes(l->n));
}

mono_t ledger_ready(struct ledger *l)
{
    atomic_fetch_add(&l->n_ready, 1);
    while (atomic_load(&l->starts_at) == 0)
        clock_sleep_until(clock_now() + 5 * MONO_MS);
    return atomic_load(&l->starts_at);
}
