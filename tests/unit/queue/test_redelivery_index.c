#include "queue/intake/redelivery_index.h"

#include "base/buf.h"
#include "lib/testmain.h"

#include <stdlib.h>
#include <string.h>

static const struct hash_seed seed = {1, 2};

/* Properties with one header of type I, and a type property of one letter. */
static struct message *message(const char *body, const char *name, char number)
{
    char props[64] = {(char)0x20, (char)0x20, 0, 0, 0, 0};
    size_t n_name = strlen(name), n = 6;
    props[n++] = (char)n_name;
    memcpy(props + n, name, n_name);
    n += n_name;
    memcpy(props + n, "I\0\0\0", 4);
    n += 4;
    props[n++] = number;
    props[5] = (char)(n - 6);
    memcpy(props + n, "\1t", 2);
    n += 2;
    struct message_address address = {text_of(""), text_of("intake")};
    struct message *m = message_new(offsetof(struct delivery, message), &address,
                                    (struct text){props, n}, strlen(body));
    ck_assert_ptr_nonnull(m);
    ck_assert(!m->opaque);
    memcpy(message_body_at(m, 0), body, strlen(body));
    return m;
}

static struct delivery *delivery(struct message *m)
{
    return delivery_of(m);
}

static void release(struct delivery *h)
{
    message_free(&h->message);
}

static bool untouched(const struct delivery *h)
{
    return h->cookie == NULL;
}

static struct awaited *find(struct redelivery_index *u, struct delivery *arrival, bool redelivered)
{
    arrival->redelivered = redelivered;
    return redelivery_find(u, arrival, untouched);
}

/* Finds with a message that is freed, and takes it out. */
static struct delivery *take(struct redelivery_index *u, struct message *m, bool redelivered)
{
    struct awaited *a = find(u, delivery(m), redelivered);
    struct delivery *h = a != NULL ? a->delivery : NULL;
    if (a != NULL)
        redelivery_remove(u, a);
    message_free(m);
    return h;
}

/* A delivery is known again by all that it is. */
START_TEST(what_differs_in_anything_is_not_taken)
{
    struct redelivery_index u;
    redelivery_init(&u, &seed, 4096);
    struct delivery *h = delivery(message("body", "n", 1));
    struct awaited *a = redelivery_add(&u, h, 5);
    ck_assert_ptr_nonnull(a);
    ck_assert(h->awaits_redelivery && h->awaited == a && a->since == 5 &&
              redelivery_oldest(&u) == a);
    ck_assert_ptr_null(take(&u, message("bodx", "n", 1), true));
    ck_assert_ptr_null(take(&u, message("body", "m", 1), true));
    ck_assert_ptr_null(take(&u, message("body", "n", 2), true));
    ck_assert_ptr_null(take(&u, message("", "n", 1), true));
    ck_assert_ptr_eq(take(&u, message("body", "n", 1), true), h);
    ck_assert(!h->awaits_redelivery && u.n == 0);
    ck_assert_ptr_null(redelivery_oldest(&u));
    ck_assert_ptr_null(take(&u, message("body", "n", 1), true));
    release(h);
    redelivery_fini(&u);
}
END_TEST

/* RabbitMQ counts deliveries in a header, and adds it with the first redelivery. */
START_TEST(the_count_of_deliveries_makes_no_difference)
{
    struct redelivery_index u;
    redelivery_init(&u, &seed, 4096);
    struct delivery *h = delivery(message("b", "x-delivery-count", 1));
    ck_assert_ptr_nonnull(redelivery_add(&u, h, 0));
    ck_assert_ptr_eq(take(&u, message("b", "x-delivery-count", 2), true), h);
    release(h);
    redelivery_fini(&u);
}
END_TEST

/* Of equal ones the oldest is taken, and each once. */
START_TEST(equal_messages_are_interchangeable)
{
    struct redelivery_index u;
    struct delivery *h[3];
    redelivery_init(&u, &seed, 4096);
    for (int i = 0; i < 3; i++)
        ck_assert_ptr_nonnull(redelivery_add(&u, h[i] = delivery(message("same", "n", 1)), i));
    redelivery_remove(&u, h[1]->awaited);
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), h[0]);
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), h[2]);
    ck_assert_ptr_null(take(&u, message("same", "n", 1), true));
    for (int i = 0; i < 3; i++)
        release(h[i]);
    redelivery_fini(&u);
}
END_TEST

/* A message that was never delivered before is not taken for one that somebody has begun with. */
START_TEST(a_new_message_is_taken_only_for_an_untouched_one)
{
    struct redelivery_index u;
    redelivery_init(&u, &seed, 4096);
    struct delivery *begun = delivery(message("same", "n", 1)),
                    *idle = delivery(message("same", "n", 1));
    begun->cookie = begun;
    ck_assert_ptr_nonnull(redelivery_add(&u, begun, 0));
    ck_assert_ptr_null(take(&u, message("same", "n", 1), false));
    ck_assert_ptr_nonnull(redelivery_add(&u, idle, 1));
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), false), idle);
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), begun);
    release(begun);
    release(idle);
    redelivery_fini(&u);
}
END_TEST

/* One that somebody has begun with may have expired at RabbitMQ: what comes again is rather the other. */
START_TEST(an_untouched_one_is_taken_first)
{
    struct redelivery_index u;
    redelivery_init(&u, &seed, 4096);
    struct delivery *begun = delivery(message("same", "n", 1)),
                    *idle = delivery(message("same", "n", 1));
    begun->cookie = begun;
    ck_assert_ptr_nonnull(redelivery_add(&u, begun, 0));
    ck_assert_ptr_nonnull(redelivery_add(&u, idle, 1));
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), idle);
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), begun);
    release(begun);
    release(idle);
    redelivery_fini(&u);
}
END_TEST

/* One that was settled stands for a message still, in its turn among those that somebody has begun with. */
START_TEST(a_settled_one_keeps_its_turn)
{
    struct redelivery_index u;
    struct delivery *h[3];
    redelivery_init(&u, &seed, 4096);
    for (int i = 0; i < 3; i++) {
        h[i] = delivery(message("same", "n", 1));
        h[i]->cookie = h[i];
        ck_assert_ptr_nonnull(redelivery_add(&u, h[i], i));
    }
    redelivery_settle(&u, h[1]->awaited, EXIT_DISCARD, 5);
    ck_assert_ptr_null(h[1]->awaited);
    ck_assert_ptr_null(find(&u, h[1], false));
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), h[0]);
    struct awaited *a = find(&u, h[1], true);
    ck_assert_ptr_nonnull(a);
    ck_assert(a->delivery == NULL && a->settled == EXIT_DISCARD && a->since == 5);
    redelivery_remove(&u, a);
    ck_assert_ptr_eq(take(&u, message("same", "n", 1), true), h[2]);
    for (int i = 0; i < 3; i++)
        release(h[i]);
    redelivery_fini(&u);
}
END_TEST

/* Workers go on in an outage: all that can be awaited, twice the largest window, may be settled and equal
 * when it comes again. To look through it for each message would take many minutes. */
START_TEST(equal_ones_that_were_settled_cost_no_search)
{
    enum { AWAITED_MOST = 400000 };
    struct redelivery_index u;
    struct delivery *h = delivery(message("tick", "n", 1));
    redelivery_init(&u, &seed, 4096);
    for (int i = 0; i < AWAITED_MOST; i++) {
        struct awaited *a = redelivery_add(&u, h, i);
        ck_assert_ptr_nonnull(a);
        redelivery_settle(&u, a, EXIT_ACK, i);
    }
    ck_assert_ptr_null(find(&u, h, false));
    for (int i = 0; i < AWAITED_MOST; i++) {
        struct awaited *a = find(&u, h, true);
        ck_assert_ptr_nonnull(a);
        ck_assert_int_eq(a->since, i);
        redelivery_remove(&u, a);
    }
    ck_assert_uint_eq(u.n, 0);
    release(h);
    redelivery_fini(&u);
}
END_TEST

/* The order is that of joining, or of the latest touch. */
START_TEST(the_oldest_is_first)
{
    struct redelivery_index u;
    redelivery_init(&u, &seed, 4096);
    struct delivery *first = delivery(message("a", "n", 1)),
                    *second = delivery(message("b", "n", 1));
    struct awaited *a = redelivery_add(&u, first, 1), *b = redelivery_add(&u, second, 2);
    redelivery_touch(&u, a, 3);
    ck_assert_ptr_eq(redelivery_oldest(&u), b);
    ck_assert_int_eq(a->since, 3);
    redelivery_remove(&u, b);
    ck_assert_ptr_eq(redelivery_oldest(&u), a);
    redelivery_remove(&u, a);
    release(first);
    release(second);
    redelivery_fini(&u);
}
END_TEST

/* Else the ack that is owed to the original could end the copy, after RabbitMQ has dropped the original. */
START_TEST(a_copy_is_not_taken_for_its_original)
{
    struct redelivery_index u;
    struct delivery *original = delivery(message("a", "n", 1)),
                    *copy = delivery(message("a", "n", 1));
    copy->generation = 1;
    redelivery_init(&u, &seed, 4096);
    struct awaited *a = redelivery_add(&u, original, 0);
    ck_assert_ptr_null(find(&u, copy, true));
    ck_assert_ptr_eq(find(&u, original, true), a);
    redelivery_remove(&u, a);
    release(original);
    release(copy);
    redelivery_fini(&u);
}
END_TEST

static struct message *with_headers(const char headers[8])
{
    char props[14] = {0x20, 0, 0, 0, 0, 8};
    struct message_address address = {text_of(""), text_of("intake")};
    memcpy(props + 6, headers, 8);
    return message_new(offsetof(struct delivery, message), &address,
                       (struct text){props, sizeof props}, 0);
}

START_TEST(the_order_of_headers_makes_no_difference)
{
    struct redelivery_index u;
    struct delivery *job = delivery(with_headers("\1zt\1\1at\0"));
    redelivery_init(&u, &seed, 4096);
    ck_assert_ptr_nonnull(redelivery_add(&u, job, 0));
    ck_assert_ptr_null(take(&u, with_headers("\1at\1\1zt\0"), true));
    ck_assert_ptr_eq(take(&u, with_headers("\1at\0\1zt\1"), true), job);
    release(job);
    redelivery_fini(&u);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_copy_is_not_taken_for_its_original,
                                  the_order_of_headers_makes_no_difference,
                                  what_differs_in_anything_is_not_taken,
                                  the_count_of_deliveries_makes_no_difference,
                                  equal_messages_are_interchangeable,
                                  a_new_message_is_taken_only_for_an_untouched_one,
                                  an_untouched_one_is_taken_first,
                                  a_settled_one_keeps_its_turn,
                                  equal_ones_that_were_settled_cost_no_search,
                                  the_oldest_is_first,
                                  NULL};
    return suite_of("unbacked", tests);
}
