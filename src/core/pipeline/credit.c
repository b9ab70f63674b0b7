#include "core/pipeline/credit.h"

enum { MOST_CREDIT = 32, PRICE = 2 };

bool credit_admit(struct credit *c, bool is_short)
{
    if (c->spent > 0)
        c->spent--;
    if (!is_short || c->spent + PRICE > MOST_CREDIT)
        return false;
    c->spent += PRICE;
    return true;
}
