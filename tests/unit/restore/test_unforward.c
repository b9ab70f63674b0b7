/* The expiration and the user with which a forwarded or parked job returns to the intake. */
#include "restore/unforward.h"

#include "lib/testmain.h"

#include <stdio.h>

/* Returns "none" for a job without an expiration. `expiration` may be NULL. */
static const char *restored(const char *expiration, const char *name, const char *value)
{
    static char out[32];
    struct header h = header_text(name, text_of(value));
    struct props_edit edit = {.priority = -1, .add = &h, .n_add = 1};
    struct message_address address = {text_of(""), text_of("work")};
    struct props props = {0};
    struct buf raw = {0};
    if (expiration != NULL)
        edit.expiration = text_of(expiration);
    ck_assert_int_eq(props_edit(&props, &edit, &raw), 0);
    struct message *m = message_new(0, &address, buf_text(&raw), 0);
    struct message *job = unforward_message(m, "jobs", NULL, true);
    ck_assert_ptr_nonnull(job);
    props = message_props(job);
    ck_assert(!props_header(&props, text_of(name), &h));
    struct text t = props_text(&props, PROP_EXPIRATION);
    if (t.p == NULL)
        t = text_of("none");
    snprintf(out, sizeof out, "%.*s", (int)t.n, t.p);
    message_free(job);
    message_free(m);
    buf_fini(&raw);
    return out;
}

START_TEST(a_job_returns_with_its_producers_expiration)
{
    ck_assert_str_eq(restored("500", "x-harbinger-ttl", "/500"), "none");
    ck_assert_str_eq(restored("500", "x-harbinger-ttl", "60000/500"), "60000");
    ck_assert_str_eq(restored("0", "x-harbinger-ttl", "315360000000/0"), "315360000000");
    ck_assert_str_eq(restored(NULL, "x-harbinger-expiration", "60000"), "60000");
}
END_TEST

START_TEST(a_stale_header_changes_nothing)
{
    ck_assert_str_eq(restored("700", "x-harbinger-ttl", "/500"), "700");
    ck_assert_str_eq(restored(NULL, "x-harbinger-ttl", "60000/500"), "none");
    ck_assert_str_eq(restored(NULL, "x-harbinger-ttl", "60000/"), "none");
}
END_TEST

/* RabbitMQ would close the mover's channel, so one such job would block the restore. */
START_TEST(a_header_never_yields_an_expiration_that_rabbitmq_refuses)
{
    static const char *const malformed[] = {"",
                                            "/",
                                            "500",
                                            "x/500",
                                            "-1/500",
                                            "1 /500",
                                            "1/500/500",
                                            "315360000001/500",
                                            "0000000000001/500"};
    for (size_t i = 0; i < ARRAY_SIZE(malformed); i++)
        ck_assert_str_eq(restored("500", "x-harbinger-ttl", malformed[i]), "500");
}
END_TEST

static bool gets_user(const char *login, bool is_trusted)
{
    struct header h = header_text("x-harbinger-user-id", text_of("admin"));
    struct props_edit edit = {.priority = -1, .add = &h, .n_add = 1};
    struct message_address address = {text_of(""), text_of("work")};
    struct buf raw = {0};
    ck_assert_int_eq(props_edit(&(struct props){0}, &edit, &raw), 0);
    struct message *m = message_new(0, &address, buf_text(&raw), 0);
    struct message *job = unforward_message(m, "jobs", login, is_trusted);
    struct props props = message_props(job);
    bool has_user = props_text(&props, PROP_USER_ID).p != NULL;
    message_free(job);
    message_free(m);
    buf_fini(&raw);
    return has_user;
}

START_TEST(only_a_trusted_header_becomes_a_user_id)
{
    ck_assert(gets_user(NULL, true) && gets_user("admin", true) && !gets_user("harbinger", true));
    ck_assert(!gets_user(NULL, false) && !gets_user("admin", false));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_job_returns_with_its_producers_expiration,
                                  a_stale_header_changes_nothing,
                                  only_a_trusted_header_becomes_a_user_id,
                                  a_header_never_yields_an_expiration_that_rabbitmq_refuses, NULL};
    return suite_of("unforward", tests);
}
