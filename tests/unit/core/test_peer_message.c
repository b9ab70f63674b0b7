#include "core/replica/peer_message.h"

#include "core/predict/snapshot.h"
#include "lib/report_body.h"
#include "lib/testmain.h"

#include <math.h>
#include <stdio.h>

static struct pipeline *new_pipeline(void)
{
    struct pipeline_options o = {
        .rules = {.mode = PIPELINE_PREDICTIVE,
                  .max_duration_ms = 1e6,
                  .key = {.producer = {{KEY_APP_ID, NULL}}, .n_producer = 1}},
        .remembered_ids = 16};
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    struct pipeline *pl = pipeline_new(&o, NULL);
    ck_assert_ptr_nonnull(pl);
    return pl;
}

static struct hb_lesson lesson(const char *key, double ms)
{
    return (struct hb_lesson){.key = {key, strlen(key)}, .duration_ms = ms};
}

static double estimate(struct pipeline *pl, const char *key)
{
    return pipeline_estimate(pl, lesson(key, 0).key, (struct hb_key){0});
}

static void write_sample(void *ctx, const struct shared_sample *s)
{
    ck_assert_int_eq(peer_message_put_sample(ctx, s), 0);
}

static struct buf begin(void)
{
    struct buf b = {0};
    ck_assert_int_eq(
        peer_message_put_head(&b, &(struct peer_message_head){.sender = 7, .sequence = 1}), 0);
    ck_assert_int_eq(
        peer_message_put_queue(
            &b, &(struct peer_message_queue){.name = text_of("jobs"), .load.slots = 9}),
        0);
    return b;
}

struct heard {
    struct pipeline *pipeline; /* may be NULL */
    unsigned heads, slots, samples, learned, reported;
    struct peer_state peer_state;
    struct forward_announcement sidecar;
};

static bool on_head(void *ctx, const struct peer_message_head *h)
{
    return ++((struct heard *)ctx)->heads > 0;
}

static void on_queue(void *ctx, const struct peer_message_queue *q)
{
    struct heard *h = ctx;
    h->slots = q->load.slots;
    h->peer_state = q->peer_state;
}

static void on_sample(void *ctx, const struct shared_sample *s)
{
    struct heard *h = ctx;
    h->samples++;
    h->reported += s->reported;
    h->learned += h->pipeline != NULL && pipeline_learn_shared(h->pipeline, s, 1);
}

static void on_sidecar(void *ctx, struct forward_announcement a)
{
    ((struct heard *)ctx)->sidecar = a;
}

static int hear(const struct buf *b, size_t n, struct heard *h)
{
    return peer_message_read((struct text){b->p, n},
                             &(struct peer_message_visitor){on_head, on_queue, on_sample, NULL, h,
                                                            .sidecar = on_sidecar});
}

START_TEST(each_flag_of_a_peer_state_arrives)
{
    for (unsigned flags = 0; flags < 8; flags++) {
        struct heard heard = {0};
        struct peer_state told = {
            .is_told = true, .insists = flags & 1, .is_going = flags & 2, .has_returns = flags & 4};
        struct buf b = begin();
        struct peer_message_queue q = {.name = text_of("mail"), .peer_state = told};
        ck_assert_int_eq(peer_message_put_queue(&b, &q), 0);
        ck_assert_int_eq(hear(&b, b.n, &heard), 0);
        ck_assert(peer_states_equal(&heard.peer_state, &told));
        buf_fini(&b);
    }
}
END_TEST

START_TEST(a_sidecars_announcement_keeps_its_bytes)
{
    static const char record[] = {6, 5, 0, 0, 0, 2, 1, 0, 0, 1};
    struct heard heard = {0};
    struct buf b = begin();
    ck_assert_int_eq(peer_message_put_sidecar(&b, (struct forward_announcement){258, true}), 0);
    ck_assert_mem_eq(b.p + b.n - sizeof record, record, sizeof record);
    b.p[b.n - 1] |= 2; /* the reserved flag */
    ck_assert_int_eq(hear(&b, b.n, &heard), 0);
    ck_assert(heard.sidecar.consumers == 258 && heard.sidecar.is_restoring);
    ck_assert_int_eq(hear(&b, b.n - 1, &heard), ERR_CORRUPT);
    buf_fini(&b);
}
END_TEST

START_TEST(an_announcement_tells_of_a_pass_in_further_flags)
{
    struct forward_announcement a = {.phase = FORWARD_MOVING,
                                     .blocks_sort = true,
                                     .knows_backlog = true,
                                     .has_met_old_job = true};
    struct heard heard = {0};
    struct buf b = begin();
    ck_assert_int_eq(peer_message_put_sidecar(&b, a), 0);
    ck_assert_int_eq(b.p[b.n - 1], 64 + 2 * 16 + 4 + 8);
    ck_assert_int_eq(hear(&b, b.n, &heard), 0);
    ck_assert(heard.sidecar.phase == FORWARD_MOVING && heard.sidecar.blocks_sort &&
              heard.sidecar.knows_backlog && heard.sidecar.has_met_old_job &&
              !heard.sidecar.is_restoring);
    buf_fini(&b);
}
END_TEST

START_TEST(an_announcement_tells_of_deadlines_in_further_fields)
{
    static const char record[] = {6, 17, 0, 0, 0, 0, 0, 0, 0, 0, 1,
                                  0, 0,  0, 2, 0, 0, 0, 3, 0, 0, 0};
    struct heard heard = {0};
    struct buf b = begin();
    ck_assert_int_eq(
        peer_message_put_sidecar(&b, (struct forward_announcement){.deadlines = {1, 2, 3}}), 0);
    ck_assert_mem_eq(b.p + b.n - sizeof record, record, sizeof record);
    ck_assert_int_eq(hear(&b, b.n, &heard), 0);
    struct deadlines_news news = heard.sidecar.deadlines;
    ck_assert(news.shortest_ms == 1 && news.work_ms == 2 && news.age_ms == 3);
    buf_fini(&b);
}
END_TEST

START_TEST(samples_reach_another_pipeline_and_go_no_further)
{
    static const char report[] = "{\"key\": \"b\", \"duration_ms\": 900}";
    struct pipeline *from = new_pipeline(), *to = new_pipeline();
    struct buf b = begin(), passed_on = {0};
    struct hb_lesson acked = lesson("a", 30);
    pipeline_share_with(from, write_sample, &b);
    pipeline_share_with(to, write_sample, &passed_on);
    pipeline_learn(from, &acked, 1);
    pipeline_report_body(from, report, sizeof report - 1, 1);
    pipeline_censor(from, lesson("c", 0).key, (struct hb_key){0}, 5000, 1);

    struct heard h = {.pipeline = to};
    ck_assert_int_eq(hear(&b, b.n, &h), 0);
    ck_assert(h.slots == 9 && h.learned == 3 && h.reported == 1 && passed_on.n == 0);
    for (char key[] = "a"; key[0] <= 'c'; key[0]++)
        ck_assert_double_eq_tol(estimate(to, key), estimate(from, key), 1e-9);
    ck_assert_double_eq_tol(pipeline_stats(to)->duration_ms, 0, 1e-9);
    buf_fini(&b);
    pipeline_free(from);
    pipeline_free(to);
}
END_TEST

START_TEST(an_id_is_learned_once)
{
    struct pipeline *pl = new_pipeline();
    struct shared_sample s = {.lesson = lesson("a", 30), .id = text_of("id")};
    ck_assert(pipeline_learn_shared(pl, &s, 1));
    ck_assert(!pipeline_learn_shared(pl, &s, 1));
    pipeline_free(pl);
}
END_TEST

START_TEST(a_damaged_peer_message_is_not_visited)
{
    struct buf b = begin();
    size_t before = b.n;
    write_sample(&b, &(struct shared_sample){.lesson = lesson("a", 30)});
    struct heard h = {0};
    for (size_t n = before + 1; n < b.n; n++)
        ck_assert_int_eq(hear(&b, n, &h), ERR_CORRUPT);
    b.p[4]++;
    ck_assert_int_eq(hear(&b, b.n, &h), ERR_MISMATCH);
    ck_assert_uint_eq(h.heads, 0);
    ck_assert_int_eq(
        peer_message_put_sample(&b, &(struct shared_sample){.lesson = lesson("a", (double)NAN)}),
        ERR_INVALID);
    buf_fini(&b);
}
END_TEST

START_TEST(a_record_of_a_later_release_is_skipped)
{
    struct buf b = begin();
    ck_assert_int_eq(buf_append(&b, "\x63\3\0\0\0new", 8), 0);
    write_sample(&b, &(struct shared_sample){.lesson = lesson("a", 30)});
    struct heard h = {0};
    ck_assert_int_eq(hear(&b, b.n, &h), 0);
    ck_assert_uint_eq(h.samples, 1);
    buf_fini(&b);
}
END_TEST

START_TEST(a_summary_keeps_the_latest_keys_that_fit)
{
    struct pipeline *from = new_pipeline(), *to = new_pipeline();
    struct snapshot_loaded loaded;
    struct buf b = {0};
    struct err err;
    char key[16];
    for (int i = 0; i < 2000; i++) {
        snprintf(key, sizeof key, "k%d", i);
        struct hb_lesson l = lesson(key, 1 + i);
        pipeline_learn(from, &l, i);
    }
    ck_assert_int_eq(snapshot_encode_within(pipeline_predictor(from), "", 10, 2000, &b),
                     ERR_INVALID);
    ck_assert_int_eq(snapshot_encode_within(pipeline_predictor(from), "", 40000, 2000, &b), 0);
    ck_assert_uint_le(b.n, 40000);
    ck_assert_int_eq(snapshot_decode(pipeline_predictor(to), "", 1, b.p, b.n, &loaded, &err), 0);
    ck_assert(loaded.keys > 100 && loaded.keys < 2000);
    ck_assert_double_eq_tol(estimate(to, key), estimate(from, key), 1e-9);
    buf_fini(&b);
    pipeline_free(from);
    pipeline_free(to);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {each_flag_of_a_peer_state_arrives,
                                  a_sidecars_announcement_keeps_its_bytes,
                                  an_announcement_tells_of_a_pass_in_further_flags,
                                  an_announcement_tells_of_deadlines_in_further_fields,
                                  samples_reach_another_pipeline_and_go_no_further,
                                  an_id_is_learned_once,
                                  a_damaged_peer_message_is_not_visited,
                                  a_record_of_a_later_release_is_skipped,
                                  a_summary_keeps_the_latest_keys_that_fit,
                                  NULL};
    return suite_of("peer_message", tests);
}
