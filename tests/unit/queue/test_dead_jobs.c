/* A job's deaths in the work queue: what the intake does with it, and what its x-death says afterwards. */
#include "queue/intake/dead_jobs.h"

#include "io/amqp/deaths.h"
#include "io/amqp/header_names.h"
#include "io/amqp/wire.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>

#define BACK "harbinger.back.jobs"

struct entry {
    const char *queue, *reason;
    uint32_t count;
    const char *expiration; /* NULL leaves original-expiration out */
};

#define HISTORY(...) ((const struct entry[]){__VA_ARGS__, {NULL, NULL, 0}})

static void put(struct buf *out, const void *p, size_t n)
{
    ck_assert_int_eq(buf_append(out, p, n), 0);
}

static void put_number(struct buf *out, size_t number)
{
    char bytes[4];
    wire_put32(bytes, (uint32_t)number);
    put(out, bytes, sizeof bytes);
}

static void put_name(struct buf *out, const char *name, const char *type)
{
    put(out, &(char){(char)strlen(name)}, 1);
    put(out, name, strlen(name));
    put(out, type, 1);
}

static void put_sized(struct buf *out, struct text content)
{
    put_number(out, content.n);
    put(out, content.p, content.n);
}

static void put_history(struct buf *out, const char *name, const struct entry *history)
{
    struct buf array = {0}, table = {0};
    for (const struct entry *e = history; e->queue != NULL; e++) {
        buf_reset(&table);
        put_name(&table, "queue", "S");
        put_sized(&table, text_of(e->queue));
        put_name(&table, "reason", "S");
        put_sized(&table, text_of(e->reason));
        put_name(&table, "count", "I");
        put_number(&table, e->count);
        if (e->expiration != NULL) {
            put_name(&table, "original-expiration", "S");
            put_sized(&table, text_of(e->expiration));
        }
        put(&array, "F", 1);
        put_sized(&array, buf_text(&table));
    }
    put_name(out, name, "A");
    put_sized(out, buf_text(&array));
    buf_fini(&array);
    buf_fini(&table);
}

static uint32_t acquired_count; /* of the next job; 0 leaves the header out */
static const char *ttl;         /* the same for x-harbinger-ttl, with NULL */

/* Either history may be NULL. */
static struct message *job(const char *exchange, const struct entry *history,
                           const struct entry *carried, uint32_t delivery_count)
{
    struct buf table = {0}, props = {0};
    if (history != NULL)
        put_history(&table, X_DEATH, history);
    if (carried != NULL)
        put_history(&table, X_HARBINGER_DEATHS, carried);
    put_name(&table, "x-delivery-count", "I");
    put_number(&table, delivery_count);
    if (acquired_count > 0) {
        put_name(&table, "x-acquired-count", "I");
        put_number(&table, acquired_count);
    }
    if (ttl != NULL) {
        put_name(&table, "x-harbinger-ttl", "S");
        put_sized(&table, text_of(ttl));
    }
    acquired_count = 0;
    ttl = NULL;
    put(&props, "\x20\0", 2);
    put_sized(&props, buf_text(&table));
    struct message_address address = {text_of(exchange), text_of("orders")};
    struct message *m = message_new(0, &address, buf_text(&props), 0);
    buf_fini(&table);
    buf_fini(&props);
    return m;
}

static enum job_fate fate(struct message *m, bool redelivered, uint64_t work_deliveries)
{
    enum job_fate result = job_fate_of(m, redelivered, "jobs", work_deliveries);
    message_free(m);
    return result;
}

START_TEST(only_a_job_that_has_just_died_in_the_work_queue_is_dead)
{
    const struct entry *rejected = HISTORY({"work", "rejected", 1});
    ck_assert_int_eq(fate(job(BACK, rejected, NULL, 0), false, 21), FATE_DEAD);
    ck_assert_int_eq(fate(job(BACK, HISTORY({"work", "expired", 1}), NULL, 3), true, 0), FATE_DEAD);
    const struct entry *pushed_out = HISTORY({"work", "maxlen", 1});
    ck_assert_int_eq(fate(job(BACK, pushed_out, NULL, 0), false, 21), FATE_ALIVE);
    ck_assert_int_eq(fate(job("shop", rejected, NULL, 0), false, 21), FATE_ALIVE);
    ck_assert_int_eq(fate(job(BACK, NULL, NULL, 0), false, 21), FATE_ALIVE);
}
END_TEST

START_TEST(a_dead_letter_that_is_replayed_to_the_way_back_is_an_ordinary_job)
{
    const struct entry *histories[] = {HISTORY({"jobs", "rejected", 1}, {"work", "rejected", 1}),
                                       HISTORY({BACK, "expired", 1}, {"work", "rejected", 1})};
    for (size_t i = 0; i < ARRAY_SIZE(histories); i++) {
        struct message *m = job(BACK, histories[i], NULL, 0);
        ck_assert(!job_has_come_back(m, "jobs"));
        ck_assert_int_eq(fate(m, false, 21), FATE_ALIVE);
    }
    struct message *m = job(BACK, HISTORY({"work", "delivery_limit", 1}), NULL, 0);
    ck_assert(job_has_come_back(m, "jobs"));
    message_free(m);
}
END_TEST

START_TEST(a_history_that_is_too_long_keeps_no_job_alive)
{
    struct entry history[DEATHS_MAX + 2] = {{0}};
    for (size_t i = 0; i <= DEATHS_MAX; i++)
        history[i] = (struct entry){"work", "rejected", 1};
    ck_assert_int_eq(fate(job(BACK, history, NULL, 0), false, 0), FATE_DEAD);
}
END_TEST

START_TEST(a_job_at_the_delivery_limit_spends_as_many_deliveries_in_the_intake)
{
    const struct entry *spent = HISTORY({"work", "delivery_limit", 1});
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 99), false, 21), FATE_REPLAY);
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 20), true, 21), FATE_REPLAY);
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 21), true, 21), FATE_ALIVE);
    ck_assert_int_eq(fate(job(BACK, spent, spent, 41), true, 21), FATE_REPLAY);
    ck_assert_int_eq(fate(job(BACK, spent, spent, 42), true, 21), FATE_ALIVE);
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 300), true, 300), FATE_ALIVE);
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 0), false, 0), FATE_ALIVE);
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 0), true, 21), FATE_ALIVE);
    acquired_count = 21;
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 21), true, 21), FATE_UNJUDGED);
    acquired_count = 22;
    ck_assert_int_eq(fate(job(BACK, spent, NULL, 21), true, 21), FATE_ALIVE);
}
END_TEST

START_TEST(a_round_in_the_short_queue_counts_towards_the_delivery_limit)
{
    const struct entry *spent = HISTORY({"work", "delivery_limit", 1});
    const struct entry *before =
        HISTORY({"work.only-short", "delivery_limit", 1}, {"work.only-short", "rejected", 1},
                {"other.only-short", "delivery_limit", 1});
    ck_assert_int_eq(fate(job(BACK, spent, before, 41), true, 21), FATE_REPLAY);
    ck_assert_int_eq(fate(job(BACK, spent, before, 42), true, 21), FATE_ALIVE);
}
END_TEST

/* The history that is forwarded, as `queue reason count;...`. An original-expiration is shown in place of the count. */
static const char *forwarded(struct message *m, bool sends_back, bool is_continued)
{
    static char out[256];
    struct deaths_view view = {text_of("jobs"), text_of("work"), sends_back, is_continued};
    struct props props = message_props(m);
    struct buf array = {0};
    struct header entry, field;
    size_t n = 0;
    out[0] = '\0';
    ck_assert_int_eq(deaths_of(&props, &view, &array), 0);
    for (size_t at = 0; array.n > 0 && header_next(buf_text(&array), false, &at, &entry) == 0;) {
        char queue[32] = "", reason[32] = "", count[32] = "", expiration[32] = "";
        for (size_t in = 0; header_next(entry.value, true, &in, &field) == 0;)
            if (text_is(field.name, "original-expiration"))
                header_print(&field, expiration, sizeof expiration);
            else if (!text_is(field.name, DEATHS_MARK))
                header_print(&field,
                             text_is(field.name, "queue")    ? queue
                             : text_is(field.name, "reason") ? reason
                                                             : count,
                             sizeof queue);
        n += (size_t)snprintf(out + n, sizeof out - n, "%s %s %s;", queue, reason,
                              expiration[0] != '\0' ? expiration : count);
    }
    buf_fini(&array);
    message_free(m);
    return out;
}

START_TEST(a_round_of_a_retry_loop_counts_once_and_for_the_intake)
{
    const struct entry *before = HISTORY({"wait", "expired", 2}, {"jobs", "rejected", 2});
    const struct entry *back =
        HISTORY({"wait", "expired", 1}, {"jobs", "rejected", 1}, {"work", "rejected", 1});
    const struct entry *direct = HISTORY({"wait", "expired", 1}, {"work", "rejected", 1});
    ck_assert_str_eq(forwarded(job("", back, before, 0), true, false),
                     "wait expired 3;jobs rejected 3;");
    ck_assert_str_eq(forwarded(job("", direct, before, 0), false, false),
                     "wait expired 3;jobs rejected 3;");
    ck_assert_str_eq(forwarded(job("", back, NULL, 0), true, true),
                     "wait expired 1;jobs rejected 1;");
    ck_assert_str_eq(forwarded(job("", before, NULL, 0), true, true), "");
}
END_TEST

START_TEST(a_death_in_the_short_queue_counts_as_one_in_the_work_queue)
{
    const struct entry *rejected = HISTORY({"wait", "expired", 1}, {"jobs", "rejected", 1},
                                           {"work.only-short", "rejected", 1});
    const struct entry *expired =
        HISTORY({"jobs", "rejected", 1}, {"work.only-short", "expired", 1});
    ck_assert_str_eq(forwarded(job("", rejected, HISTORY({"jobs", "rejected", 2}), 0), true, false),
                     "wait expired 1;jobs rejected 3;");
    ck_assert_str_eq(forwarded(job("", expired, NULL, 0), true, false), "jobs expired 1;");
    ck_assert_str_eq(forwarded(job("", expired, NULL, 0), true, true),
                     "jobs rejected 1;work expired 1;");
    ck_assert_str_eq(
        forwarded(job("", HISTORY({"work.other", "rejected", 1}), NULL, 0), true, false),
        "work.other rejected 1;");
}
END_TEST

START_TEST(a_round_through_the_detour_counts_like_any_other)
{
    const struct entry *before = HISTORY({"wait", "expired", 2}, {"jobs", "rejected", 2});
    const struct entry *of_4 =
        HISTORY({"wait", "expired", 1}, {BACK, "expired", 1}, {"work", "rejected", 1});
    const struct entry *of_3 =
        HISTORY({"wait", "expired", 3}, {BACK, "expired", 1}, {"jobs", "rejected", 2},
                {"work", "rejected", 1}, {BACK_RELAY_PREFIX "jobs", "expired", 1});
    ck_assert_str_eq(forwarded(job("", of_4, before, 0), true, false),
                     "wait expired 3;jobs rejected 3;");
    const struct entry *kept = HISTORY(
        {"wait", "expired", 1}, {BACK_RELAY_PREFIX "jobs", "expired", 1}, {"work", "rejected", 1});
    ck_assert_str_eq(forwarded(job("", kept, before, 0), true, false),
                     "wait expired 3;jobs rejected 3;");
    ck_assert_str_eq(forwarded(job("", of_3, NULL, 0), true, true),
                     "wait expired 3;jobs rejected 3;");
}
END_TEST

START_TEST(an_expiry_is_no_rejection_unless_rabbitmq_3_would_see_a_cycle)
{
    const struct entry *expired = HISTORY({"jobs", "rejected", 1}, {"work", "expired", 1});
    ck_assert_str_eq(forwarded(job("", expired, NULL, 0), true, false), "jobs expired 1;");
    ck_assert_str_eq(forwarded(job("", expired, HISTORY({"jobs", "rejected", 2}), 0), true, false),
                     "jobs rejected 2;jobs expired 1;");
    ck_assert_str_eq(forwarded(job("", expired, NULL, 0), true, true), "");
    ck_assert_str_eq(forwarded(job("", HISTORY({"jobs", "expired", 1}), NULL, 0), true, true),
                     "work expired 1;");
}
END_TEST

START_TEST(a_death_in_the_work_queue_names_the_producers_expiration)
{
    const struct entry *history =
        HISTORY({"wait", "expired", 1, "500"}, {"work", "expired", 1, "500"});
    ttl = "60000/500";
    ck_assert_str_eq(forwarded(job("", history, NULL, 0), false, false),
                     "wait expired 500;jobs expired 60000;");
    ttl = "/500";
    ck_assert_str_eq(forwarded(job("", history, NULL, 0), true, true),
                     "wait expired 500;work expired 1;");
    ttl = "/700";
    ck_assert_str_eq(forwarded(job("", history, NULL, 0), false, false),
                     "wait expired 500;jobs expired 500;");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        only_a_job_that_has_just_died_in_the_work_queue_is_dead,
        a_dead_letter_that_is_replayed_to_the_way_back_is_an_ordinary_job,
        a_history_that_is_too_long_keeps_no_job_alive,
        a_job_at_the_delivery_limit_spends_as_many_deliveries_in_the_intake,
        a_round_in_the_short_queue_counts_towards_the_delivery_limit,
        a_round_of_a_retry_loop_counts_once_and_for_the_intake,
        a_death_in_the_short_queue_counts_as_one_in_the_work_queue,
        a_round_through_the_detour_counts_like_any_other,
        an_expiry_is_no_rejection_unless_rabbitmq_3_would_see_a_cycle,
        a_death_in_the_work_queue_names_the_producers_expiration,
        NULL};
    return suite_of("dead_jobs", tests);
}
