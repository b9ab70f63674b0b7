#include "base/buf.h"

#include "lib/testmain.h"

#include <stdint.h>
#include <string.h>

/* Appends of every kind add up, are terminated, and reset keeps the memory. */
START_TEST(appends_add_up)
{
    struct buf b = {0};
    for (int i = 0; i < 1000; i++)
        ck_assert_int_eq(buf_printf(&b, "%d,", i), 0);
    ck_assert_int_eq(buf_append(&b, "\0x", 2), 0);
    ck_assert_uint_eq(b.n, 10 * 2 + 90 * 3 + 900 * 4 + 2);
    ck_assert_int_eq(b.p[b.n], '\0');
    size_t cap = b.cap;
    buf_reset(&b);
    ck_assert_uint_eq(b.n, 0);
    ck_assert_uint_eq(b.cap, cap);
    buf_fini(&b);
    ck_assert_int_eq(buf_append(&b, "again", 5), 0);
    ck_assert_str_eq(b.p, "again");
    buf_fini(&b);
}
END_TEST

/* A reader that is always behind finds everything in its order, and the buffer stays small. */
START_TEST(what_was_read_is_dropped)
{
    struct buf b = {0};
    size_t at = 0;
    for (uint32_t n = 0; n < 50000; n++) {
        uint32_t first;
        ck_assert_int_eq(buf_append(&b, &n, sizeof n), 0);
        if (n < 1000)
            continue;
        memcpy(&first, b.p + at, sizeof first);
        ck_assert_uint_eq(first, n - 1000);
        at += sizeof first;
        buf_drop_read(&b, &at);
    }
    ck_assert_uint_le(b.cap, 128 << 10);
    ck_assert_int_eq(b.p[b.n], '\0');
    at = b.n;
    buf_drop_read(&b, &at);
    ck_assert_uint_eq(b.n + at, 0);
    buf_fini(&b);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {appends_add_up, what_was_read_is_dropped, NULL};
    return suite_of("buf", tests);
}
