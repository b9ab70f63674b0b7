#include "config/bypass.h"

#include "lib/testmain.h"

#include <string.h>

START_TEST(a_marker_has_its_queues_name)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_bypass_marker_name("jobs", name);
    ck_assert_str_eq(name, "harbinger.bypass.jobs");
}
END_TEST

START_TEST(long_names_stay_apart_and_whole_characters)
{
    char queue[256] = "", first[CONF_MARKER_NAME_BYTES], second[CONF_MARKER_NAME_BYTES];
    for (size_t i = 0; i < 254; i++)
        queue[i] = "\xc3\xa4"[i % 2];
    conf_bypass_marker_name(queue, first);
    queue[254] = 'x';
    conf_bypass_marker_name(queue, second);
    ck_assert_str_ne(first, second);
    ck_assert_uint_eq(strcspn(first, "~"), strlen("harbinger.bypass.") + 212);
    ck_assert_uint_eq(strlen(strchr(first, '~')), 17);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_marker_has_its_queues_name,
                                  long_names_stay_apart_and_whole_characters, NULL};
    return suite_of("bypass", tests);
}
