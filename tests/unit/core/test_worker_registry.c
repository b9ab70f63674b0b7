#include "core/inventory/worker_registry.h"
#include "core/inventory/forecast.h"

#include "lib/testmain.h"

#include <stdio.h>

#define AT(s)          ((1000 + (s)) * MONO_S)
#define ENTRY(members) "{'name':'w','queues':[{'queue':'jobs'," members "}]}"

enum { INSTANCE = 0xa };
static const struct hb_key KEY = {"k", 1};

static struct hb_predictor *predictor;
static struct waits *waits;
static struct worker_registry *registry;
static struct inventory inv;

/* Three jobs of a second each have been forwarded. */
static void begin(void)
{
    struct hb_predictor_options o;
    hb_predictor_options_init(&o);
    predictor = hb_predictor_new(&o);
    waits = waits_new(predictor, (struct hash_seed){1, 2});
    registry = worker_registry_new((struct worker_queue){"jobs", "work"});
    for (int i = 0; i < 3; i++) {
        ck_assert(hb_predictor_observe(predictor, KEY, (struct hb_key){0}, 1000, AT(0)));
        waits_arrived(waits, &(struct waits_arrival){.key = KEY, .at = AT(0)}, AT(0));
    }
}

static void end(void)
{
    worker_registry_free(registry);
    waits_free(waits);
    hb_predictor_free(predictor);
}

static bool hear_from(enum worker_registry_source source, const char *status, mono_t now)
{
    char json[512];
    (void)snprintf(json, sizeof json, "%s", status);
    for (char *p = json; (p = strchr(p, '\'')) != NULL;)
        *p = '"';
    return worker_registry_hear(registry, text_of(json), source, now);
}

static bool hear(const char *status, mono_t now)
{
    return hear_from(WORKER_REGISTRY_FROM_WORKER, status, now);
}

/* Unless `task` is 0, the events say that the first worker runs that job. */
static struct worker_registry_totals count(mono_t now, uint64_t task, mono_t since)
{
    struct worker_registry_count c = {registry, &inv, INSTANCE};
    inventory_init(&inv, predictor, waits, (struct hash_seed){3, 4}, now);
    worker_registry_tick(registry, now);
    worker_registry_count_begin(&c);
    if (task != 0)
        worker_registry_count_task(&c, registry->v[0], (struct id){INSTANCE, task},
                                   (struct inventory_job){0, KEY, since});
    return worker_registry_count_end(&c);
}

START_TEST(only_the_entries_of_this_queue_count)
{
    begin();
    ck_assert(!hear("{'name':'v','queues':[{'queue':'other','slots':9}]}", AT(0)));
    ck_assert(hear(
        "{'new':[{}],'name':'w','queues':[{'queue':'other','slots':9,'busy':9},"
        "{'queue':'jobs','slots':4,'busy':1,'consumers':3},{'queue':'work','slots':1,'busy':1}]}",
        AT(0)));
    struct worker_registry_totals t = count(AT(0), 0, 0);
    ck_assert(t.workers == 1 && t.slots == 5 && t.running == 2 && t.consumers == 4 &&
              t.hidden_slots == 0);
    end();
}
END_TEST

START_TEST(the_prefetch_beyond_the_slots_is_held)
{
    static const struct {
        const char *status;
        double held_per_slot;
    } rows[] = {
        {ENTRY("'slots':4,'prefetch':40"), 9},
        {ENTRY("'slots':50,'prefetch':50"), 0},
        {ENTRY("'slots':4,'prefetch':0"), 0},
        {ENTRY("'slots':1,'prefetch':2},{'queue':'work','slots':1,'prefetch':6"), 3},
        {ENTRY("'slots':1,'prefetch':65535},{'queue':'work','prefetch':65535"), 65534},
        {ENTRY("'slots':4,'busy':4"), 0}, /* as up to release 0.6.0 */
        {ENTRY("'slots':1},{'queue':'work','slots':1,'prefetch':6"), 0},
        {ENTRY("'prefetch':40"), 0},
        {ENTRY("'slots':4,'prefetch':'40'"), 0},
        {ENTRY("'slots':4,'prefetch':65536"), 0},
    };
    begin();
    ck_assert_double_eq(worker_registry_held_per_slot(registry, 7), 7);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        ck_assert(hear(rows[i].status, AT(0)));
        ck_assert_double_eq(worker_registry_held_per_slot(registry, 7), rows[i].held_per_slot);
    }
    ck_assert(hear("{'name':'v','queues':[{'queue':'jobs','slots':4,'prefetch':20}]}", AT(0)));
    ck_assert_double_eq(worker_registry_held_per_slot(registry, 7), 2);
    ck_assert(hear(ENTRY("'slots':1,'prefetch':16,'only':'short','is_short':true"), AT(0)));
    ck_assert_double_eq(worker_registry_held_per_slot(registry, 7), 4);
    end();
}
END_TEST

START_TEST(malformed_parts_are_left_out_and_names_stay_text)
{
    static const char *const refused[] = {"", "[]", "{'name':'w'}",
                                          "{'name':7,'queues':[{'queue':'jobs'}]}",
                                          "{'name':'w','queues':[{'queue':'jobs'}"};
    begin();
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
        ck_assert(!hear(refused[i], AT(0)));
    ck_assert(
        hear("{'name':'\\u001b\\u0000\xff<\\u00e9','queues':[{'queue':'jobs','slots':1e9,'busy':-1,"
             "'running':[{'id':'x/k','running_ms':1},{'id':'a-1-0-x/k','running_ms':1e300}]}]}",
             AT(0)));
    struct worker_registry_totals t = count(AT(0), 0, 0);
    ck_assert(t.slots == 1 && t.running == 0 && t.hidden_slots == 1);
    ck_assert_str_eq(registry->v[0]->name, "?\?\?<\xc3\xa9");
    end();
}
END_TEST

START_TEST(the_registry_has_a_limit_and_silent_workers_make_room)
{
    char status[100];
    begin();
    for (int i = 0; i <= WORKER_REGISTRY_MOST_WORKERS; i++) {
        (void)snprintf(status, sizeof status, "{'name':'%d','queues':[{'queue':'jobs'}]}", i);
        ck_assert_int_eq(hear(status, AT(i > 0)), i < WORKER_REGISTRY_MOST_WORKERS);
    }
    ck_assert_uint_eq(count(AT(14), 0, 0).workers, WORKER_REGISTRY_MOST_WORKERS);
    ck_assert_uint_eq(count(AT(15), 0, 0).workers, WORKER_REGISTRY_MOST_WORKERS - 1);
    ck_assert(hear(status, AT(15)));
    ck_assert_uint_eq(count(AT(16), 0, 0).workers, 1);
    end();
}
END_TEST

START_TEST(a_late_copy_from_a_replica_does_not_bring_a_worker_back)
{
    begin();
    hear_from(WORKER_REGISTRY_FROM_REPLICA, ENTRY("'slots':1"), AT(0));
    ck_assert(hear("{'name':'w','queues':[]}", AT(1)));
    hear_from(WORKER_REGISTRY_FROM_REPLICA, ENTRY("'slots':1"), AT(1));
    ck_assert_uint_eq(count(AT(1), 0, 0).workers, 0);
    hear(ENTRY("'slots':1"), AT(1));
    ck_assert_uint_eq(count(AT(1), 0, 0).workers, 1);
    end();
}
END_TEST

START_TEST(a_worker_is_leaving_from_its_cancel_until_it_is_forgotten)
{
    begin();
    ck_assert(hear(ENTRY("'consumers':1,'slots':1,'busy':1"), AT(0)));
    ck_assert(!count(AT(0), 0, 0).has_leavers);
    ck_assert(hear(ENTRY("'consumers':0,'slots':1,'busy':1"), AT(1)));
    ck_assert(count(AT(1), 0, 0).has_leavers);
    ck_assert(hear("{'name':'w','queues':[]}", AT(2)));
    ck_assert(count(AT(2), 0, 0).has_leavers);
    ck_assert(!count(AT(3), 0, 0).has_leavers);
    end();
}
END_TEST

START_TEST(a_worker_that_returns_from_a_silence_is_still_shared)
{
    begin();
    ck_assert(hear("{'name':'w','queues':[{'queue':'jobs','slots':1,'busy':0},"
                   "{'queue':'other','slots':1,'busy':1}]}",
                   AT(0)));
    ck_assert(count(AT(0), 0, 0).is_shared);
    ck_assert_uint_eq(count(AT(30), 0, 0).workers, 0);
    ck_assert(hear(ENTRY("'slots':1,'busy':1"), AT(40)));
    ck_assert(count(AT(40), 0, 0).is_shared);
    ck_assert(hear(ENTRY("'slots':1,'busy':1"), AT(61)));
    ck_assert(!count(AT(61), 0, 0).is_shared);
    end();
}
END_TEST

START_TEST(a_job_runs_until_its_report_and_does_not_wait_meanwhile)
{
    begin();
    waits_failed(waits, 2, 100, AT(1));
    hear(ENTRY("'slots':4,'busy':3,'running':[{'id':'a-1-0-x/k','running_ms':9000},"
               "{'id':'a-2-0-x/k','running_ms':9000},{'id':'b-3-0-x/k','running_ms':1000}]"),
         AT(10));
    ck_assert_uint_eq(count(AT(11), 0, 0).running, 3);
    ck_assert_uint_eq(inv.n_overdue, 2);
    inventory_add_unreported(&inv, &(struct inventory_order){0});
    ck_assert_double_eq(forecast_own_demand(&inv).waiting, 1);
    ck_assert(!count(AT(11), 0, 0).has_freed_slots);
    waits_finished(waits, 1, 10000, AT(11));
    ck_assert(count(AT(11), 0, 0).has_freed_slots);
    ck_assert_uint_eq(count(AT(11), 0, 0).running, 2);
    ck_assert_uint_eq(inv.n_listed, 2);
    end();
}
END_TEST

START_TEST(events_add_only_the_tasks_that_are_too_young_for_the_status)
{
    begin();
    hear(ENTRY("'slots':4,'busy':1,'running':[{'id':'a-1-0-x/k','running_ms':1000}]"), AT(10));
    ck_assert_uint_eq(count(AT(11), 1, AT(9)).running, 1);
    ck_assert_uint_eq(count(AT(11), 2, AT(10)).running, 2);
    ck_assert_uint_eq(count(AT(11), 2, AT(5)).running, 1);
    hear(ENTRY("'slots':4,'busy':2,'running':[{'id':'a-2-0-x/k','running_ms':9},"
               "{'id':'a-3-0-x/k','running_ms':5}]"),
         AT(12));
    ck_assert_uint_eq(count(AT(13), 2, AT(12)).running, 2);
    ck_assert_uint_eq(inv.n_listed, 1);
    registry->v[0]->has_tasks = true;
    waits_tick(waits, 10, 0, AT(13));
    waits_finished(waits, 3, 10, AT(12));
    ck_assert_uint_eq(count(AT(13), 2, AT(12)).running, 1);
    end();
}
END_TEST

START_TEST(without_a_status_a_task_is_overdue_only_if_no_other_can_hide_its_end)
{
    begin();
    struct registered_worker *w = worker_registry_enter(registry, "celery@host", 1);
    w->serves = true;
    w->silent_at = MONO_NEVER;
    ck_assert_ptr_ne(worker_registry_enter(registry, "celery@host", 2), w);
    for (int i = 0; i < 2; i++) {
        w->has_other_tasks = i;
        ck_assert_uint_eq(count(AT(60), 1, AT(0)).running, 1);
        ck_assert_int_eq(inv.running[0].is_overdue, !i);
    }
    end();
}
END_TEST

/* The worker has prefetched four of these jobs, but another queue's jobs take three of its slots. */
START_TEST(only_workers_that_do_not_tell_are_taken_to_be_busy)
{
    struct demand_cost each = demand_cost_of(6000);
    struct demand_work_queue counted = {
        .waiting = 10, .proved = 4, .told_slots = 4, .told_running = 1, .left_out = 1};
    struct demand d = demand_of_work_queue(demand_of_waiting(14, each), counted, each);
    ck_assert_double_eq(d.running, 1);
    ck_assert_double_eq_tol(d.slots, 1.4, 1e-9);
    counted.consumers = 2;
    ck_assert_double_eq(demand_of_work_queue(demand_of_waiting(14, each), counted, each).running,
                        3);
}
END_TEST

START_TEST(queues_are_a_fleet_if_they_have_the_same_celery_workers)
{
    begin();
    struct worker_registry *other =
        worker_registry_new((struct worker_queue){"other", "other.work"});
    ck_assert_uint_eq(worker_registry_fleet(registry, 5), 5);
    worker_registry_enter(registry, "celery@a", 1)->serves = true;
    worker_registry_enter(other, "celery@a", 1)->has_tasks = true;
    struct registered_worker *second = worker_registry_enter(other, "celery@a", 2);
    ck_assert_uint_eq(worker_registry_fleet(registry, 5), worker_registry_fleet(other, 6));
    worker_registry_enter(registry, "celery@gone", 1)->has_tasks = true;
    ck_assert_uint_eq(worker_registry_fleet(registry, 5), worker_registry_fleet(other, 6));
    second->serves = true;
    ck_assert_uint_ne(worker_registry_fleet(registry, 0), worker_registry_fleet(other, 0));
    ck_assert(worker_registry_is_celery(registry, false));
    ck_assert(hear(ENTRY("'slots':1"), AT(0)));
    ck_assert(!worker_registry_is_celery(registry, true));
    worker_registry_free(other);
    end();
}
END_TEST

START_TEST(a_worker_that_rests_is_listed_for_as_long_as_rabbitmq_counts_it)
{
    begin();
    ck_assert(
        hear("{'name':'old','rests':true,'queues':[{'queue':'jobs','slots':4,'busy':0}]}", AT(0)));
    ck_assert(
        hear("{'name':'new','rests':true,'queues':[{'queue':'jobs','slots':2,'busy':0}]}", AT(1)));
    ck_assert(hear("{'name':'busy','rests':true,'queues':[{'queue':'jobs','busy':1}]}", AT(1)));
    worker_registry_take_count(registry, 0,
                               AT(1)); /* this count may be older than their consumers */
    ck_assert_uint_eq(count(AT(1), 0, 0).workers, 3);
    ck_assert_uint_eq(count(AT(3600), 0, 0).slots, 6);
    worker_registry_take_count(registry, 2, AT(3600));
    ck_assert_uint_eq(count(AT(3600), 0, 0).slots, 6);
    worker_registry_take_count(registry, 1, AT(3601));
    ck_assert_uint_eq(count(AT(3601), 0, 0).slots, 2);
    end();
}
END_TEST

START_TEST(a_short_worker_counts_as_one_in_either_role)
{
    begin();
    ck_assert(hear("{'name':'v','queues':[{'queue':'jobs','slots':3,'is_short':true}]}", AT(0)));
    ck_assert(hear(ENTRY("'slots':2,'only':'short'"), AT(0)));
    struct worker_registry_roles roles = worker_registry_roles(registry);
    ck_assert_uint_eq(roles.only_short.slots, 2);
    ck_assert_uint_eq(roles.is_short.workers, 0);
    ck_assert_uint_eq(roles.others.slots, 3);
    ck_assert(hear(ENTRY("'consumers':2,'only':'short','is_short':true"), AT(1)));
    ck_assert_uint_eq(worker_registry_roles(registry).is_short.slots, 2);
    ck_assert(hear(ENTRY("'consumers':0,'only':'short'"), AT(2)));
    ck_assert_uint_eq(worker_registry_roles(registry).only_short.workers, 0);
    ck_assert(hear(ENTRY("'only':'long','is_short':true"), AT(3)));
    ck_assert_uint_eq(worker_registry_roles(registry).others.workers, 2);
    end();
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        only_the_entries_of_this_queue_count,
        a_worker_that_rests_is_listed_for_as_long_as_rabbitmq_counts_it,
        queues_are_a_fleet_if_they_have_the_same_celery_workers,
        the_prefetch_beyond_the_slots_is_held,
        a_short_worker_counts_as_one_in_either_role,
        malformed_parts_are_left_out_and_names_stay_text,
        the_registry_has_a_limit_and_silent_workers_make_room,
        a_late_copy_from_a_replica_does_not_bring_a_worker_back,
        a_worker_is_leaving_from_its_cancel_until_it_is_forgotten,
        a_worker_that_returns_from_a_silence_is_still_shared,
        a_job_runs_until_its_report_and_does_not_wait_meanwhile,
        events_add_only_the_tasks_that_are_too_young_for_the_status,
        without_a_status_a_task_is_overdue_only_if_no_other_can_hide_its_end,
        only_workers_that_do_not_tell_are_taken_to_be_busy,
        NULL};
    return suite_of("worker_registry", tests);
}
