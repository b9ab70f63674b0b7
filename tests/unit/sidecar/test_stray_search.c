/* When the sidecar asks the management API for a stray worker. The test plays that API. */
#include "sidecar/stray_search.h"

#include "lib/testmain.h"

#include <stdio.h>

#define INTAKE                                                                                  \
    "{\"consumer_details\": [{\"consumer_tag\": \"c\", \"channel_details\": {\"user\": \"u\", " \
    "\"connection_name\": \"a:1 -> b:2\", \"peer_host\": \"a\", \"peer_port\": 1}}]}"
#define CONNECTION "{\"client_properties\": {\"connection_name\": \"pod\"}}"

struct management_call {
    char path[300];
    void (*done)(void *ctx, const struct management_answer *a); /* NULL unless it is under way */
    void *ctx;
};

static struct management_call call;
static struct stray_search search;
static struct conf conf;

typeof(management_ask) __wrap_management_ask;
typeof(management_call_free) __wrap_management_call_free;

int __wrap_management_ask(struct management *m, const struct management_path *path,
                          void (*done)(void *ctx, const struct management_answer *a), void *ctx,
                          struct management_call **out)
{
    ck_assert(call.done == NULL);
    call = (struct management_call){.done = done, .ctx = ctx};
    (void)snprintf(call.path, sizeof call.path, "%s", path->name != NULL ? path->name : path->kind);
    *out = &call;
    return 0;
}

void __wrap_management_call_free(struct management_call *ended)
{
    if (ended != NULL)
        ended->done = NULL;
}

static void tick(int second, uint32_t n_workers)
{
    static char intake[] = "jobs", work[] = "work";
    conf.intake.queue = intake;
    conf.work.queue = work;
    stray_search_tick(&search, NULL, &conf, n_workers, (1000 + second) * MONO_S);
}

/* `body` is NULL for a failure. */
static void answer(const char *path, const char *body)
{
    struct management_answer a = {.body = body != NULL ? json_loads(body, 0, NULL) : NULL};
    ck_assert(call.done != NULL);
    ck_assert_str_eq(call.path, path);
    call.done(call.ctx, &a);
    json_decref(a.body);
}

static void find_stray(int second, const char *connection)
{
    tick(second, 1);
    answer("jobs", INTAKE);
    answer("work", "{}");
    answer("connections/a%3A1%20-%3E%20b%3A2", connection);
}

START_TEST(the_stray_is_named_as_far_as_the_api_shows_it)
{
    find_stray(0, NULL);
    ck_assert_str_eq(search.words, "a connection of user 'u' from a:1");
    find_stray(100, CONNECTION);
    ck_assert_str_eq(search.words, "connection 'pod' of user 'u' from a:1");
    tick(200, 1);
    answer("jobs", "{}");
    answer("work", "{}");
    ck_assert_str_eq(search.words, "");
    ck_assert(call.done == NULL);
    stray_search_reset(&search);
}
END_TEST

START_TEST(a_failure_keeps_the_result_and_a_reset_ends_the_search)
{
    find_stray(0, CONNECTION);
    tick(100, 1);
    answer("jobs", INTAKE);
    answer("work", NULL);
    ck_assert_str_eq(search.words, "connection 'pod' of user 'u' from a:1");
    tick(200, 1);
    answer("jobs", INTAKE);
    tick(300, 1); /* while the answer is awaited */
    stray_search_reset(&search);
    ck_assert_str_eq(search.words, "");
    ck_assert(call.done == NULL);
}
END_TEST

START_TEST(searches_become_rare_until_the_workers_change)
{
    static const int expected[] = {0, 5, 15, 35, 75, 135, 195, 200, 205, 215};
    size_t n = 0;
    for (int second = 0; second < 230; second++) {
        tick(second, second < 197 ? 1 : 2);
        if (call.done == NULL)
            continue;
        ck_assert_uint_lt(n, ARRAY_SIZE(expected));
        ck_assert_int_eq(second, expected[n]);
        n++;
        answer("jobs", NULL);
    }
    ck_assert_uint_eq(n, ARRAY_SIZE(expected));
    stray_search_reset(&search);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_stray_is_named_as_far_as_the_api_shows_it,
                                  a_failure_keeps_the_result_and_a_reset_ends_the_search,
                                  searches_become_rare_until_the_workers_change, NULL};
    return suite_of("stray_search", tests);
}
