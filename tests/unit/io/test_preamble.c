#include "io/proxy/preamble.h"

#include "base/err.h"
#include "lib/testmain.h"

#define BYTES(literal)               \
    {                                \
        literal, sizeof(literal) - 1 \
    }
#define V2        "\r\n\r\n\0\r\nQUIT\n"
#define V2_TCP4   "\xc0\x00\x02\x07\x0a\x00\x00\x01\x04\xd2\x16\x29"
#define LOOPBACK6 "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\1"

START_TEST(a_header_is_consumed_and_nothing_behind_it)
{
    static const struct {
        struct text header;
        enum preamble_origin origin;
        const char *source;
    } rows[] = {
        {BYTES("PROXY TCP4 192.0.2.7 10.0.0.1 1234 5673\r\n"), PREAMBLE_CLIENT, "192.0.2.7:1234"},
        {BYTES("PROXY TCP6 2001:db8::7 ::1 65535 0\r\n"), PREAMBLE_CLIENT, "[2001:db8::7]:65535"},
        {BYTES("PROXY UNKNOWN\r\n"), PREAMBLE_UNKNOWN, NULL},
        {BYTES("PROXY UNKNOWN anything at all\r\n"), PREAMBLE_UNKNOWN, NULL},
        {BYTES(V2 "\x21\x11\0\x0c" V2_TCP4), PREAMBLE_CLIENT, "192.0.2.7:1234"},
        {BYTES(V2 "\x21\x11\0\x10" V2_TCP4 "\4\0\1x"), PREAMBLE_CLIENT, "192.0.2.7:1234"},
        {BYTES(V2 "\x21\x21\0\x24" LOOPBACK6 LOOPBACK6 "\0\1\0\2"), PREAMBLE_CLIENT, "[::1]:1"},
        {BYTES(V2 "\x20\0\0\0"), PREAMBLE_BALANCER, NULL},
        {BYTES(V2 "\x20\x11\0\x0c" V2_TCP4), PREAMBLE_BALANCER, NULL},
        {BYTES(V2 "\x21\0\0\0"), PREAMBLE_UNKNOWN, NULL},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char bytes[200] = "";
        char source[ADDRESS_BYTES];
        struct preamble p = {0};
        size_t used = 0;
        memcpy(bytes, rows[i].header.p, rows[i].header.n);
        ck_assert_msg(preamble_feed(&p, (struct text){bytes, sizeof bytes}, &used) == 0, "row %zu",
                      i);
        ck_assert_uint_eq(used, rows[i].header.n);
        ck_assert_int_eq(p.origin, rows[i].origin);
        address_print(&p.source, source);
        ck_assert_msg(rows[i].source == NULL || strcmp(source, rows[i].source) == 0, "%s", source);
    }
}
END_TEST

START_TEST(malformed_headers_are_refused)
{
    static const struct text rows[] = {
        BYTES("A"),
        BYTES("\x16\x03\x01"),
        BYTES("PROXY \r\n"),
        BYTES("PROXY UDP4 192.0.2.7 10.0.0.1 1 2\r\n"),
        BYTES("PROXY TCP4 ::1 ::1 1 2\r\n"),
        BYTES("PROXY TCP4 127.0.0.1\0x 10.0.0.1 1 2\r\n"),
        BYTES("PROXY TCP4 192.0.2.7 10.0.0.1 65536 2\r\n"),
        BYTES("PROXY TCP4 192.0.2.7 10.0.0.1 1\r\n"),
        BYTES("PROXY TCP4 192.0.2.7 10.0.0.1 1 2 \r\n"),
        BYTES("PROXY TCP4  192.0.2.7 10.0.0.1 1 2\r\n"),
        BYTES(V2 "\x31\x11\0\x0c"),
        BYTES(V2 "\x22\x11\0\x0c"),
        BYTES(V2 "\x21\x21\0\x0c" V2_TCP4),
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct preamble p = {0};
        size_t used = 0;
        ck_assert_msg(preamble_feed(&p, rows[i], &used) == ERR_PROTOCOL, "row %zu", i);
    }
}
END_TEST

START_TEST(a_line_without_an_end_is_refused)
{
    char bytes[200] = "PROXY UNKNOWN ";
    struct preamble p = {0};
    size_t used = 0;
    ck_assert_int_eq(preamble_feed(&p, (struct text){bytes, sizeof bytes}, &used), ERR_PROTOCOL);
    ck_assert_uint_eq(used, PREAMBLE_LINE_MAX);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_header_is_consumed_and_nothing_behind_it,
                                  malformed_headers_are_refused, a_line_without_an_end_is_refused,
                                  NULL};
    return suite_of("preamble", tests);
}
