#include "io/amqp/server_version.h"

#include "base/compiler.h"
#include "lib/testmain.h"

static const struct {
    const char *text;
    struct server_version version;
} cases[] = {
    {"3.10.8", {3, 10, 8}},
    {"4.2.5", {4, 2, 5}},
    {"4.3.0-rc.1", {4, 3, 0}},
    {"3.13.7+2.gabcdef", {3, 13, 7}},
    {"4.1", {4, 1, 0}},
    {"4.1.2.3", {4, 1, 2}},
    {"99999.0.1", {99999, 0, 1}},
    {"", {0, 0, 0}},
    {"4", {0, 0, 0}},
    {"4.", {0, 0, 0}},
    {"4.2.", {0, 0, 0}},
    {"-4.2.5", {0, 0, 0}},
    {"0.9.1", {0, 0, 0}},
    {"4294967300.0.0", {0, 0, 0}},
    {"development", {0, 0, 0}},
};

/* Releases and pre-releases are read, and any other text is the unknown version. */
START_TEST(a_version_is_read_whole_or_not_at_all)
{
    struct server_version v = server_version_parse(text_of(cases[_i].text));
    ck_assert_uint_eq(v.major, cases[_i].version.major);
    ck_assert_uint_eq(v.minor, cases[_i].version.minor);
    ck_assert_uint_eq(v.patch, cases[_i].version.patch);
}
END_TEST

/* A value from the wire is not terminated. */
START_TEST(nothing_is_read_past_the_end)
{
    ck_assert_uint_eq(server_version_parse((struct text){"4.2.57", 5}).patch, 5);
    ck_assert(!server_version_is_known(server_version_parse((struct text){NULL, 0})));
}
END_TEST

/* The major number decides first, and the unknown version is never recent enough. */
START_TEST(versions_are_compared_by_number)
{
    ck_assert(server_version_at_least((struct server_version){4, 0, 0}, 4, 0));
    ck_assert(server_version_at_least((struct server_version){4, 0, 0}, 3, 13));
    ck_assert(!server_version_at_least((struct server_version){3, 13, 7}, 4, 0));
    ck_assert(!server_version_at_least((struct server_version){4, 2, 9}, 4, 3));
    ck_assert(!server_version_at_least((struct server_version){0, 0, 0}, 0, 0));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {nothing_is_read_past_the_end, versions_are_compared_by_number,
                                  NULL};
    Suite *s = suite_of("server_version", tests);
    TCase *table = tcase_create("table");
    tcase_add_loop_test(table, a_version_is_read_whole_or_not_at_all, 0, ARRAY_SIZE(cases));
    suite_add_tcase(s, table);
    return s;
}
