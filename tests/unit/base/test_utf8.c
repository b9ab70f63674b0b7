#include "base/utf8.h"

#include "base/compiler.h"
#include "lib/testmain.h"

/* Each length at both of its ends, and around what is left out. */
START_TEST(characters_have_their_length_and_value)
{
    static const struct {
        const char *text;
        size_t n;
        uint32_t value;
    } good[] = {
        {"\x7f", 1, 0x7f},
        {"\xc2\x80", 2, 0x80},
        {"\xdf\xbf", 2, 0x7ff},
        {"\xe0\xa0\x80", 3, 0x800},
        {"\xed\x9f\xbf", 3, 0xd7ff},
        {"\xee\x80\x80", 3, 0xe000},
        {"\xef\xbf\xbf", 3, 0xffff},
        {"\xf0\x90\x80\x80", 4, 0x10000},
        {"\xf4\x8f\xbf\xbf", 4, 0x10ffff},
    };
    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        ck_assert_uint_eq(utf8_bytes(good[i].text, strlen(good[i].text)), good[i].n);
        ck_assert_uint_eq(utf8_value(good[i].text, good[i].n), good[i].value);
    }
    ck_assert_uint_eq(utf8_bytes("\0", 1), 1);
}
END_TEST

START_TEST(all_else_is_none)
{
    static const struct {
        const char *text, *why;
    } bad[] = {
        {"\x80", "nothing begins so"},
        {"\xc2", "cut"},
        {"\xe2\x82", "cut"},
        {"\xc2\x41", "the second byte does not follow"},
        {"\xc1\xbf", "overlong"},
        {"\xe0\x9f\xbf", "overlong"},
        {"\xf0\x8f\xbf\xbf", "overlong"},
        {"\xed\xa0\x80", "a surrogate"},
        {"\xf4\x90\x80\x80", "above the last character"},
        {"\xf5\x80\x80\x80", "above the last character"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        ck_assert_msg(!utf8_is_valid(text_of(bad[i].text)), "number %zu: %s", i, bad[i].why);
    ck_assert(utf8_is_valid(text_of("gr\xc3\xbc\xc3\x9f")));
    ck_assert(utf8_is_valid(text_of("")));
}
END_TEST

START_TEST(repair_keeps_what_is_whole)
{
    char text[] = "a\xff\xc3\xbc\xe2\x82";
    utf8_repair(text, strlen(text));
    ck_assert_str_eq(text, "a?\xc3\xbc??");
    ck_assert(utf8_is_valid(text_of(text)));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {characters_have_their_length_and_value, all_else_is_none,
                                  repair_keeps_what_is_whole, NULL};
    return suite_of("utf8", tests);
}
