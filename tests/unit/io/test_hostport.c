#include "io/net/hostport.h"

#include "lib/testmain.h"

/* The last colon separates the parts, and only a pair of brackets around the whole host is removed. */
START_TEST(the_last_colon_splits)
{
    static const struct {
        const char *address, *host, *port;
        bool bracketed;
    } rows[] = {
        {"rabbit.example:5672", "rabbit.example", "5672", false},
        {"127.0.0.1:0", "127.0.0.1", "0", false},
        {"localhost:http", "localhost", "http", false},
        {"[::1]:80", "::1", "80", true},
        {"::1:80", "::1", "80", false},
        {"[::1:80", "[::1", "80", false},
        {"::1]:80", "::1]", "80", false},
        {"[::1]", "[:", "1]", false},
        {"[[a]]:1", "[a]", "1", true},
        {"[]:80", "", "80", true},
        {"[:80", "[", "80", false},
        {":80", "", "80", false},
        {"host:", "host", "", false},
        {":", "", "", false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct hostport parts;
        ck_assert_msg(hostport_split(rows[i].address, &parts), "%s", rows[i].address);
        ck_assert_msg(text_equal(parts.host, text_of(rows[i].host)), "%s", rows[i].address);
        ck_assert_str_eq(parts.port, rows[i].port);
        ck_assert_int_eq(parts.bracketed, rows[i].bracketed);
    }
}
END_TEST

START_TEST(an_address_needs_a_colon)
{
    static const char *const bad[] = {"", "9690", "localhost", "[]"};
    struct hostport parts;
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        ck_assert_msg(!hostport_split(bad[i], &parts), "%s", bad[i]);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_last_colon_splits, an_address_needs_a_colon, NULL};
    return suite_of("hostport", tests);
}
