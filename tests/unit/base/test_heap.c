#include "base/heap.h"

#include "base/compiler.h"
#include "base/rng.h"
#include "lib/testmain.h"

enum { N = 60 };

struct item {
    struct heap_node node;
    uint64_t key;
    bool inside;
};

static bool before(const struct heap_node *a, const struct heap_node *b)
{
    return ((const struct item *)a)->key < ((const struct item *)b)->key;
}

static struct item *least(struct item *items)
{
    struct item *found = NULL;
    for (int i = 0; i < N; i++)
        if (items[i].inside && (found == NULL || items[i].key < found->key))
            found = &items[i];
    return found;
}

/* Against a search of all: adding, removing any one, the least on top. */
START_TEST(the_least_is_on_top)
{
    struct item items[N] = {0};
    struct heap heap = {0};
    struct rng rng = {7};
    for (int step = 0; step < 20000; step++) {
        struct item *it = &items[rng_next(&rng) % N];
        if (rng_next(&rng) % 4 == 0 && heap.top != NULL)
            it = CONTAINER_OF(heap.top, struct item, node);
        if (it->inside) {
            heap_remove(&heap, &it->node, before);
        } else {
            it->key = rng_next(&rng) << 8 | (uint64_t)(it - items);
            heap_add(&heap, &it->node, before);
        }
        it->inside = !it->inside;
        struct item *expected = least(items);
        ck_assert_ptr_eq(heap.top, expected != NULL ? &expected->node : NULL);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_least_is_on_top, NULL};
    return suite_of("heap", tests);
}
