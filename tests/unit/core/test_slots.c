/* Counting a consumer's slots from its acks. */
#include "core/slots/slots.h"
#include "lib/testmain.h"

enum { MAIL = 1, STRANGER = 2 };

/* A job with an estimate of 10 ms. */
static void ack(struct slots *s, uint64_t kind, uint32_t ahead, uint32_t proved, mono_t took_ms)
{
    slots_acked(s, (struct slots_ack){.proved = proved,
                                      .ahead = ahead,
                                      .kind = kind,
                                      .estimate = 10 * MONO_MS,
                                      .took = took_ms * MONO_MS});
}

static uint32_t count(const struct slots *s, uint32_t window)
{
    return slots_known(s) + slots_unproven(s, window);
}

START_TEST(a_pool_is_tried_until_a_job_waits)
{
    struct slots s = {0};
    for (uint32_t position = 1; position <= 4; position++) {
        ack(&s, MAIL, position - 1, position, 10);
        ck_assert_uint_eq(count(&s, UINT32_MAX), position + 1);
    }
    ack(&s, MAIL, 4, 4, 500);
    ck_assert_uint_eq(count(&s, UINT32_MAX), 4);
    ack(&s, MAIL, 0, 1, 10); /* in a quiet time */
    ck_assert_uint_eq(count(&s, UINT32_MAX), 4);
    ack(&s, MAIL, 4, 5, 10); /* the pool has grown */
    ck_assert_uint_eq(count(&s, UINT32_MAX), 6);
}
END_TEST

START_TEST(the_window_is_a_limit)
{
    struct slots s = {0};
    ck_assert_uint_eq(count(&s, 1), 1);
    ck_assert_uint_eq(count(&s, 10), 2);
    ack(&s, MAIL, 3, 4, 10);
    ck_assert_uint_eq(count(&s, 4), 4);
}
END_TEST

START_TEST(a_slow_job_alone_shows_no_limit)
{
    struct slots s = {0};
    ack(&s, MAIL, 1, 2, 10);
    ack(&s, MAIL, 1, 2, 500);     /* it had a proved slot */
    ack(&s, MAIL, 2, 2, 60);      /* it may just have been slow */
    ack(&s, STRANGER, 2, 2, 500); /* its estimate may be a guess */
    ck_assert_uint_eq(count(&s, UINT32_MAX), 3);
}
END_TEST

START_TEST(a_pool_that_shrinks_is_followed)
{
    struct slots s = {0};
    ack(&s, MAIL, 7, 8, 10);
    ack(&s, MAIL, 3, 3, 500);
    ck_assert(slots_known(&s) == 3 && slots_unproven(&s, 8) == 1);
    ack(&s, MAIL, 3, 3, 500);
    ck_assert_uint_eq(count(&s, 8), 3);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_pool_is_tried_until_a_job_waits, the_window_is_a_limit,
                                  a_slow_job_alone_shows_no_limit, a_pool_that_shrinks_is_followed,
                                  NULL};
    return suite_of("slots", tests);
}
