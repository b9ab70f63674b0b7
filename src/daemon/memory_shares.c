#include "daemon/memory_shares.h"

#include "base/num.h"

/* What an idle queue wants, so that its first jobs need not wait for the next round. */
#define LEAST_WISH (UINT64_C(256) << 10)

static uint64_t wish_of(const struct memory_claim *c, bool everything)
{
    uint64_t twice = maximum(2 * c->held, LEAST_WISH);
    return everything ? c->most : minimum(twice, c->most);
}

/* Hands out `left` in equal parts to the claims that wish for more, and returns the rest. */
static uint64_t fill(struct memory_claim *claims, size_t n, uint64_t left, bool everything)
{
    for (;;) {
        size_t n_wishing = 0;
        for (size_t i = 0; i < n; i++)
            n_wishing += claims[i].share < wish_of(&claims[i], everything);
        if (n_wishing == 0 || left < n_wishing)
            return left;
        uint64_t part = left / n_wishing;
        for (size_t i = 0; i < n; i++) {
            uint64_t more = minimum(part, wish_of(&claims[i], everything) - claims[i].share);
            claims[i].share += more;
            left -= more;
        }
    }
}

void memory_divide(struct memory_claim *claims, size_t n, uint64_t budget)
{
    for (size_t i = 0; i < n; i++)
        claims[i].share = 0;
    fill(claims, n, fill(claims, n, budget, false), true);
}
