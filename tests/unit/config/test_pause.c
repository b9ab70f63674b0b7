/* Reading the record of paused kinds from RabbitMQ's answers. */
#include "config/pause.h"

#include "lib/testmain.h"

#include <stdio.h>

static struct pause_record record;

static void begin_place(void)
{
    ck_assert_int_eq(record.next, PAUSE_ASK_PLACE);
    pause_record_take(&record, true, "");
}

static void show_part(const char *rest)
{
    char words[256];
    snprintf(words, sizeof words,
             "PRECONDITION_FAILED - inequivalent arg 'alternate-exchange' for exchange 'x' in "
             "vhost '/': "
             "received none but current is the value 'harbinger.pause.%s",
             rest);
    pause_record_take(&record, true, "");
    ck_assert_int_eq(record.next, PAUSE_READ_PART);
    pause_record_take(&record, true, words);
}

START_TEST(a_kind_is_joined_from_its_parts_and_a_free_place_is_skipped)
{
    char name[CONF_MARKER_NAME_BYTES];
    record = (struct pause_record){0};
    begin_place();
    pause_record_take(&record, false, "");
    begin_place();
    show_part("Billing%3A%3AInvoiceJo%2' of type 'longstr'");
    pause_record_subject(&record, "jobs", name);
    ck_assert_str_eq(name + strlen(name) - 4, ".1.1");
    show_part("7b' of ty...");
    pause_record_take(&record, false, "");
    ck_assert_int_eq(record.next, PAUSE_IS_READ);
    ck_assert_uint_eq(record.n_places, 2);
    ck_assert_str_eq(record.kinds[0], "");
    ck_assert_str_eq(record.kinds[1], "Billing::InvoiceJo'b");
}
END_TEST

START_TEST(a_kind_that_is_cut_or_lacks_its_last_part_pauses_nothing)
{
    record = (struct pause_record){0};
    begin_place();
    show_part("expo...");
    begin_place();
    show_part("123456789012345678901234'");
    pause_record_take(&record, false, "");
    ck_assert_uint_eq(record.n_places, 2);
    ck_assert_str_eq(record.kinds[0], "");
    ck_assert_str_eq(record.kinds[1], "");
}
END_TEST

START_TEST(a_reading_ends_although_every_exchange_exists)
{
    record = (struct pause_record){0};
    while (record.next != PAUSE_IS_READ) {
        begin_place();
        while (record.next == PAUSE_ASK_PART)
            show_part("123456789012345678901234'");
    }
    ck_assert_uint_eq(record.n_places, PAUSE_PLACES);
    ck_assert_str_eq(record.kinds[PAUSE_PLACES - 1], "");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_kind_is_joined_from_its_parts_and_a_free_place_is_skipped,
                                  a_kind_that_is_cut_or_lacks_its_last_part_pauses_nothing,
                                  a_reading_ends_although_every_exchange_exists, NULL};
    return suite_of("pause", tests);
}
