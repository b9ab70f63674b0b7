#include "base/multimap.h"

#include "base/rng.h"
#include "lib/testmain.h"

enum { KEYS = 6, VALUES = 5 };

static char values[VALUES];

static void compare(const struct multimap *m, bool has[KEYS][VALUES])
{
    for (uint64_t key = 0; key < KEYS; key++) {
        struct multimap_range found = multimap_find(m, key);
        size_t n = 0;
        for (size_t v = 0; v < VALUES; v++)
            n += has[key][v];
        ck_assert_uint_eq(found.n, n);
        for (size_t i = 0; i < found.n; i++)
            ck_assert(has[key][(char *)found.v[i].value - values]);
    }
}

START_TEST(it_has_the_pairs_that_a_table_has)
{
    struct rng rng = {1};
    struct multimap m = {0};
    bool has[KEYS][VALUES] = {{false}};
    for (int i = 0; i < 2000; i++) {
        size_t key = (size_t)(rng_unit(&rng) * KEYS), v = (size_t)(rng_unit(&rng) * VALUES);
        double action = rng_unit(&rng);
        has[key][v] = action < 0.6;
        if (action < 0.6) {
            ck_assert_int_eq(multimap_add(&m, key, &values[v]), 0);
        } else if (action < 0.95) {
            multimap_remove(&m, key, &values[v]);
        } else {
            multimap_remove_value(&m, &values[v]);
            for (size_t k = 0; k < KEYS; k++)
                has[k][v] = false;
        }
        compare(&m, has);
    }
    multimap_fini(&m);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {it_has_the_pairs_that_a_table_has, NULL};
    return suite_of("multimap", tests);
}
