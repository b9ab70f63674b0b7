/* The way on which a pass moves a forwarded job, and what the job looks like there. */
#include "restore/moved.h"

#include "io/amqp/header_names.h"
#include "io/amqp/ttl.h"
#include "lib/testmain.h"

#include <stdarg.h>

#define BACK "harbinger.back.jobs"

static char intake[] = "jobs", work[] = "work";
static const struct conf conf = {.intake.queue = intake, .work.queue = work};

/* The job has the priority 2 and an id. The further headers are pairs of a name and a value, up to a NULL. */
static struct message *forwarded(const char *key, const char *expiration, ...)
{
    struct header headers[8] = {header_text(X_HARBINGER_ID, text_of("1-1-0-x"))};
    struct props_edit edit = {.priority = 2, .add = headers, .n_add = 1};
    va_list pairs;
    va_start(pairs, expiration);
    for (const char *name; (name = va_arg(pairs, const char *)) != NULL;)
        headers[edit.n_add++] = header_text(name, text_of(va_arg(pairs, const char *)));
    va_end(pairs);
    if (expiration != NULL)
        edit.expiration = text_of(expiration);
    struct buf raw = {0};
    ck_assert_int_eq(props_edit(&(struct props){0}, &edit, &raw), 0);
    struct message_address address = {text_of("harbinger.to.work"), text_of(key)};
    struct message *m = message_new(0, &address, buf_text(&raw), 0);
    buf_fini(&raw);
    return m;
}

static enum moved_way way_through(const char *exchange, struct message *m)
{
    struct props props = message_props(m);
    enum moved_way way = moved_way_of(
        &conf, &props, (struct message_address){text_of(exchange), message_routing_key(m)});
    message_free(m);
    return way;
}

static enum moved_way way_of(struct message *m)
{
    return way_through("harbinger.to.work", m);
}

START_TEST(headers_that_a_producer_could_have_written_never_take_the_way_back)
{
    const char *const names[] = {X_HARBINGER_EXCHANGE, X_HARBINGER_USER_ID, X_HARBINGER_CC};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        ck_assert_int_eq(way_through("", forwarded("work", NULL, names[i], "a", NULL)),
                         MOVED_NEVER);
    ck_assert_int_eq(way_through("", forwarded("work", NULL, NULL)), MOVED_DIRECTLY);
}
END_TEST

START_TEST(a_job_takes_the_way_back_only_for_what_a_package_must_restore)
{
    ck_assert_int_eq(way_of(forwarded("jobs", NULL, NULL)), MOVED_DIRECTLY);
    ck_assert_int_eq(way_of(forwarded("work", NULL, "x-death", "", NULL)), MOVED_DIRECTLY);
    ck_assert_int_eq(way_of(forwarded("a.b", NULL, X_HARBINGER_EXCHANGE, "orders", NULL)),
                     MOVED_BY_WAY_BACK);
    ck_assert_int_eq(way_of(forwarded("jobs", NULL, X_HARBINGER_USER_ID, "shop", NULL)),
                     MOVED_BY_WAY_BACK);
    ck_assert_int_eq(way_of(forwarded("jobs", NULL, X_HARBINGER_CC, "", NULL)), MOVED_BY_WAY_BACK);
}
END_TEST

START_TEST(a_job_that_would_change_or_count_as_dead_is_not_moved)
{
    ck_assert_int_eq(way_of(forwarded("jobs", "60000", NULL)), MOVED_NEVER);
    ck_assert_int_eq(way_of(forwarded("other", NULL, NULL)), MOVED_NEVER);
    ck_assert_int_eq(way_of(forwarded("jobs", NULL, X_HARBINGER_PROPERTIES, "", NULL)),
                     MOVED_NEVER);
    ck_assert_int_eq(
        way_of(forwarded("a.b", NULL, X_HARBINGER_EXCHANGE, "orders", "x-death", "", NULL)),
        MOVED_NEVER);
}
END_TEST

static void assert_moved(struct message *m, const char *exchange, const char *key, int priority)
{
    struct message *moved = moved_message(
        &conf, m, (struct move){exchange[0] != '\0' ? exchange : NULL, 1234567, UINT64_MAX});
    struct props props = message_props(moved);
    ck_assert(text_is(message_exchange(moved), exchange));
    ck_assert(text_is(message_routing_key(moved), key));
    ck_assert_int_eq(props_number(&props, PROP_PRIORITY), priority);
    ck_assert_int_eq(moved_arrival_us(moved), 1234567);
    ck_assert_int_eq(moved_arrival_us(m), 0);
    message_free(moved);
    message_free(m);
}

START_TEST(a_moved_job_has_its_producers_priority_and_key)
{
    assert_moved(forwarded("work", NULL, NULL), "", "jobs", -1);
    assert_moved(forwarded("jobs", NULL, X_HARBINGER_PRIORITY, "0/2", NULL), "", "jobs", 0);
    assert_moved(forwarded("work", NULL, X_HARBINGER_EXCHANGE, "orders", X_HARBINGER_ROUTING_KEY,
                           "a.b", X_HARBINGER_PRIORITY, "7/2", NULL),
                 BACK, "a.b", 7);
}
END_TEST

/* Takes the job. */
static void assert_lives(struct message *m, uint64_t left_ms, const char *expiration,
                         const char *producers)
{
    struct message *moved = moved_message(&conf, m, (struct move){.left_ms = left_ms});
    struct props props = message_props(moved);
    ck_assert(text_is(props_text(&props, PROP_EXPIRATION), expiration));
    ck_assert(text_is(ttl_of_producer(moved), producers));
    message_free(moved);
    message_free(m);
}

START_TEST(a_moved_job_has_the_rest_of_its_time_and_names_the_producers_expiration)
{
    assert_lives(forwarded("jobs", "60000", NULL), 41500, "41500", "60000");
    assert_lives(forwarded("jobs", "50000", X_HARBINGER_TTL, "60000/50000", NULL), 9, "9", "60000");
    assert_lives(forwarded("jobs", NULL, NULL), 41500, "41500", "");
}
END_TEST

START_TEST(a_job_that_ages_in_the_mover_still_names_the_producers_expiration)
{
    struct message *m = forwarded("jobs", "60000", NULL);
    struct message *moved = moved_message(&conf, m, (struct move){.left_ms = 500});
    struct message *aged = moved_aged(moved, 0);
    struct props props = message_props(aged);
    ck_assert(text_is(props_text(&props, PROP_EXPIRATION), "0"));
    ck_assert(text_is(ttl_of_producer(aged), "60000"));
    message_free(aged);
    message_free(moved);
    message_free(m);
}
END_TEST

START_TEST(a_job_stays_if_a_ttl_would_shorten_its_life_or_it_seems_to_have_expired)
{
    const struct queue_facts none = {0}, minute = {.message_ttl_ms = {true, 60000}};
    ck_assert(moved_keeps_life(UINT64_MAX, &none, &none));
    ck_assert(moved_keeps_life(60000, &minute, &minute));
    ck_assert(!moved_keeps_life(60001, &minute, &none));
    ck_assert(!moved_keeps_life(UINT64_MAX, &none, &minute));
    ck_assert(!moved_keeps_life(0, &none, &none));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_job_takes_the_way_back_only_for_what_a_package_must_restore,
        a_job_that_would_change_or_count_as_dead_is_not_moved,
        headers_that_a_producer_could_have_written_never_take_the_way_back,
        a_moved_job_has_the_rest_of_its_time_and_names_the_producers_expiration,
        a_job_that_ages_in_the_mover_still_names_the_producers_expiration,
        a_job_stays_if_a_ttl_would_shorten_its_life_or_it_seems_to_have_expired,
        a_moved_job_has_its_producers_priority_and_key,
        NULL};
    return suite_of("moved", tests);
}
