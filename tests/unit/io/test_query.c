#include "base/buf.h"
#include "io/http/http.h"
#include "lib/testmain.h"

static void expect_query(const char *query, const char *name, const char *value)
{
    struct buf out = {0};
    bool found = http_query(text_of(query), name, &out);
    ck_assert_msg(found == (value != NULL), "%s of %s", name, query);
    if (found)
        ck_assert_str_eq(out.p, value);
    buf_fini(&out);
}

/* Only a whole, well-formed value is found, decoded. */
START_TEST(values_are_found_and_decoded)
{
    expect_query("key=a", "key", "a");
    expect_query("other=1&key=a%2Fb%25&x", "key", "a/b%");
    expect_query("key=", "key", "");
    expect_query("key=a+b", "key", "a+b");
    expect_query("keys=a", "key", NULL);
    expect_query("key", "key", NULL);
    expect_query("", "key", NULL);
    expect_query("key=%", "key", NULL);
    expect_query("key=%4", "key", NULL);
    expect_query("key=%zz", "key", NULL);
    expect_query("key=a%00b", "key", NULL);
    expect_query("key=%c3%a9", "key", "\xc3\xa9");
    ck_assert(!http_query((struct text){NULL, 0}, "key", &(struct buf){0}));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {values_are_found_and_decoded, NULL};
    return suite_of("query", tests);
}
