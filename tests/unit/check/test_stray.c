/* Which connection consumes only the intake, and how it is named. */
#include "check/stray.h"

#include "base/utf8.h"
#include "lib/testmain.h"

#include <string.h>

/* Each letter is a consumer on the connection of that name. A capital is the daemon's, and '-' has no details yet. */
static json_t *queue_with(const char *consumers, const char *tag)
{
    json_t *all = json_array();
    for (const char *c = consumers; *c != '\0'; c++) {
        json_t *details =
            *c == '-' ? json_array()
                      : json_pack("{s:s#, s:s, s:s, s:i}", "connection_name", c, 1, "user", "shop",
                                  "peer_host", "10.0.0.7", "peer_port", 1000 + *c - 'a');
        json_array_append_new(all, json_pack("{s:s, s:o}", "consumer_tag",
                                             *c >= 'A' && *c <= 'Z' ? "harbinger.1" : tag,
                                             "channel_details", details));
    }
    return json_pack("{s:o}", "consumer_details", all);
}

static struct stray find(const char *of_intake, const char *of_work)
{
    json_t *intake = queue_with(of_intake, "ctag1");
    json_t *work = of_work != NULL ? queue_with(of_work, "harbinger.twin.1") : NULL;
    struct stray s = stray_find(intake, work);
    json_decref(intake);
    json_decref(work);
    return s;
}

static const char *words_of(struct stray s)
{
    static char words[STRAY_WORDS_BYTES];
    return stray_print(&s, words);
}

static struct stray named(const char *name)
{
    struct stray s = find("a", "");
    json_t *connection = json_pack("{s:{s:s}}", "client_properties", "connection_name", name);
    stray_take_name(&s, connection);
    json_decref(connection);
    return s;
}

START_TEST(workers_with_a_package_and_replicas_are_no_strays)
{
    ck_assert_str_eq(words_of(find("aabDE", "baac")), "");
    ck_assert_str_eq(words_of(find("", "")), "");
}
END_TEST

START_TEST(nobody_is_blamed_for_what_the_api_has_not_shown)
{
    ck_assert_str_eq(words_of(find("a-", "a")), "");
    ck_assert_str_eq(words_of(find("ab", NULL)), "");
}
END_TEST

START_TEST(a_connection_with_fewer_consumers_of_the_work_queue_is_a_stray)
{
    const char *b = "a connection of user 'shop' from 10.0.0.7:1001";
    ck_assert_str_eq(words_of(find("Dab", "a")), b);
    ck_assert_str_eq(words_of(find("abb", "ab")), b);
    ck_assert_str_eq(words_of(find("ab", "aaa")), b);
}
END_TEST

START_TEST(the_same_stray_is_named_in_any_order_and_each_other_counts_once)
{
    const char *words = "a connection of user 'shop' from 10.0.0.7:1001, and 2 more";
    ck_assert_str_eq(words_of(find("abbcdd", "a")), words);
    ck_assert_str_eq(words_of(find("dcdbab", "a")), words);
}
END_TEST

START_TEST(an_address_can_be_ipv6_or_absent)
{
    json_t *intake = queue_with("a", "ctag1"), *work = json_object();
    json_t *details = json_object_get(
        json_array_get(json_object_get(intake, "consumer_details"), 0), "channel_details");
    json_object_set_new(details, "peer_host", json_string("::1"));
    ck_assert_str_eq(words_of(stray_find(intake, work)),
                     "a connection of user 'shop' from [::1]:1000");
    json_object_set_new(details, "peer_port", json_string("undefined"));
    ck_assert_str_eq(words_of(stray_find(intake, work)), "a connection of user 'shop' from a");
    json_decref(intake);
    json_decref(work);
}
END_TEST

START_TEST(a_clients_name_stays_one_piece_of_text)
{
    ck_assert_str_eq(words_of(named("pod-7 \xc3\xa9")),
                     "connection 'pod-7 \xc3\xa9' of user 'shop' from 10.0.0.7:1000");
    ck_assert_str_eq(words_of(named("x'; run `this`\n\x1b[2J")),
                     "connection 'x?? run ?this???[2J' of user 'shop' from 10.0.0.7:1000");
}
END_TEST

START_TEST(a_long_name_leaves_room_for_the_user_and_the_address)
{
    char name[402] = "x";
    for (size_t i = 1; i + 2 < sizeof name; i += 2) {
        name[i] = '\xc3';
        name[i + 1] = '\xa9';
    }
    const char *words = words_of(named(name));
    ck_assert(utf8_is_valid(text_of(words)));
    ck_assert_ptr_nonnull(strstr(words, "...' of user 'shop' from 10.0.0.7:1000"));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {workers_with_a_package_and_replicas_are_no_strays,
                                  nobody_is_blamed_for_what_the_api_has_not_shown,
                                  a_connection_with_fewer_consumers_of_the_work_queue_is_a_stray,
                                  the_same_stray_is_named_in_any_order_and_each_other_counts_once,
                                  an_address_can_be_ipv6_or_absent,
                                  a_clients_name_stays_one_piece_of_text,
                                  a_long_name_leaves_room_for_the_user_and_the_address,
                                  NULL};
    return suite_of("stray", tests);
}
