/* Which facts of a queue count for the verdict on its health. core/test_health.c has the verdict's times. */
#include "queue/health_check.h"

#include "lib/testmain.h"
#include "queue/queue.h"
#include "queue/backlog_estimate.h"

static struct hb_predictor *predictor;
static struct conf conf;
static struct queue_facts intake;
static struct queue q;
static struct backlog_estimate backlog_estimate;

/* The queue holds ten waiting jobs of one kind, and has one worker. */
static void begin(void)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    predictor = hb_predictor_new(&o);
    conf = (struct conf){.mode = CONF_MODE_PREDICTIVE};
    intake = (struct queue_facts){0};
    q = (struct queue){.options = {.conf = &conf},
                       .topology.intake_facts = &intake,
                       .wait_recorder.waits = waits_new(predictor, (struct hash_seed){1, 2})};
    backlog_estimate = (struct backlog_estimate){.is_known = true, .slots = 1, .total.waiting = 10};
    backlog_estimate.inventory.kinds[backlog_estimate.inventory.n_kinds++] =
        (struct inventory_kind){.waiting = 10, .limit = INVENTORY_NO_LIMIT};
}

static void end(void)
{
    waits_free(q.wait_recorder.waits);
    hb_predictor_free(predictor);
}

/* Returns the most urgent problem after half an hour of the present facts, or "". */
static const char *verdict(void)
{
    q.health_check = (struct health_check){0};
    for (mono_t now = 1000 * MONO_S; now < 2800 * MONO_S; now += 5 * MONO_S)
        health_check_judge(&q, &backlog_estimate, now);
    return health_check_most_urgent(&q.health_check) != NULL
               ? health_check_most_urgent(&q.health_check)
               : "";
}

START_TEST(an_idle_queue_is_not_unordered_whatever_its_obstacle)
{
    begin();
    backlog_estimate.misses_order = true;
    ck_assert_str_eq(verdict(), "unordered");
    backlog_estimate.slots = backlog_estimate.total.waiting = 0;
    ck_assert_str_eq(verdict(), "");
    end();
}
END_TEST

START_TEST(a_queue_in_shadow_mode_is_not_unordered)
{
    begin();
    backlog_estimate.misses_order = true;
    ck_assert_str_eq(verdict(), "unordered");
    conf.mode = CONF_MODE_SHADOW;
    ck_assert_str_eq(verdict(), "");
    end();
}
END_TEST

START_TEST(limited_jobs_lack_a_worker_if_there_is_none_but_paused_ones_do_not)
{
    begin();
    backlog_estimate.slots = 0;
    backlog_estimate.inventory.kinds[0].limit = 2;
    ck_assert_str_eq(verdict(), "no_workers");
    backlog_estimate.inventory.kinds[0].limit = 0;
    ck_assert_str_eq(verdict(), "");
    end();
}
END_TEST

START_TEST(with_limits_the_jobs_at_other_replicas_may_wait_for_their_turn)
{
    begin();
    backlog_estimate.slots = 0;
    backlog_estimate.inventory.n_kinds = 0;
    backlog_estimate.inventory.piles[INVENTORY_REPLICAS].demand.waiting = 10;
    ck_assert_str_eq(verdict(), "no_workers");
    conf.max_running.n = 1;
    ck_assert_str_eq(verdict(), "");
    end();
}
END_TEST

START_TEST(a_dead_node_ranks_before_its_effects)
{
    begin();
    backlog_estimate.slots = 0;
    ck_assert_str_eq(verdict(), "no_workers");
    backlog_estimate.is_work_away = true;
    ck_assert_str_eq(verdict(), "node_down");
    backlog_estimate.is_work_away = false;
    intake.away = true;
    ck_assert_str_eq(verdict(), "node_down");
    end();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        an_idle_queue_is_not_unordered_whatever_its_obstacle,
        a_queue_in_shadow_mode_is_not_unordered,
        limited_jobs_lack_a_worker_if_there_is_none_but_paused_ones_do_not,
        with_limits_the_jobs_at_other_replicas_may_wait_for_their_turn,
        a_dead_node_ranks_before_its_effects,
        NULL};
    return suite_of("health_check", tests);
}
