#include "core/pipeline/field_walk.h"

#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>

/* What a walk has shown, as "PATH=VALUE", "PATH#POWER" for a size and "PATH:POWER" for a length, each between spaces. */
struct shown {
    unsigned n;
    char text[4096];
};

static bool note(void *ctx, const struct field *f)
{
    struct shown *s = ctx;
    size_t at = strlen(s->text);
    s->n++;
    if (f->view == FIELD_VALUE)
        snprintf(s->text + at, sizeof s->text - at, "%s=%.*s ", f->path, (int)f->value.n,
                 f->value.p);
    else
        snprintf(s->text + at, sizeof s->text - at, "%s%c%u ", f->path,
                 f->view == FIELD_SIZE ? '#' : ':', (unsigned char)f->value.p[0]);
    return true;
}

/* The header `pages` is a number, which only a lookup turns into text. */
static struct text header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    return text_of(strcmp(name, "pages") == 0 ? "300" : NULL);
}

static bool next_header(const void *message, size_t *at, struct text *name, struct text *value)
{
    static const char *const all[][2] = {
        {"plan", "free"}, {"pages", NULL}, {"table", NULL}, {"x-harbinger-id", "7"}};
    if (*at == 4)
        return false;
    *name = text_of(all[*at][0]);
    *value = text_of(all[(*at)++][1]);
    return true;
}

static struct shown walk(const char *body, const char *only)
{
    struct shown s = {.text = " "};
    struct job job = {.body = text_of(body), .body_bytes = strlen(body)};
    field_walk(&job, only, note, &s);
    return s;
}

static void assert_walk(const char *body, const char *only, const char *wanted)
{
    struct shown s = walk(body, only);
    ck_assert_str_eq(s.text, wanted);
}

START_TEST(scalars_have_two_views_and_lists_one)
{
    assert_walk("[[8000, \"ab\"], {\"on\": true, \"no\": null}]", NULL,
                " json:0.0=8000 json:0.0#13 json:0.1=ab json:0.1:2 json:0:2 json:1.on=true "
                "json:1.on:3 json:1:2 json::2 body:6 ");
}
END_TEST

START_TEST(one_path_can_be_asked_for)
{
    const char *body = "{\"a\": {\"b\": 1, \"bb\": 2}, \"ab\": 3}";
    assert_walk(body, "json:a.bb", " json:a.bb=2 json:a.bb#2 ");
    assert_walk(body, "json:a", " json:a:2 ");
    assert_walk(body, "json:c", " ");
}
END_TEST

START_TEST(json_inside_a_string_is_entered)
{
    assert_walk("[\"{\\\"ti\\\": {\\\"task_id\\\": \\\"load\\\"}}\"]", "json:0.ti.task_id",
                " json:0.ti.task_id=load json:0.ti.task_id:3 ");
    assert_walk("[\"{no\"]", "json:0", " json:0={no json:0:2 ");
}
END_TEST

START_TEST(an_id_in_a_name_is_not_shown)
{
    assert_walk("{\"4711\": true}", NULL, " json:*=true json:*:3 json::1 body:4 ");
}
END_TEST

START_TEST(depth_and_elements_are_limited)
{
    struct shown deep = walk("[[[[[1, [2]]]]]]", NULL), wide = walk("[0,1,2,3,4,5,6,7,8]", NULL);
    ck_assert(strstr(deep.text, "json:0.0.0.0.0=1 ") != NULL && strstr(deep.text, "=2") == NULL);
    ck_assert(strstr(wide.text, "json:7=7 ") != NULL && strstr(wide.text, "=8") == NULL);
    ck_assert_ptr_nonnull(strstr(wide.text, "json::4 "));
}
END_TEST

START_TEST(other_bodies_have_only_their_length)
{
    assert_walk("\x80\x04pickle", NULL, " body:4 ");
    assert_walk("", NULL, " body:0 ");
}
END_TEST

static char *repeated(const char *before, const char *piece, size_t times, const char *after)
{
    size_t n = strlen(before) + times * strlen(piece) + strlen(after) + 1;
    char *text = malloc(n);
    size_t at = (size_t)snprintf(text, n, "%s", before);
    for (size_t i = 0; i < times; i++)
        at += (size_t)snprintf(text + at, n - at, "%s", piece);
    snprintf(text + at, n - at, "%s", after);
    return text;
}

START_TEST(a_list_that_is_cut_off_counts_by_its_bytes)
{
    char *large = repeated("{\"rows\": [", "10,", 10000, "1], \"late\": 1}");
    char *larger = repeated("{\"rows\": [", "10,", 100000, "1], \"late\": 1}");
    assert_walk(large, "json:rows", " json:rows:143 ");
    assert_walk(larger, "json:rows", " json:rows:147 ");
    assert_walk(large, "json:late", " ");
    free(large);
    free(larger);
}
END_TEST

START_TEST(a_walk_has_a_limit)
{
    char *body = repeated("{", "\"a\":1,", 2000, "\"b\":1}");
    ck_assert_uint_eq(walk(body, NULL).n, FIELD_MOST_VISITS);
    free(body);
}
END_TEST

START_TEST(headers_are_fields_except_harbingers_own)
{
    struct shown s = {.text = " "};
    field_walk(&(struct job){.header = header, .next_header = next_header}, NULL, note, &s);
    ck_assert_str_eq(s.text,
                     " body:0 header:plan=free header:plan:3 header:pages=300 header:pages#9 ");
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {scalars_have_two_views_and_lists_one,
                                  one_path_can_be_asked_for,
                                  json_inside_a_string_is_entered,
                                  an_id_in_a_name_is_not_shown,
                                  depth_and_elements_are_limited,
                                  other_bodies_have_only_their_length,
                                  a_list_that_is_cut_off_counts_by_its_bytes,
                                  a_walk_has_a_limit,
                                  headers_are_fields_except_harbingers_own,
                                  NULL};
    return suite_of("field_walk", tests);
}
