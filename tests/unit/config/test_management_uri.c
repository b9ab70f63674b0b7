#include "config/management_uri.h"

#include "lib/testmain.h"

#include <string.h>

static const struct {
    const char *yaml;
    size_t from;
    const char *uri;
    size_t node;
} rows[] = {
    {"amqp: {uri: 'amqp://u:secret@rabbit/v'}", 0, "http://rabbit:15672", 0},
    {"amqp: {uri: 'amqps://rabbit'}", 0, "https://rabbit:15671", 0},
    {"amqp: {uri: 'amqp://[::1]:5672'}", 0, "http://[::1]:15672", 0},
    {"amqp: {uri: 'amqp://rabbit:5673'}", 0, NULL, 0},
    {"amqp: {uri: 'amqps://rabbit:5672'}", 0, NULL, 0},
    {"amqp: {uri: 'amqps://rabbit?auth_mechanism=external', certificate: c, key: k}", 0, NULL, 0},
    {"amqp: {uri: ['amqp://a', 'amqp://b:1', 'amqp://c']}", 1, "http://c:15672", 2},
    {"amqp: {uri: ['amqp://a', 'amqp://b:1', 'amqp://c']}", 3, "http://a:15672", 0},
    {"management: {uri: ''}", 0, NULL, 0},
    {"management: {uri: 'http://api'}\namqp: {uri: ['amqp://a', 'amqp://b']}", 1, "http://api", 0},
};

START_TEST(the_api_is_guessed_only_beside_the_usual_port)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct conf conf;
        struct conf_errors errors = {0};
        struct management_uri place;
        ck_assert_msg(conf_load_text("test", rows[i].yaml, strlen(rows[i].yaml), &conf, &errors) ==
                          0,
                      "%s", errors.line[0]);
        ck_assert_pstr_eq(management_uri_of(&conf, rows[i].from, &place), rows[i].uri);
        ck_assert_uint_eq(place.node, rows[i].node);
        ck_assert(management_has_uri(&conf) == (rows[i].uri != NULL));
        conf_fini(&conf);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {the_api_is_guessed_only_beside_the_usual_port, NULL};
    return suite_of("management_uri", tests);
}
