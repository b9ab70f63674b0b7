/* What the proxy tells the verdict on its queue's health. queue/test_checkup.c shows what the verdict makes of that. */
#include "lib/testmain.h"
#include "proxy/proxy_internal.h"
#include "queue/stock.h"

#include <string.h>

static struct queue_facts work;
static struct proxy proxy;
static struct stock stock;

static void begin(void)
{
    work = (struct queue_facts){0};
    proxy = (struct proxy){.queue.topology.work_facts = &work};
}

static const struct stock *described(enum hold_obstacle obstacle)
{
    proxy.steering.hold.decision.obstacle = obstacle;
    proxy_describe_health(&proxy, &stock);
    return &stock;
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

START_TEST(a_work_queue_whose_node_is_down_counts_only_if_workers_name_it)
{
    begin();
    work.away = true;
    ck_assert(!described(HOLD_NO_OBSTACLE)->is_work_away);
    proxy.stand_in_losses = 1;
    ck_assert(described(HOLD_NO_OBSTACLE)->is_work_away);
    work.away = false;
    ck_assert(!described(HOLD_NO_OBSTACLE)->is_work_away);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_order_is_not_missed_if_the_operator_has_asked_for_that,
                                  a_work_queue_whose_node_is_down_counts_only_if_workers_name_it,
                                  NULL};
    return suite_of("stock", tests);
}
