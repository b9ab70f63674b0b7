#include "base/array.h"

#include "base/err.h"
#include "lib/testmain.h"

#include <stdint.h>
#include <stdlib.h>

START_TEST(growth_doubles_and_keeps_the_elements)
{
    int *v = NULL;
    size_t cap = 0;
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_eq(array_reserve(&v, &cap, (size_t)i + 1, sizeof *v), 0);
        v[i] = i;
    }
    ck_assert_uint_eq(cap, 1024);
    ck_assert_int_eq(array_reserve(&v, &cap, 5000, sizeof *v), 0);
    ck_assert_uint_eq(cap, 5000);
    for (int i = 0; i < 1000; i++)
        ck_assert_int_eq(v[i], i);
    free(v);
}
END_TEST

START_TEST(an_overflowing_size_changes_nothing)
{
    int *v = NULL;
    size_t cap = 0;
    ck_assert_int_eq(array_reserve(&v, &cap, 3, sizeof *v), 0);
    const int *before = v;
    ck_assert_int_eq(array_reserve(&v, &cap, SIZE_MAX / sizeof *v + 2, sizeof *v), ERR_NOMEM);
    ck_assert_ptr_eq(v, before);
    ck_assert_uint_eq(cap, 3);
    free(v);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {growth_doubles_and_keeps_the_elements,
                                  an_overflowing_size_changes_nothing, NULL};
    return suite_of("array", tests);
}
