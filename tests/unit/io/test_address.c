#include "io/net/address.h"

#include "lib/testmain.h"

/* Addresses are numbers with a port; anything else is refused with the reason. */
START_TEST(addresses_are_strict)
{
    static const char *const good[] = {"127.0.0.1:9690", "0.0.0.0:0", "[::1]:0", "[::]:65535",
                                       "localhost:80"};
    static const char *const bad[] = {
        "",
        "9690",
        "127.0.0.1",
        "127.0.0.1:",
        "127.0.0.1:65536",
        "127.0.0.1:-1",
        "::1:80",
        "[::1]",
        "[::1:80",
        "::1]:80",
        "example.org:80",
        "[127.0.0.1]:80",
        ":80",
        "[]:80",
        "1.2.3.4.5.6.7.8.9.1.2.3.4.5.6.7.8.9.1.2.3.4.5.6.7.8.9.1.2.3:80",
        "127.1:80"};
    union address at;
    struct err e = {0};
    for (size_t i = 0; i < ARRAY_SIZE(good); i++)
        ck_assert_msg(address_parse(good[i], &at, &e) == 0, "%s", good[i]);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        ck_assert_msg(address_parse(bad[i], &at, &e) == ERR_INVALID, "%s", bad[i]);
}
END_TEST

/* What is printed reads back as the same address. */
START_TEST(addresses_print_as_they_were_read)
{
    static const struct {
        const char *text, *printed;
        uint16_t port;
        bool loopback;
    } rows[] = {
        {"127.0.0.1:9690", "127.0.0.1:9690", 9690, true},
        {"localhost:80", "127.0.0.1:80", 80, true},
        {"0.0.0.0:0", "0.0.0.0:0", 0, false},
        {"[::1]:65535", "[::1]:65535", 65535, true},
        {"[::ffff:127.0.0.2]:1", "[::ffff:127.0.0.2]:1", 1, true},
        {"[::ffff:10.0.0.1]:1", "[::ffff:10.0.0.1]:1", 1, false},
        {"[2001:db8::7]:5672", "[2001:db8::7]:5672", 5672, false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        union address at;
        char printed[ADDRESS_BYTES];
        struct err e = {0};
        ck_assert_msg(address_parse(rows[i].text, &at, &e) == 0, "%s", e.msg);
        address_print(&at, printed);
        ck_assert_str_eq(printed, rows[i].printed);
        ck_assert_uint_eq(address_port(&at), rows[i].port);
        ck_assert_int_eq(address_is_loopback(&at), rows[i].loopback);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {addresses_are_strict, addresses_print_as_they_were_read, NULL};
    return suite_of("address", tests);
}
