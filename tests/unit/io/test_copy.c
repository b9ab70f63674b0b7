#include "io/amqp/copy.h"

#include "lib/testmain.h"

#include <string.h>

static const struct copy_route route = {{"jobs", 4}, {"copies", 6}, {"sidecar", 7}};

static struct message *message_at(const char *exchange, const char *key, struct buf *props)
{
    struct message_address address = {text_of(exchange), text_of(key)};
    struct message *m = message_new(0, &address, (struct text){props->p, props->n}, 0);
    ck_assert_ptr_nonnull(m);
    buf_fini(props);
    return m;
}

/* As RabbitMQ would deliver `m` from elsewhere, with one more header. Frees `m`. */
static struct message *moved(struct message *m, const char *exchange, const char *key,
                             const struct header *added)
{
    struct props props = message_props(m);
    struct buf raw = {0};
    ck_assert_int_eq(
        props_edit(&props,
                   &(struct props_edit){.priority = -1, .add = added, .n_add = added != NULL},
                   &raw),
        0);
    message_free(m);
    return message_at(exchange, key, &raw);
}

static struct message *job(void)
{
    const struct header headers[] = {header_text("CC", text_of("other")),
                                     {text_of("x-delivery-count"), 'B', {"\2", 1}}};
    struct props_edit edit = {.priority = -1,
                              .user_id = text_of("shop"),
                              .expiration = text_of("5000"),
                              .add = headers,
                              .n_add = 2};
    struct props none = {0};
    struct buf raw = {0};
    ck_assert_int_eq(props_edit(&none, &edit, &raw), 0);
    return message_at("events", "order.paid", &raw);
}

static struct message *copy_at(const char *exchange, const char *key, enum copy_user user,
                               int64_t age_ms)
{
    struct message *m = job();
    struct copy_request request = {{1000, 2, 1}, 1000 + age_ms, user, route.login, false};
    struct buf raw = {0};
    ck_assert_uint_eq(copy_delivery_count(m), 2);
    ck_assert_int_eq(copy_props(m, &request, &raw), 0);
    message_free(m);
    return message_at(exchange, key, &raw);
}

/* Frees the copy. */
static struct copy_restored restored_from(struct message *copy)
{
    struct copy_restored out;
    ck_assert_int_eq(copy_restore(copy, &route, &out), 0);
    message_free(copy);
    return out;
}

static bool has(const struct message *m, enum prop which, const char *value)
{
    struct props props = message_props(m);
    return text_equal(props_text(&props, which), text_of(value));
}

static bool has_header(const struct message *m, const char *name, const char *value)
{
    struct props props = message_props(m);
    return text_equal(props_header_text(&props, text_of(name)), text_of(value));
}

START_TEST(a_copy_has_no_count_no_cc_our_user_and_the_time_that_is_left)
{
    struct message *copy = copy_at("", "jobs", COPY_USER_VOUCH, 1500),
                   *late = copy_at("", "jobs", COPY_USER_KEEP, 9000);
    ck_assert_uint_eq(copy_delivery_count(copy), 0);
    ck_assert(!has_header(copy, "CC", "other"));
    ck_assert(has(copy, PROP_USER_ID, "sidecar") && has(copy, PROP_EXPIRATION, "3500"));
    ck_assert(has(late, PROP_USER_ID, "shop") && has(late, PROP_EXPIRATION, "0"));
    message_free(copy);
    message_free(late);
}
END_TEST

START_TEST(restoring_gives_the_job_and_its_history_back)
{
    struct copy_restored r = restored_from(copy_at("copies", "order.paid", COPY_USER_VOUCH, 1500));
    ck_assert(text_equal(message_exchange(r.message), text_of("events")) && !r.misrouted);
    ck_assert(has(r.message, PROP_USER_ID, "shop") && has(r.message, PROP_EXPIRATION, "5000"));
    ck_assert(has_header(r.message, "CC", "other"));
    ck_assert(r.history.received_ms == 0 && r.left_ms == 3500 && r.history.failures == 2 &&
              r.history.generation == 1);
    ck_assert_ptr_null(restored_from(r.message).message);

    r = restored_from(copy_at("", "jobs", COPY_USER_VOUCH, 0));
    ck_assert(text_equal(message_routing_key(r.message), text_of("order.paid")) && r.misrouted);
    message_free(r.message);
}
END_TEST

/* A worker's package can get the copy straight from the queue. */
START_TEST(a_copy_tells_the_producers_expiration_until_it_is_restored)
{
    struct message *copy = copy_at("", "jobs", COPY_USER_VOUCH, 1500);
    ck_assert(has_header(copy, "x-harbinger-ttl", "5000/3500"));
    struct message *m = restored_from(copy).message;
    ck_assert(has_header(m, "x-harbinger-ttl", ""));
    message_free(m);

    struct message_address address = {text_of(""), text_of("jobs")};
    struct copy_request request = {.history = {1000, 0, 1}, .queue_ttl_ms = {true, 800}};
    m = message_new(0, &address, (struct text){"\0", 2}, 0);
    for (request.now_ms = 1100; request.now_ms <= 1200; request.now_ms += 100) {
        struct buf raw = {0};
        ck_assert_int_eq(copy_props(m, &request, &raw), 0);
        message_free(m);
        m = message_at("", "jobs", &raw);
    }
    ck_assert(has(m, PROP_EXPIRATION, "500") && has_header(m, "x-harbinger-ttl", "/500"));
    message_free(m);
}
END_TEST

START_TEST(a_user_id_that_we_did_not_vouch_for_stays_a_header)
{
    struct copy_restored r = restored_from(copy_at("", "jobs", COPY_USER_DROP, 0));
    ck_assert(has(r.message, PROP_USER_ID, "") &&
              has_header(r.message, "x-harbinger-user-id", "shop"));
    message_free(r.message);
}
END_TEST

static struct message *anonymous_copy(const char *exchange, const char *key, bool is_signed)
{
    struct message_address address = {text_of("events"), text_of("order.paid")};
    struct message *m = message_new(0, &address, (struct text){"\0", 2}, 0);
    struct copy_request request = {
        .history = {1000, 0, 1}, .login = route.login, .is_signed = is_signed};
    struct buf raw = {0};
    ck_assert_int_eq(copy_props(m, &request, &raw), 0);
    message_free(m);
    return message_at(exchange, key, &raw);
}

/* A producer can write all the headers of a copy, and its own user_id. */
START_TEST(a_route_is_restored_only_with_a_proof)
{
    struct copy_route spill = {.queue = route.queue, .is_spill_queue = true},
                      nameless = {.queue = route.queue};
    const struct {
        struct message *copy;
        const struct copy_route *route;
        bool is_proven;
    } cases[] = {
        {anonymous_copy("", "jobs", false), &route, false},
        {anonymous_copy("", "jobs", false), &nameless, false},
        {copy_at("", "jobs", COPY_USER_KEEP, 0), &route, false},
        {anonymous_copy("", "jobs", true), &nameless, false},
        {anonymous_copy("", "jobs", true), &route, true},
        {anonymous_copy("copies", "order.paid", false), &route, true},
        {anonymous_copy("", "jobs", false), &spill, true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct copy_restored r;
        bool is_proven = cases[i].is_proven;
        ck_assert_int_eq(copy_restore(cases[i].copy, cases[i].route, &r), 0);
        ck_assert(r.history.is_proven == is_proven);
        ck_assert(text_equal(message_exchange(r.message), text_of(is_proven ? "events" : "")));
        ck_assert(
            text_equal(message_routing_key(r.message), text_of(is_proven ? "order.paid" : "jobs")));
        ck_assert(!has(r.message, PROP_USER_ID, "sidecar"));
        message_free(r.message);
        message_free(cases[i].copy);
    }
}
END_TEST

/* It went through a retry queue, or somebody moved it: the address is the new one, and the attempts start over. */
START_TEST(a_copy_that_has_left_the_queue_has_no_history)
{
    static const char deaths[] = "F\0\0\0\16\4timeT\0\0\0\0\0\0\0\1";
    const struct header death = {text_of("x-death"), 'A', {deaths, sizeof deaths - 1}};
    struct message *travelled[] = {
        moved(copy_at("", "jobs", COPY_USER_VOUCH, 0), "", "jobs", &death),
        moved(copy_at("", "jobs", COPY_USER_VOUCH, 0), "retries", "jobs", NULL)};
    for (size_t i = 0; i < ARRAY_SIZE(travelled); i++) {
        struct copy_restored r = restored_from(travelled[i]);
        ck_assert(text_equal(message_routing_key(r.message), text_of("jobs")) && !r.misrouted);
        ck_assert(r.history.received_ms == 0 && r.history.failures == 0);
        ck_assert(has(r.message, PROP_USER_ID, "shop"));
        message_free(r.message);
    }
}
END_TEST

/* Frees the copy. */
static bool restores_deaths(struct message *copy, const struct header *expected)
{
    struct copy_restored r = restored_from(copy);
    struct props props = message_props(r.message);
    struct header h;
    bool same = props_header(&props, expected->name, &h) && text_equal(h.value, expected->value);
    message_free(r.message);
    return same;
}

#define DEATH(count) "F\0\0\0\50\5countl\0\0\0\0\0\0\0" count "\5queueS\0\0\0\1q\6reasonS\0\0\0\1r"

START_TEST(the_counts_of_x_death_go_on_across_a_copy)
{
    const struct header once = {text_of("x-death"), 'A', {DEATH("\1"), 45}},
                        twice = {once.name, 'A', {DEATH("\2"), 45}},
                        thrice = {once.name, 'A', {DEATH("\3"), 45}};
    struct copy_request request = {.history = {1000, 0, 1}, .carries_deaths = true};
    struct message *m = moved(job(), "", "jobs", &twice), *copies[2];
    for (size_t i = 0; i < ARRAY_SIZE(copies); i++) {
        struct buf raw = {0};
        ck_assert_int_eq(copy_props(m, &request, &raw), 0);
        copies[i] = message_at("", "jobs", &raw);
    }
    message_free(m);
    ck_assert(restores_deaths(copies[0], &twice));
    ck_assert(restores_deaths(moved(copies[1], "", "jobs", &once), &thrice));
}
END_TEST

static struct message *job_at(const char *exchange, const char *key, struct props_edit edit)
{
    struct props none = {0};
    struct buf raw = {0};
    edit.priority = -1;
    ck_assert_int_eq(props_edit(&none, &edit, &raw), 0);
    return message_at(exchange, key, &raw);
}

START_TEST(a_copy_is_faithful_only_if_a_publish_keeps_everything)
{
    const struct header task = header_text("task", text_of("mail")),
                        cc = header_text("CC", text_of("other")),
                        death = {text_of("x-death"), 'A', {DEATH("\1"), 45}};
    struct message *jobs[] = {
        job_at("", "jobs", (struct props_edit){.add = &task, .n_add = 1}),
        job_at("events", "jobs", (struct props_edit){0}),
        job_at("", "other", (struct props_edit){0}),
        job_at("", "jobs", (struct props_edit){.user_id = text_of("shop")}),
        job_at("", "jobs", (struct props_edit){.add = &cc, .n_add = 1}),
        job_at("", "jobs", (struct props_edit){.add = &death, .n_add = 1}),
    };
    for (size_t i = 0; i < ARRAY_SIZE(jobs); i++) {
        ck_assert_msg(copy_is_faithful(jobs[i], text_of("jobs")) == (i == 0), "job %zu", i);
        message_free(jobs[i]);
    }
}
END_TEST

static int64_t delivery_mode(const struct message *m)
{
    struct props props = message_props(m);
    return props_number(&props, PROP_DELIVERY_MODE);
}

START_TEST(a_persistent_copy_gives_the_jobs_delivery_mode_back)
{
    static const char *const modes[] = {"", "\1", "\2"};
    for (int i = 0; i < 3; i++) {
        struct message *m =
            job_at("", "jobs", (struct props_edit){.delivery_mode = text_of(modes[i])});
        struct copy_request request = {.history.generation = 1, .persist = true};
        struct buf raw = {0};
        ck_assert_int_eq(copy_props(m, &request, &raw), 0);
        message_free(m);
        m = message_at("", "jobs", &raw);
        ck_assert_int_eq(delivery_mode(m), 2);
        m = restored_from(m).message;
        ck_assert_int_eq(delivery_mode(m), i > 0 ? i : -1);
        message_free(m);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_copy_has_no_count_no_cc_our_user_and_the_time_that_is_left,
                                  restoring_gives_the_job_and_its_history_back,
                                  a_copy_tells_the_producers_expiration_until_it_is_restored,
                                  a_user_id_that_we_did_not_vouch_for_stays_a_header,
                                  a_route_is_restored_only_with_a_proof,
                                  a_copy_that_has_left_the_queue_has_no_history,
                                  the_counts_of_x_death_go_on_across_a_copy,
                                  a_copy_is_faithful_only_if_a_publish_keeps_everything,
                                  a_persistent_copy_gives_the_jobs_delivery_mode_back,
                                  NULL};
    return suite_of("copy", tests);
}
