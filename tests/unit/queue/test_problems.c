/* The order of the list of problems, what it hides, and what it logs. */
#include "queue/problems.h"

#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

static struct problems list;
static struct problems_logged logged;
static char lines[4096];

static void add(enum problem_id id, const char *what)
{
    problems_add(&list, &(struct problem){.id = id, .what = what, .fix = "fix it"});
}

/* The names of the problems that are shown, in their order. */
static const char *shown(void)
{
    static char names[1024];
    size_t n = 0;
    names[0] = '\0';
    for (const struct problem *p = list.v; p < list.v + list.n; p++)
        if (!p->is_hidden)
            n += (size_t)snprintf(names + n, sizeof names - n, "%s ", problem_kind(p->id)->name);
    return names;
}

static void write_line(void *ctx, enum log_level level, const char *event, const char *fields)
{
    size_t n = strlen(lines);
    (void)snprintf(lines + n, sizeof lines - n, "%s %s %s\n", log_level_name(level), event, fields);
}

static const char *news(void)
{
    lines[0] = '\0';
    problems_log(&list, &logged, &(struct log_sink){.write = write_line, .level = LOG_INFO}, "q");
    return lines;
}

START_TEST(every_id_has_its_own_name)
{
    for (int id = 0; id < PROBLEM_IDS; id++) {
        ck_assert_ptr_nonnull(problem_kind(id)->name);
        for (int other = 0; other < id; other++)
            ck_assert_str_ne(problem_kind(id)->name, problem_kind(other)->name);
    }
}
END_TEST

START_TEST(the_verdict_on_health_has_the_words_that_the_lists_of_queues_show)
{
    static const char *const words[PROBLEM_IDS] = {
        [PROBLEM_NODE_DOWN] = "node down", [PROBLEM_NO_WORKERS] = "no workers",
        [PROBLEM_FAILING] = "jobs fail",   [PROBLEM_GROWING] = "growing",
        [PROBLEM_UNORDERED] = "unordered", [PROBLEM_HUNG] = "job hangs"};
    for (int id = 0; id < PROBLEM_IDS; id++)
        if (words[id] != NULL)
            ck_assert_str_eq(problem_kind(id)->condition, words[id]);
}
END_TEST

START_TEST(the_most_urgent_comes_first_and_gives_the_condition)
{
    list.n = 0;
    add(PROBLEM_ONE_KEY, "a");
    ck_assert_ptr_null(problems_condition(&list));
    add(PROBLEM_HUNG, "b");
    add(PROBLEM_NO_WORKERS, "c");
    ck_assert_str_eq(shown(), "no_workers hung one_key ");
    ck_assert_str_eq(problems_condition(&list)->condition, "no workers");
}
END_TEST

START_TEST(a_cause_hides_its_effects_in_whatever_order_they_are_found)
{
    static const enum problem_id ids[] = {PROBLEM_NOT_READY, PROBLEM_NOT_FORWARDING,
                                          PROBLEM_UNORDERED, PROBLEM_LIMITED};
    for (size_t first = 0; first < ARRAY_SIZE(ids); first++) {
        list.n = 0;
        for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
            enum problem_id id = ids[(first + i) % ARRAY_SIZE(ids)];
            add(id, problem_kind(id)->name);
        }
        ck_assert_str_eq(shown(), "not_ready ");
        ck_assert_uint_eq(problems_count(&list), 1);
        ck_assert_uint_eq(list.n, ARRAY_SIZE(ids));
    }
}
END_TEST

START_TEST(the_same_words_count_once)
{
    list.n = 0;
    add(PROBLEM_TOPOLOGY, "the queue differs");
    add(PROBLEM_NOT_READY, "the queue differs");
    ck_assert_str_eq(shown(), "not_ready ");
    problems_add(&list, &(struct problem){PROBLEM_FINDING, "is a stream", "", .topic = "queue a"});
    problems_add(&list, &(struct problem){PROBLEM_FINDING, "is a stream", "", .topic = "queue b"});
    ck_assert_str_eq(shown(), "not_ready finding finding ");
}
END_TEST

START_TEST(a_full_list_leaves_out_the_least_urgent)
{
    static char texts[PROBLEMS_MOST + 1][8];
    list.n = 0;
    for (size_t i = 0; i <= PROBLEMS_MOST; i++) {
        (void)snprintf(texts[i], sizeof texts[i], "%zu", i);
        add(PROBLEM_FINDING, texts[i]);
    }
    add(PROBLEM_NODE_DOWN, "down");
    ck_assert_uint_eq(problems_count(&list), PROBLEMS_MOST);
    ck_assert_int_eq(list.v[0].id, PROBLEM_NODE_DOWN);
    ck_assert_str_eq(list.v[PROBLEMS_MOST - 1].what, texts[PROBLEMS_MOST - 2]);
}
END_TEST

START_TEST(the_log_gets_each_beginning_and_end_once_with_the_number)
{
    list.n = logged.n = 0;
    ck_assert_str_eq(news(), "");
    add(PROBLEM_ONE_KEY, "one key");
    add(PROBLEM_HUNG, "it hangs");
    ck_assert_str_eq(news(), "warning problem.found queue=\"q\" problem=hung problems=2 what=\"it "
                             "hangs\" fix=\"fix it\"\n"
                             "info problem.found queue=\"q\" problem=one_key problems=2 what=\"one "
                             "key\" fix=\"fix it\"\n");
    ck_assert_str_eq(news(), "");
    problems_hide(&list, PROBLEM_HUNG, "it hangs");
    ck_assert_str_eq(news(), "info problem.ended queue=\"q\" problem=hung problems=1\n");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {every_id_has_its_own_name,
                                  the_verdict_on_health_has_the_words_that_the_lists_of_queues_show,
                                  the_most_urgent_comes_first_and_gives_the_condition,
                                  a_cause_hides_its_effects_in_whatever_order_they_are_found,
                                  the_same_words_count_once,
                                  a_full_list_leaves_out_the_least_urgent,
                                  the_log_gets_each_beginning_and_end_once_with_the_number,
                                  NULL};
    return suite_of("problems", tests);
}
