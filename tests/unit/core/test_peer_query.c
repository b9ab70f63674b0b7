#include "core/replica/peer_query.h"

#include "lib/testmain.h"

static struct peer_answers answers;

static void begin(uint32_t n_consumers)
{
    answers =
        (struct peer_answers){.round = 7, .reports_queue = "reports", .n_consumers = n_consumers};
}

static struct peer_answer done(uint64_t sender)
{
    return (struct peer_answer){.sender = sender,
                                .round = 7,
                                .is_bypassed = true,
                                .is_passing = true,
                                .reports_queue = "reports"};
}

static void add(struct peer_answer a)
{
    peer_answers_add(&answers, &a);
}

START_TEST(a_call_has_fixed_bytes_and_may_grow)
{
    static const char bytes[] = "HBRC\1\5\0\0\0\0\0\0\0\7\0\0\0\1\4jobs";
    struct peer_query call = {5, 7, PEER_QUERY_EXPECTS_BYPASS, "jobs"}, got;
    struct buf out = {0};
    ck_assert_int_eq(peer_query_put(&out, &call), 0);
    ck_assert_uint_eq(out.n, sizeof bytes - 1);
    ck_assert_mem_eq(out.p, bytes, out.n);
    ck_assert(peer_query_read((struct text){bytes, sizeof bytes}, &got));
    ck_assert(got.caller == 5 && got.round == 7 && got.expects == PEER_QUERY_EXPECTS_BYPASS);
    ck_assert_str_eq(got.queue, "jobs");
    for (size_t n = 0; n < out.n; n++)
        ck_assert(!peer_query_read((struct text){bytes, n}, &got));
    buf_fini(&out);
}
END_TEST

START_TEST(an_answer_arrives_whole_or_not_at_all)
{
    struct peer_answer sent = {.sender = 3,
                               .round = 9,
                               .is_bypassed = true,
                               .is_unordered = true,
                               .n_peers = 1,
                               .n_waiting = 99,
                               .n_running = 2,
                               .instance = "a",
                               .reports_queue = "reports",
                               .state = "leaving",
                               .obstacle = "bypass",
                               .reason = "why: fix"},
                       got;
    struct buf out = {0};
    ck_assert_int_eq(peer_answer_put(&out, &sent), 0);
    for (size_t n = 0; n < out.n; n++)
        ck_assert(!peer_answer_read((struct text){out.p, n}, &got));
    ck_assert(peer_answer_read((struct text){out.p, out.n}, &got));
    ck_assert(got.sender == 3 && got.round == 9);
    ck_assert(got.is_bypassed && !got.is_passing && got.is_unordered && !got.is_blind);
    ck_assert(got.n_peers == 1 && got.n_waiting == 99 && got.n_running == 2);
    ck_assert_str_eq(got.instance, "a");
    ck_assert_str_eq(got.reports_queue, "reports");
    ck_assert_str_eq(got.state, "leaving");
    ck_assert_str_eq(got.obstacle, "bypass");
    ck_assert_str_eq(got.reason, "why: fix");
    buf_fini(&out);
}
END_TEST

START_TEST(each_consumer_of_the_reports_queue_must_answer_this_round)
{
    struct peer_answer late = done(2), apart = done(3);
    late.round = 6;
    strcpy(apart.reports_queue, "its own");
    begin(2);
    add(done(1));
    add(done(1));
    add(late);
    add(apart);
    ck_assert_uint_eq(peer_answers_n_silent(&answers), 1);
    ck_assert(!peer_answers_meets(&answers, PEER_QUERY_EXPECTS_BYPASS));
    add(done(2));
    ck_assert(peer_answers_meets(&answers, PEER_QUERY_EXPECTS_BYPASS));
}
END_TEST

START_TEST(each_peer_that_a_replica_knows_must_answer)
{
    struct peer_answer first = done(1);
    first.n_peers = 2;
    begin(1);
    add(first);
    ck_assert_uint_eq(peer_answers_n_silent(&answers), 2);
    add(done(2));
    add(done(3));
    ck_assert_uint_eq(peer_answers_n_silent(&answers), 0);
}
END_TEST

START_TEST(a_bypass_is_done_only_where_it_is_known_lasts_and_nothing_is_held)
{
    struct peer_answer unaware = done(1), leaving = done(1), blind = done(1);
    unaware.is_bypassed = leaving.is_passing = false;
    blind.is_blind = true;
    ck_assert(!peer_answer_meets(&unaware, PEER_QUERY_EXPECTS_BYPASS));
    ck_assert(!peer_answer_meets(&leaving, PEER_QUERY_EXPECTS_BYPASS));
    ck_assert(!peer_answer_meets(&blind, PEER_QUERY_EXPECTS_BYPASS));
    ck_assert(peer_answer_meets(&unaware, PEER_QUERY_EXPECTS_NO_BYPASS));
    ck_assert(!peer_answer_meets(&leaving, PEER_QUERY_EXPECTS_NO_BYPASS));
    begin(0);
    ck_assert(peer_answers_meets(&answers, PEER_QUERY_EXPECTS_BYPASS));
    add(leaving);
    ck_assert(!peer_answers_meets(&answers, PEER_QUERY_EXPECTS_BYPASS));
}
END_TEST

START_TEST(answers_beyond_the_table_count_as_silent)
{
    begin(ARRAY_SIZE(answers.answers) + 1);
    for (uint64_t sender = 1; sender <= answers.n_consumers; sender++)
        add(done(sender));
    ck_assert_uint_eq(peer_answers_n_silent(&answers), 1);
}
END_TEST

START_TEST(an_order_binds_only_its_addressees_and_only_in_time)
{
    struct peer_answer heard = {.sender = 3, .clock = 500 * MONO_S, .is_guarded = true}, answer;
    struct peer_query call = {.caller = 5, .queue = "jobs", .order = PEER_QUERY_PURGES}, got;
    struct buf out = {0};
    ck_assert_int_eq(peer_answer_put(&out, &heard), 0);
    ck_assert(!peer_answer_read((struct text){out.p, out.n - 1}, &answer));
    ck_assert(peer_answer_read((struct text){out.p, out.n}, &answer) && answer.is_guarded);
    answer.heard_at = 7 * MONO_S;
    peer_query_address(&call, &answer, 10 * MONO_S);
    peer_query_address(&call, &(struct peer_answer){.sender = 4}, 10 * MONO_S);
    buf_reset(&out);
    ck_assert_int_eq(peer_query_put(&out, &call), 0);
    ck_assert(peer_query_read((struct text){out.p, out.n}, &got) && got.order == PEER_QUERY_PURGES);
    ck_assert(peer_query_binds(&got, 3, 503 * MONO_S + PEER_QUERY_OBEY_WITHIN));
    ck_assert(!peer_query_binds(&got, 3, 503 * MONO_S + PEER_QUERY_OBEY_WITHIN + 1));
    ck_assert(!peer_query_binds(&got, 4, 0));
    ck_assert(peer_query_read((struct text){out.p, out.n - 1}, &got));
    ck_assert(got.order == PEER_QUERY_ONLY_ASKS && !peer_query_binds(&got, 3, 0));
    buf_fini(&out);
}
END_TEST

START_TEST(a_call_to_sidecars_names_the_work_queue_and_an_answer_its_conflict)
{
    struct peer_query call = {.caller = 5, .order = PEER_QUERY_ASKS_SIDECARS, .work_queue = "work"},
                      got;
    struct peer_answer answer = {.sender = 3, .clock = 1, .conflict = "shared"}, heard;
    struct buf out = {0};
    ck_assert_int_eq(peer_query_put(&out, &call), 0);
    ck_assert(peer_query_read(buf_text(&out), &got) && got.order == PEER_QUERY_ASKS_SIDECARS);
    ck_assert_str_eq(got.work_queue, "work");
    ck_assert(peer_query_read((struct text){out.p, out.n - 1}, &got) &&
              got.order == PEER_QUERY_ONLY_ASKS);
    buf_reset(&out);
    ck_assert_int_eq(peer_answer_put(&out, &answer), 0);
    ck_assert(peer_answer_read(buf_text(&out), &heard));
    ck_assert_str_eq(heard.conflict, "shared");
    buf_fini(&out);
}
END_TEST

START_TEST(advice_follows_all_that_an_earlier_release_reads)
{
    struct peer_answer answer = {.sender = 3, .clock = 1}, heard;
    struct buf plain = {0}, out = {0};
    ck_assert_int_eq(peer_answer_put(&plain, &answer), 0);
    strcpy(answer.advice, "wide; narrow it");
    ck_assert_int_eq(peer_answer_put(&out, &answer), 0);
    ck_assert_mem_eq(out.p, plain.p, plain.n);
    ck_assert(peer_answer_read(buf_text(&out), &heard) && heard.conflict[0] == '\0');
    ck_assert_str_eq(heard.advice, answer.advice);
    ck_assert(peer_answer_read(buf_text(&plain), &heard) && heard.advice[0] == '\0');
    buf_fini(&plain);
    buf_fini(&out);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_call_has_fixed_bytes_and_may_grow,
        an_answer_arrives_whole_or_not_at_all,
        each_consumer_of_the_reports_queue_must_answer_this_round,
        each_peer_that_a_replica_knows_must_answer,
        a_bypass_is_done_only_where_it_is_known_lasts_and_nothing_is_held,
        answers_beyond_the_table_count_as_silent,
        an_order_binds_only_its_addressees_and_only_in_time,
        a_call_to_sidecars_names_the_work_queue_and_an_answer_its_conflict,
        advice_follows_all_that_an_earlier_release_reads,
        NULL};
    return suite_of("peer_query", tests);
}
