#include "io/amqp/queue_facts.h"

#include "lib/testmain.h"

static bool refuse(enum queue_probe *probe, const char *arg, const char *exists,
                   enum topology_queue_type *type)
{
    struct difference d = {.arg = text_of(arg), .exists = text_of(exists)};
    struct shape shape;
    shape_init(&shape);
    return queue_probe_take(probe, &d, &shape, type);
}

/* RabbitMQ names the type in its refusal; a refusal over another argument leaves the probe open. */
START_TEST(the_first_probe_reads_the_type_argument)
{
    enum queue_probe probe = QUEUE_PROBE_TYPE;
    enum topology_queue_type type = TOPOLOGY_UNKNOWN;
    ck_assert(!refuse(&probe, QUEUE_PROBE_QUORUM_ARG, "3", &type));
    ck_assert_int_eq(probe, QUEUE_PROBE_TYPE);
    ck_assert(refuse(&probe, "x-queue-type", "quorum", &type));
    ck_assert_int_eq(type, TOPOLOGY_QUORUM);
    ck_assert_int_eq(probe, QUEUE_PROBE_NONE);
}
END_TEST

/* RabbitMQ 3.13 can make a quorum queue without the argument. */
START_TEST(a_queue_without_the_argument_is_probed_again)
{
    enum queue_probe probe = QUEUE_PROBE_TYPE;
    enum topology_queue_type type = TOPOLOGY_UNKNOWN;
    ck_assert(refuse(&probe, "x-queue-type", "none", &type));
    ck_assert_int_eq(type, TOPOLOGY_UNKNOWN);
    ck_assert_int_eq(probe, QUEUE_PROBE_UNTYPED);
    ck_assert(refuse(&probe, QUEUE_PROBE_QUORUM_ARG, "none", &type));
    ck_assert_int_eq(type, TOPOLOGY_QUORUM);
}
END_TEST

static struct shape like(enum topology_queue_type type, unsigned major, unsigned minor)
{
    struct shape shape;
    shape_init(&shape);
    queue_shape_like(&shape, type, (struct server_version){major, minor, 0});
    return shape;
}

/* Before 4.0, and on a server of unknown version, -1 could drop a message at its first return. */
START_TEST(minus_one_is_declared_only_where_it_means_unlimited)
{
    struct shape s = like(TOPOLOGY_UNKNOWN, 4, 0);
    ck_assert_str_eq(shape_text(&s, &s.extra[0]), "quorum");
    ck_assert_int_eq(queue_facts_of(TOPOLOGY_QUORUM, &s).delivery_limit, -1);
    s = like(TOPOLOGY_QUORUM, 3, 13);
    ck_assert_str_eq(shape_text(&s, &s.extra[0]), "quorum");
    ck_assert_uint_eq(s.n_extra, 1);
    s = like(TOPOLOGY_QUORUM, 0, 0);
    ck_assert_str_eq(shape_text(&s, &s.extra[0]), "classic");
    ck_assert_uint_eq(s.n_extra, 1);
}
END_TEST

/* 4.3 has the priorities 0 to 31. */
START_TEST(priorities_are_lacking_only_beyond_what_the_version_has)
{
    ck_assert_ptr_null(queue_quorum_priorities((struct server_version){4, 3, 0}, 31));
    ck_assert_ptr_nonnull(queue_quorum_priorities((struct server_version){4, 3, 0}, 32));
    ck_assert_ptr_null(queue_quorum_priorities((struct server_version){3, 10, 8}, 0));
}
END_TEST

START_TEST(the_delivery_limit_follows_from_the_type_the_setting_and_the_version)
{
    static const struct {
        enum topology_queue_type type;
        struct queue_number setting;
        unsigned major;
        struct delivery_limit limit;
    } rows[] = {
        {TOPOLOGY_QUORUM, {false, 0}, 4, {DELIVERY_LIMIT_DEFAULT, 20, false}},
        {TOPOLOGY_QUORUM, {false, 0}, 3, {DELIVERY_LIMIT_NONE, 0, false}},
        {TOPOLOGY_QUORUM, {true, 5}, 4, {DELIVERY_LIMIT_EXPLICIT, 5, false}},
        {TOPOLOGY_QUORUM, {true, 0}, 3, {DELIVERY_LIMIT_EXPLICIT, 0, false}},
        {TOPOLOGY_QUORUM, {true, -1}, 4, {DELIVERY_LIMIT_NONE, 0, true}},
        {TOPOLOGY_QUORUM, {true, -1}, 3, {DELIVERY_LIMIT_EXPLICIT, 0, true}},
        {TOPOLOGY_CLASSIC, {true, 5}, 4, {DELIVERY_LIMIT_NONE, 0, false}},
        {TOPOLOGY_UNKNOWN, {false, 0}, 4, {DELIVERY_LIMIT_UNKNOWN, 0, false}},
        {TOPOLOGY_UNKNOWN, {true, 5}, 4, {DELIVERY_LIMIT_EXPLICIT, 5, false}},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct queue_facts facts = {.type = rows[i].type,
                                    .has_delivery_limit = rows[i].setting.is_set,
                                    .delivery_limit = rows[i].setting.value};
        struct delivery_limit limit =
            queue_delivery_limit(&facts, (struct server_version){.major = rows[i].major});
        ck_assert_int_eq(limit.kind, rows[i].limit.kind);
        ck_assert_uint_eq(limit.returns, rows[i].limit.returns);
        ck_assert_int_eq(limit.is_negative, rows[i].limit.is_negative);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        the_first_probe_reads_the_type_argument,
        a_queue_without_the_argument_is_probed_again,
        minus_one_is_declared_only_where_it_means_unlimited,
        priorities_are_lacking_only_beyond_what_the_version_has,
        the_delivery_limit_follows_from_the_type_the_setting_and_the_version,
        NULL};
    return suite_of("queue_facts", tests);
}
