#include "core/pipeline/credit.h"

enum { MOST_CREDIT = 32, PRICE = 2 };

bool credit_admit(struct credit *c, bool is_short)
{
    if (!is_short)
        c->newest_long = c->n_published + 1;
    if (c->newest_long == 0)
        return true;
    c->saved += c->saved < MOST_CREDIT;
    if (!is_short || c->saved < PRICE) {
        c->newest_normal = c->n_published + 1;
        return false;
    }
    c->saved -= PRICE;
    return true;
}

void credit_reported(struct credit *c, uint64_t number)
{
    if (number == c->newest_long || number == c->newest_normal)
        c->newest_long = c->saved = 0;
}
