/* The form of a key that people read and type. */
#include "core/pipeline/key_name.h"

#include "base/err.h"
#include "lib/testmain.h"

START_TEST(names_and_encoded_forms_mean_the_same_key)
{
    static const char *const rows[][2] = {
        {"shop/Billing::InvoiceJob", "shop/Billing%3A%3AInvoiceJob"},
        {"-/App\\Größe 100%", "-/App%5CGr%C3%B6%C3%9Fe%20100%25"},
        {"a/image/resize/s12", "a/image%2Fresize/s12"},
        {"a%2Fb/upload%2Fs3", "a%2Fb/upload%2Fs3"},
        {"a/%2541", "a/%2541"},
        {"a/%FF%C2%9B", "a/%FF%C2%9B"},
        {"a//s3", "a//s3"},
        {"a/s3", "a/s3"},
        {"a/", "a/"},
        {"a", "a"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct key wanted, key;
        char text[KEY_PRINT_BYTES];
        ck_assert_int_eq(key_parse(text_of(rows[i][1]), true, &wanted), 0);
        key_name_print(&wanted, text);
        ck_assert_str_eq(text, rows[i][0]);
        for (size_t form = 0; form < 2; form++) {
            ck_assert_int_eq(key_name_parse(text_of(rows[i][form]), true, &key), 0);
            key_print(&key, text);
            ck_assert_str_eq(text, rows[i][1]);
            ck_assert_uint_eq(key.n_parent, wanted.n_parent);
        }
    }
}
END_TEST

START_TEST(impossible_names_are_refused)
{
    static const char *const bad[] = {"", "a/b\n", "a%1Fb", "a/%00"};
    char long_name[KEY_MAX_BYTES + 1];
    struct key key;
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        ck_assert_int_eq(key_name_parse(text_of(bad[i]), true, &key), ERR_INVALID);
    memset(long_name, ':', sizeof long_name);
    ck_assert_int_eq(key_name_parse((struct text){long_name, KEY_MAX_BYTES}, true, &key), 0);
    ck_assert_int_eq(key_name_parse((struct text){long_name, sizeof long_name}, true, &key),
                     ERR_INVALID);
}
END_TEST

START_TEST(a_missing_producer_is_shown_only_where_the_kind_would_be_misread)
{
    static const char *const whole[] = {"",        "-",        "-/",        "-/-", "-//s3",
                                        "-/%2541", "-/job/s3", "shop/mail", "-a/b"};
    static const char *const bare[] = {"-/shop.mail", "-/reports/sales", "-/sale 50%",
                                       "-//api/s3x"};
    for (size_t i = 0; i < ARRAY_SIZE(bare); i++)
        ck_assert_str_eq(key_name_shown(bare[i]), bare[i] + 2);
    for (size_t i = 0; i < ARRAY_SIZE(whole); i++)
        ck_assert_str_eq(key_name_shown(whole[i]), whole[i]);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {names_and_encoded_forms_mean_the_same_key,
                                  a_missing_producer_is_shown_only_where_the_kind_would_be_misread,
                                  impossible_names_are_refused, NULL};
    return suite_of("key_name", tests);
}
