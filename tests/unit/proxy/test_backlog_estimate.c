/* What the proxy tells the verdict on its queue's health. queue/test_health_check.c shows what the verdict makes of that. */
#include "lib/testmain.h"
#include "proxy/proxy_internal.h"
#include "queue/backlog_estimate.h"

#include <string.h>

static struct proxy proxy;
static struct backlog_estimate backlog_estimate;

static void begin(void)
{
    proxy = (struct proxy){0};
}

static const struct backlog_estimate *described(enum hold_obstacle obstacle)
{
    proxy.steering.hold.decision.obstacle = obstacle;
    proxy_describe_health(&proxy, &backlog_estimate);
    return &backlog_estimate;
}

START_TEST(the_order_is_not_missed_if_the_operator_has_asked_for_that)
{
    begin();
    ck_assert(!described(HOLD_NO_OBSTACLE)->misses_order);
    ck_assert(described(HOLD_FOREIGN)->misses_order);
    memcpy(proxy.queue.limited, "full", sizeof "full");
    ck_assert(described(HOLD_NO_OBSTACLE)->misses_order);
    ck_assert(!described(HOLD_BYPASS)->misses_order);
    ck_assert(!described(HOLD_DRAIN)->misses_order);
    ck_assert(described(HOLD_RULE)->misses_order);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_order_is_not_missed_if_the_operator_has_asked_for_that,

                                  NULL};
    return suite_of("backlog_estimate", tests);
}
