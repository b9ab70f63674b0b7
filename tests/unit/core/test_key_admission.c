/* Key admission, as the pipeline uses it, and floods of one-off keys. */
#include "core/pipeline/key_admission.h"

#include "core/pipeline/pipeline.h"
#include "lib/keys.h"
#include "lib/testmain.h"

#include <stdio.h>

static struct pipeline *make(enum key_source_kind label, uint32_t max_keys)
{
    struct pipeline_options o = {
        .rules = {.mode = PIPELINE_PREDICTIVE,
                  .key = {.label = {{label, label == KEY_JSON ? "kind" : NULL}},
                          .n_label = 1,
                          .families = true},
                  .max_duration_ms = 1e6},
        .seed = {1, 2},
        .keeps_key_admission = true,
    };
    struct err err;
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    o.predictor.max_keys = max_keys;
    struct pipeline *pl = pipeline_new(&o, &err);
    ck_assert_ptr_nonnull(pl);
    return pl;
}

static struct decision decide(struct pipeline *pl, const char *kind, int number, mono_t now)
{
    char label[32], body[64];
    struct decision d;
    snprintf(label, sizeof label, "%s%d", kind, number);
    snprintf(body, sizeof body, "{\"kind\":\"%s\"}", label);
    pipeline_decide(pl, &(struct job){.type = text_of(label), .body = text_of(body)}, now, &d);
    return d;
}

/* Runs a job from its arrival to its duration. Returns whether its key had the label. */
static bool run(struct pipeline *pl, const char *kind, int number, mono_t now)
{
    struct decision d = decide(pl, kind, number, now);
    pipeline_commit(pl, &d, now);
    pipeline_learn(pl,
                   &(struct hb_lesson){.key = {d.key.raw, d.key.n},
                                       .parent = {d.key.raw, d.key.n_parent},
                                       .duration_ms = 5},
                   now);
    return d.key.n > 1;
}

static bool is_learned(struct pipeline *pl, const char *kind, int number)
{
    return decide(pl, kind, number, 0).prediction.reason == HB_PREDICTED;
}

START_TEST(only_committed_jobs_are_counted)
{
    struct pipeline *pl = make(KEY_JSON, 16);
    const struct key_admission *c = pipeline_key_admission(pl);
    struct decision d = decide(pl, "a", 1, 5);
    struct text key = {d.key.raw, d.key.n};
    ck_assert_ptr_null(key_admission_find(c, key));
    pipeline_commit(pl, &d, 5);
    pipeline_commit(pl, &d, 7);

    size_t at = 0;
    const struct key_admission_entry *e = key_admission_next(c, &at);
    ck_assert(e != NULL && e == key_admission_find(c, key) && e->jobs == 2 && e->last_at == 7);
    ck_assert_str_eq(e->source, "json:kind");
    ck_assert_ptr_null(key_admission_next(c, &at));
    pipeline_free(pl);
}
END_TEST

START_TEST(ids_fall_back_to_the_producer_and_busy_kinds_do_not)
{
    enum { IDS = 50000 };
    struct pipeline *pl = make(KEY_JSON, 16384);
    int labelled = 0, jobs = 1;
    ck_assert(run(pl, "old", 0, 0) && run(pl, "old", 0, 0));
    for (int i = 0; i < IDS; i++)
        labelled += run(pl, "id", i, 0);
    ck_assert_int_eq(labelled, KEY_ADMISSION_BURST - 1);
    ck_assert_uint_eq(key_admission_refusals(pipeline_key_admission(pl))->jobs, IDS - labelled);
    ck_assert_str_eq(key_admission_refusals(pipeline_key_admission(pl))->source, "json:kind");
    ck_assert(run(pl, "old", 0, 0));

    for (; !run(pl, "new", 0, 0) && jobs < 100; jobs++)
        for (int i = 0; i < 20; i++)
            ck_assert(!run(pl, "more", jobs * 20 + i, 0));
    ck_assert_int_le(jobs, 2L * KEY_ADMISSION_PROOF);
    ck_assert(run(pl, "new", 0, 0));

    ck_assert(run(pl, "later", 0, KEY_ADMISSION_REFILL));
    ck_assert(!run(pl, "later", 1, KEY_ADMISSION_REFILL));
    pipeline_free(pl);
}
END_TEST

/* The property `type` is never rationed, so these keys do fill the predictor's table. No time passes. */
START_TEST(a_full_table_makes_room_for_a_busy_kind)
{
    enum { KEYS = 1000, WORKING_SET = 100 };
    struct pipeline *pl = make(KEY_TYPE, KEYS);
    for (int i = 0; i < 10 * WORKING_SET; i++)
        ck_assert(run(pl, "old", i % WORKING_SET, 0));
    for (int i = 0; i < 50000; i++)
        ck_assert(run(pl, "id", i, 0));
    ck_assert_uint_eq(stats_of(pipeline_predictor(pl)).evictions, 0);

    for (int round = 0; round < 16; round++) {
        run(pl, "new", 0, 0);
        for (int i = 0; i < 100; i++)
            run(pl, "more", round * 100 + i, 0);
    }
    ck_assert(is_learned(pl, "new", 0));
    for (int i = 0; i < WORKING_SET; i++)
        ck_assert(is_learned(pl, "old", i));
    ck_assert_uint_eq(stats_of(pipeline_predictor(pl)).keys, KEYS);
    ck_assert_ptr_null(hb_predictor_check(pipeline_predictor(pl)));
    pipeline_free(pl);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {only_committed_jobs_are_counted,
                                  ids_fall_back_to_the_producer_and_busy_kinds_do_not,
                                  a_full_table_makes_room_for_a_busy_kind, NULL};
    return suite_of("key_admission", tests);
}
