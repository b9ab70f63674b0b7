#include "core/inventory/audience.h"

#include "lib/testmain.h"

#include <stdio.h>

enum { MAIL = 1, MEDIA = 2, ORDERS = 4, ALL = 7 };

static const struct worker_queue queues[] = {
    {"mail", "work.mail"}, {"media", "work.media"}, {"orders", NULL}};
static struct listener listeners[3];
static struct audience audience;

static void begin(void)
{
    audience_init(&audience);
    for (size_t i = 0; i < 3; i++)
        ck_assert_int_eq(audience_add(&audience, &listeners[i], queues[i]), 0);
}

static void note(void *ctx, struct listener *l)
{
    unsigned *called = ctx, bit = 1U << (l - listeners);
    ck_assert_uint_eq(*called & bit, 0);
    *called |= bit;
}

static unsigned of_report(const struct report *r)
{
    unsigned called = 0;
    audience_of_report(&audience, r, note, &called);
    return called;
}

static unsigned of_status(const char *worker, const char *entries)
{
    char json[256];
    unsigned called = 0;
    (void)snprintf(json, sizeof json, "{\"name\":\"%s\",\"queues\":[%s]}", worker, entries);
    audience_begin(&audience);
    audience_of_status(&audience, text_of(json), note, &called);
    return called;
}

START_TEST(a_report_goes_to_the_queue_that_it_or_its_id_names)
{
    char id[ID_PRINT_BYTES];
    begin();
    id_print(&(struct id){id_instance_for(7, text_of("media")), 1, 0, ID_NO_ESTIMATE}, id);
    ck_assert_uint_eq(of_report(&(struct report){.id = text_of(id)}), MEDIA);
    ck_assert_uint_eq(of_report(&(struct report){.id = text_of(id), .queue = text_of("orders")}),
                      ORDERS);
    ck_assert_uint_eq(of_report(&(struct report){.queue = text_of("elsewhere")}), 0);
    ck_assert_uint_eq(of_report(&(struct report){.key = text_of("k")}), ALL);
    ck_assert_uint_eq(of_report(NULL), ALL);
    audience_remove(&audience, &listeners[1]);
    ck_assert_uint_eq(of_report(&(struct report){.id = text_of(id)}), 0);
    ck_assert_uint_eq(of_report(NULL), MAIL | ORDERS);
    audience_fini(&audience);
}
END_TEST

START_TEST(a_status_goes_to_all_only_when_its_worker_may_have_left_a_queue)
{
    static const char both[] =
        "{\"queue\":\"mail\"},{\"queue\":\"work.mail\"},{\"queue\":\"work.media\"}";
    static const char one[] = "{\"queue\":\"mail\"}";
    begin();
    ck_assert_uint_eq(of_status("w", both), ALL);
    ck_assert_uint_eq(of_status("w", both), MAIL | MEDIA);
    ck_assert_uint_eq(of_status("w", one), ALL);
    ck_assert_uint_eq(of_status("w", one), MAIL);
    ck_assert_uint_eq(of_status("other", one), ALL);
    ck_assert_uint_eq(of_status("w", ""), ALL);
    ck_assert_uint_eq(of_status("w", ""), ALL);
    ck_assert_uint_eq(of_status("", one), 0);
    audience_fini(&audience);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_report_goes_to_the_queue_that_it_or_its_id_names,
                                  a_status_goes_to_all_only_when_its_worker_may_have_left_a_queue,
                                  NULL};
    return suite_of("audience", tests);
}
