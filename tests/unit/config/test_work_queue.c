#include "config/work_queue.h"

#include "config/work_gaps.h"
#include "lib/testmain.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const struct server_version v3_13 = {3, 13, 0}, v4_2 = {4, 2, 0}, v4_3 = {4, 3, 0};

static struct conf conf;
static struct queue_facts intake, work;
static struct work_view view;

static struct queue_facts classic(uint8_t max_priority)
{
    return (struct queue_facts){
        .type = TOPOLOGY_CLASSIC, .arguments_known = true, .max_priority = max_priority};
}

static struct queue_facts quorum(void)
{
    return (struct queue_facts){
        .type = TOPOLOGY_QUORUM, .arguments_known = true, .policies_known = true};
}

static void given(const char *yaml, struct server_version version, struct queue_facts of_intake,
                  struct queue_facts of_work)
{
    struct conf_errors errors = {0};
    if (view.conf != NULL)
        conf_fini(&conf);
    int r = conf_load_text("test", yaml, strlen(yaml), &conf, &errors);
    ck_assert_msg(r == 0, "%s", errors.n > 0 ? errors.line[0] : "");
    intake = of_intake;
    work = of_work;
    view = (struct work_view){.conf = &conf, .intake = &intake, .work = &work, .version = version};
}

/* The priorities of the three levels, the shortest work first. */
static const char *levels_at(int64_t producer)
{
    static char out[32];
    unsigned p[3];
    for (unsigned level = 0; level < 3; level++)
        p[level] = work_priority(&view, level, producer);
    snprintf(out, sizeof out, "%u %u %u", p[0], p[1], p[2]);
    return out;
}

/* Returns the arguments of a new work queue besides x-overflow, and makes that queue the one of the view. */
static const char *created_after(unsigned n_refused)
{
    static char out[1024];
    struct shape shape;
    size_t n = 0;
    shape_init(&shape);
    work_queue_shape(&view, n_refused, &shape);
    for (const struct shape_extra *x = shape.extra; x < shape.extra + shape.n_extra; x++) {
        char number[24];
        if (strcmp(x->name, "x-overflow") == 0)
            continue;
        snprintf(number, sizeof number, "%" PRId64, x->number);
        n += (size_t)snprintf(out + n, sizeof out - n, "%s=%s;", x->name + 2,
                              x->kind == SHAPE_TEXT ? shape_text(&shape, x) : number);
    }
    ck_assert_str_eq(shape_text(&shape, shape_find(&shape, "x-overflow")), "reject-publish");
    work = queue_facts_of(queue_type_named(text_of(shape_text(&shape, &shape.extra[0]))), &shape);
    work.arguments_known = true;
    return out;
}

static const char *created(void)
{
    return created_after(0);
}

static unsigned gaps(void)
{
    return work_queue_gaps(&view, false);
}

#define CLASSIC "work: {type: classic}"
#define QUORUM  "work: {type: quorum}"
#define BACK    "harbinger.back.jobs"
#define TO_BACK "dead-letter-exchange=" BACK ";"

static void send_dead_letters(struct queue_facts *q, const char *exchange)
{
    q->has_dead_letters = true;
    snprintf(q->dead_letter_exchange, sizeof q->dead_letter_exchange, "%s", exchange);
}

START_TEST(a_new_queue_has_the_intakes_type)
{
    given("", v4_3, quorum(), classic(32));
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT) | GAP(NO_TIMEOUT));
    ck_assert_str_eq(created(), "queue-type=quorum;");
    ck_assert_uint_eq(gaps(), 0);
    given(CLASSIC, v4_3, quorum(), classic(0));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=35;");
    given("", v4_2, quorum(), classic(0));
    ck_assert_int_eq(work_queue_type(&view), TOPOLOGY_QUORUM);
    given("", v3_13, quorum(), classic(0));
    ck_assert_int_eq(work_queue_type(&view), TOPOLOGY_QUORUM);
    given("", v4_3, classic(0), classic(0));
    ck_assert_int_eq(work_queue_type(&view), TOPOLOGY_CLASSIC);
    given("", v4_3, (struct queue_facts){0}, classic(0));
    ck_assert_int_eq(work_queue_type(&view), TOPOLOGY_CLASSIC);
}
END_TEST

/* How many of 100 jobs keep their level. */
static unsigned n_kept(struct credit *credit, unsigned level, int64_t producer)
{
    unsigned n = 0;
    for (unsigned i = 0; i < 100; i++)
        n += work_rationed_level(&view, credit, level, producer) == level;
    return n;
}

START_TEST(half_of_the_jobs_get_the_higher_of_two_priorities)
{
    struct credit credit = {0};
    given("", v4_2, quorum(), quorum());
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 100); /* there is nothing to overtake yet */
    ck_assert_uint_eq(n_kept(&credit, 2, -1), 100);
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 65);
    ck_assert_uint_eq(n_kept(&credit, 1, 0), 50);
    ck_assert_uint_eq(n_kept(&credit, 0, 9), 100);
    ck_assert_uint_eq(n_kept(&credit, 2, -1), 100);
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 65);
    given("work: {priorities: [9, 5, 0]}", v4_2, quorum(), quorum());
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 100);
    given("", v4_3, quorum(), quorum());
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 100);
    given("", v4_2, quorum(), classic(5));
    ck_assert_uint_eq(n_kept(&credit, 0, -1), 100);
}
END_TEST

START_TEST(dead_jobs_go_back_unless_the_intakes_exchange_is_an_argument)
{
    given("", v4_2, classic(0), classic(0));
    view.way_back = BACK;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;" TO_BACK);
    ck_assert(work_queue_sends_back(&view));
    intake.policies_known = true;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;" TO_BACK);

    send_dead_letters(&intake, "dlx");
    ck_assert_uint_eq(gaps(), 0);
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;dead-letter-exchange=dlx;");
    ck_assert_str_eq(created_after(1), "queue-type=classic;max-priority=2;" TO_BACK);
    intake.dead_letters_by_policy = true;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;" TO_BACK);
    view.way_back = NULL;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;dead-letter-exchange=dlx;");
    send_dead_letters(&intake, "another");
    ck_assert_uint_eq(gaps(), GAP(TARGET));
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_TARGET);
}
END_TEST

START_TEST(dead_jobs_go_back_if_a_policy_can_raise_the_delivery_limit)
{
    given("", v4_2, quorum(), quorum());
    view.way_back = BACK;
    send_dead_letters(&intake, "dlx");
    ck_assert_ptr_nonnull(strstr(created(), TO_BACK));
    intake.has_delivery_limit = intake.delivery_limit_by_policy = true;
    intake.delivery_limit = 5;
    ck_assert_ptr_nonnull(strstr(created(), TO_BACK));
    intake.delivery_limit_by_policy = false;
    ck_assert_ptr_null(strstr(created(), TO_BACK));
}
END_TEST

START_TEST(dead_jobs_do_not_go_back_into_an_intake_that_can_be_full)
{
    given("", v4_2, classic(0), classic(0));
    view.way_back = BACK;
    (void)created();
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
    intake.max_length = (struct queue_number){true, 9};
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_WAY_BACK);

    intake.policies_known = intake.dead_letters_by_policy = true;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;max-length=9;");
    send_dead_letters(&intake, "dlx");
    ck_assert_str_eq(created(),
                     "queue-type=classic;max-priority=2;dead-letter-exchange=dlx;max-length=9;");
    ck_assert_uint_eq(gaps(), 0);
    ck_assert_str_eq(created_after(1),
                     "queue-type=classic;max-priority=2;" TO_BACK "max-length=9;");
    ck_assert_uint_eq(gaps(), GAP(WAY_BACK));
}
END_TEST

START_TEST(dead_jobs_of_a_classic_work_queue_avoid_an_intake_that_has_got_a_limit)
{
    given("", v4_2, classic(0), classic(0));
    view.way_back = BACK;
    (void)created();
    ck_assert(!work_needs_detour(&view));
    intake.max_length = (struct queue_number){true, 9};
    ck_assert(!work_needs_detour(&view)); /* a policy may hide the exchange */
    intake.policies_known = true;
    ck_assert(work_needs_detour(&view));

    struct shape shape;
    shape_init(&shape);
    work_detour_shape(&view, &shape);
    struct queue_facts detour = queue_facts_of(TOPOLOGY_CLASSIC, &shape);
    ck_assert_str_eq(detour.dead_letter_exchange, "harbinger.back.");

    send_dead_letters(&intake, "dlx");
    shape_init(&shape);
    work_detour_shape(&view, &shape);
    detour = queue_facts_of(TOPOLOGY_CLASSIC, &shape);
    ck_assert_str_eq(detour.dead_letter_exchange, "dlx");
    ck_assert(detour.message_ttl_ms.is_set && detour.message_ttl_ms.value == 0);

    work.type = TOPOLOGY_QUORUM;
    ck_assert(!work_needs_detour(&view));
    (void)created();
    ck_assert(!work_needs_detour(&view));
}
END_TEST

START_TEST(a_policys_ttl_does_not_become_an_argument)
{
    given("", v4_2, classic(0), classic(0));
    intake.message_ttl_ms = (struct queue_number){true, 500};
    ck_assert_ptr_null(strstr(created(), "message-ttl"));
    intake.ttl_argument_ms = (struct queue_number){true, 900};
    ck_assert_ptr_nonnull(strstr(created(), "message-ttl=900;"));
}
END_TEST

START_TEST(only_a_difference_that_drops_jobs_is_a_loss)
{
    given("", v4_3, quorum(), quorum());
    view.way_back = BACK;
    intake.has_delivery_limit = true;
    intake.delivery_limit = 5;
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
    intake.delivery_limit = 50;
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_DELIVERY_LIMIT);

    send_dead_letters(&intake, "dlx");
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_DEAD_LETTERS);
    send_dead_letters(&work, "harbinger.back.another");
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_TARGET);
    send_dead_letters(&work, BACK);
    ck_assert_uint_eq(gaps(), 0);
    view.way_back = NULL;
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_TARGET);

    send_dead_letters(&work, "dlx");
    intake.has_delivery_limit = false;
    work.message_ttl_ms = intake.message_ttl_ms = (struct queue_number){true, 500};
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
    intake.message_ttl_ms.value++;
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_TTL);
}
END_TEST

/* Creates the work queue behind an intake whose policies are visible. */
static void create_behind(struct server_version version, struct queue_facts of_intake)
{
    given("", version, of_intake, classic(0));
    view.way_back = BACK;
    intake.policies_known = true;
    (void)created();
    work.policies_known = true;
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
}

static struct queue_facts with_dead_letters(struct queue_facts q, bool by_policy)
{
    send_dead_letters(&q, "dlx");
    q.dead_letters_by_policy = by_policy;
    return q;
}

static void give_key(struct queue_facts *q, const char *key)
{
    q->has_dead_letter_key = q->dead_letters_by_policy = true;
    snprintf(q->dead_letter_key, sizeof q->dead_letter_key, "%s", key);
}

static bool advises(enum work_gap loss, const char *words)
{
    ck_assert_int_eq(work_queue_loss(&view), loss);
    return strstr(work_gap_words(&view, loss).fix, words) != NULL;
}

START_TEST(a_work_queue_must_survive_each_failure_that_the_intake_does)
{
    create_behind(v3_13, classic(0));
    intake.node_digest = 1;
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
    work.node_digest = 3;
    ck_assert(advises(WORK_GAP_NODE, "on the intake's node"));
    intake.is_mirrored = true;
    ck_assert(advises(WORK_GAP_MIRRORS, "one policy"));
    work.is_mirrored = true;
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);

    given("", v4_2, quorum(), classic(2));
    ck_assert(advises(WORK_GAP_DELIVERY_COUNT, "replace the work queue"));
    given("work: {type: classic}", v4_2, quorum(), classic(2));
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
}
END_TEST

#define REPLACING  "replace the work queue"
#define ONE_POLICY "let one policy match both queues"

START_TEST(the_work_queue_keeps_dead_letters_if_the_intake_does)
{
    struct queue_facts careful = with_dead_letters(quorum(), false);
    careful.keeps_dead_letters = careful.has_delivery_limit = true;
    careful.delivery_limit = 10;
    create_behind(v4_3, careful);
    ck_assert(work.keeps_dead_letters && !work_queue_sends_back(&view));
    work.keeps_dead_letters = work.policies_known = false;
    ck_assert(advises(WORK_GAP_STRATEGY, REPLACING));

    given(CLASSIC, v4_3, careful, classic(0));
    view.way_back = BACK;
    ck_assert_ptr_nonnull(strstr(created(), TO_BACK));
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
}
END_TEST

START_TEST(a_later_length_limit_is_a_loss)
{
    create_behind(v4_2, with_dead_letters(classic(0), true));
    intake.max_length = (struct queue_number){true, 30};
    ck_assert(advises(WORK_GAP_WAY_BACK, REPLACING));
    work.max_length = intake.max_length;
    ck_assert(advises(WORK_GAP_WAY_BACK, REPLACING));

    create_behind(v4_2, with_dead_letters(classic(0), false));
    intake.max_length_bytes = (struct queue_number){true, 3000};
    ck_assert(advises(WORK_GAP_BOUND, REPLACING));
    work.max_length_bytes = (struct queue_number){true, 3001};
    ck_assert(advises(WORK_GAP_BOUND, REPLACING));
    work.max_length_bytes.value = 3000;
    ck_assert_uint_eq(gaps(), 0);
}
END_TEST

START_TEST(the_work_queue_may_drop_its_head_only_where_the_intake_would)
{
    struct queue_facts bounded = quorum();
    bounded.max_length = (struct queue_number){true, 30};
    bounded.drops_head = true;
    create_behind(v4_3, bounded);
    work.drops_head = work.overflow_by_policy = true;
    work.policy_digest = intake.policy_digest = 1;
    ck_assert_uint_eq(gaps(), 0);
    intake.max_length.value++;
    ck_assert(advises(WORK_GAP_DROP_HEAD, REPLACING));
    intake.max_length = (struct queue_number){0};
    intake.policy_digest = 3;
    ck_assert(advises(WORK_GAP_DROP_HEAD, ONE_POLICY));
}
END_TEST

START_TEST(a_policy_of_only_the_work_queue_is_not_cured_by_replacing_it)
{
    create_behind(v4_2, with_dead_letters(classic(0), true));
    intake.policy_digest = 1;
    work.policy_digest = 3;
    give_key(&work, "theirs");
    ck_assert(advises(WORK_GAP_TARGET, ONE_POLICY) && !advises(WORK_GAP_TARGET, REPLACING));
    give_key(&intake, "ours");
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);

    work.message_ttl_ms = (struct queue_number){true, 500};
    ck_assert(advises(WORK_GAP_TTL, ONE_POLICY) && !advises(WORK_GAP_TTL, REPLACING));
    work.ttl_argument_ms = work.message_ttl_ms;
    ck_assert(advises(WORK_GAP_TTL, REPLACING));
}
END_TEST

START_TEST(a_dead_letter_exchange_that_the_intake_has_lost_misroutes_jobs)
{
    struct queue_facts bounded = with_dead_letters(classic(0), true);
    bounded.max_length = (struct queue_number){true, 30};
    create_behind(v4_2, bounded);
    intake.has_dead_letters = false;
    ck_assert(advises(WORK_GAP_TARGET, REPLACING));
    intake.policies_known = false;
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
}
END_TEST

START_TEST(a_delivery_limit_may_only_give_a_job_more_attempts)
{
    struct queue_facts limited = with_dead_letters(quorum(), false);
    limited.has_delivery_limit = true;
    limited.delivery_limit = 10;
    create_behind(v3_13, limited);
    intake.delivery_limit = 9;
    ck_assert_uint_ne(gaps() & GAP(DELIVERY_LIMIT), 0);
    ck_assert_int_eq(work_queue_loss(&view), WORK_N_GAPS);
    intake.delivery_limit = 11;
    ck_assert(advises(WORK_GAP_DELIVERY_LIMIT, REPLACING));
    work.has_delivery_limit = false;
    ck_assert(advises(WORK_GAP_DELIVERY_LIMIT, REPLACING));
    intake.has_dead_letters = work.has_dead_letters = false;
    ck_assert(advises(WORK_GAP_DELIVERY_LIMIT, REPLACING));
}
END_TEST

START_TEST(a_delivery_limit_never_comes_without_a_known_end)
{
    const struct server_version versions[] = {v3_13, v4_2, v4_3};
    for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
        const char *unlimited =
            i == 0 ? "queue-type=quorum;" : "queue-type=quorum;delivery-limit=-1;";
        given(QUORUM, versions[i], quorum(), classic(0));
        intake.arguments_known = false;
        ck_assert_str_eq(created(), unlimited);

        intake.arguments_known = true;
        view.way_back = BACK;
        intake.has_delivery_limit = true;
        intake.delivery_limit = 5;
        send_dead_letters(&intake, "dlx");
        ck_assert_str_eq(created(), "queue-type=quorum;delivery-limit=5;dead-letter-exchange=dlx;");
        ck_assert_uint_eq(gaps() & ~GAP(LEVELS), 0);
        ck_assert_str_eq(created_after(1), "queue-type=quorum;delivery-limit=5;" TO_BACK
                                           "dead-letter-strategy=at-least-once;");
        ck_assert_uint_eq(gaps() & ~GAP(LEVELS), 0);
        ck_assert_str_eq(created_after(2), unlimited);
        ck_assert_uint_eq(gaps() & ~GAP(LEVELS), GAP(DEAD_LETTERS) | GAP(DELIVERY_LIMIT));
    }
}
END_TEST

START_TEST(a_queue_without_a_limit_leaves_dead_letters_to_policies)
{
    struct queue_facts unlimited = quorum();
    unlimited.policies_known = false;
    unlimited.has_delivery_limit = true;
    unlimited.delivery_limit = -1;
    given("", v4_3, unlimited, classic(0));
    ck_assert_str_eq(created(), "queue-type=quorum;delivery-limit=-1;");
    given(CLASSIC, v4_2, quorum(), classic(0));
    intake.policies_known = false;
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=5;");
}
END_TEST

START_TEST(a_lost_consumer_timeout_is_a_gap)
{
    struct queue_facts timed = quorum();
    timed.consumer_timeout_ms = (struct queue_number){true, 2000};
    given("", v4_3, timed, quorum());
    ck_assert_uint_eq(gaps(), GAP(TIMEOUT));
    ck_assert_str_eq(created(), "queue-type=quorum;consumer-timeout=2000;");
    ck_assert_uint_eq(gaps(), 0);
    work.policies_known = true;
    intake.consumer_timeout_ms.value++;
    ck_assert_int_eq(work_queue_loss(&view), WORK_GAP_TIMEOUT);
    given(CLASSIC, v4_3, timed, classic(0));
    ck_assert_ptr_null(strstr(created(), "consumer-timeout"));
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT) | GAP(NO_TIMEOUT));
    given(CLASSIC, v4_2, timed, classic(0));
    ck_assert_ptr_nonnull(strstr(created(), "consumer-timeout=2000"));
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT));
    timed.type = TOPOLOGY_CLASSIC; /* which ignores such a policy from 4.3 on */
    given("", v4_3, timed, classic(2));
    ck_assert_uint_eq(gaps(), 0);
}
END_TEST

START_TEST(only_a_quorum_work_queue_can_delay_retries)
{
    struct queue_facts delaying = quorum();
    delaying.retry_delay = (struct queue_retry_delay){"failed", 500, 9000};
    given("work: {type: quorum}", v4_3, delaying, quorum());
    ck_assert_uint_eq(gaps(), GAP(RETRY_DELAY));
    ck_assert_ptr_nonnull(strstr(
        created(), "delayed-retry-type=failed;delayed-retry-min=500;delayed-retry-max=9000;"));
    ck_assert_uint_eq(gaps(), 0);

    given(CLASSIC, v4_3, delaying, classic(2));
    ck_assert_ptr_null(strstr(created(), "delayed-retry"));
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT) | GAP(NO_TIMEOUT) | GAP(RETRY_DELAY));

    given("work: {type: quorum}", v4_2, delaying, quorum());
    ck_assert_ptr_null(strstr(created(), "delayed-retry"));
}
END_TEST

START_TEST(a_new_queue_inherits_and_has_no_gap)
{
    struct queue_facts rich = classic(10);
    rich.has_dead_letters = rich.has_dead_letter_key = rich.single_active = true;
    snprintf(rich.dead_letter_key, sizeof rich.dead_letter_key, "dead");
    rich.max_length = (struct queue_number){true, 0};
    rich.max_length_bytes = rich.message_ttl_ms = rich.ttl_argument_ms =
        (struct queue_number){true, 500};
    given("", v4_2, rich, classic(2));
    ck_assert_uint_eq(gaps(), GAP(DEAD_LETTERS) | GAP(BOUND) | GAP(SINGLE_ACTIVE) | GAP(RANKS));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=32;dead-letter-exchange=;"
                                "dead-letter-routing-key=dead;max-length=1;max-length-bytes=500;"
                                "message-ttl=500;single-active-consumer=1;");
    ck_assert_uint_eq(gaps(), 0);
    intake.message_ttl_ms.value++;
    ck_assert_uint_eq(gaps(), GAP(TTL));
}
END_TEST

START_TEST(a_name_that_may_be_cut_short_is_not_inherited)
{
    given("", v4_2, (struct queue_facts){.has_dead_letters = true}, classic(0));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=2;");
}
END_TEST

START_TEST(a_quorum_queue_takes_over_the_delivery_limit)
{
    static const char yaml[] = "work:\n  type: quorum\n";
    given(yaml, v4_3, classic(0), classic(2));
    ck_assert_uint_eq(gaps(), GAP(TYPE));
    ck_assert_str_eq(created(), "queue-type=quorum;delivery-limit=-1;");
    given(yaml, v3_13, classic(0), classic(0));
    ck_assert_str_eq(created(), "queue-type=quorum;");
    ck_assert_uint_eq(gaps(), GAP(LEVELS));
    given(yaml, v4_3, quorum(), classic(0));
    ck_assert_str_eq(created(), "queue-type=quorum;");
    intake.has_delivery_limit = true;
    intake.delivery_limit = 5;
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_LIMIT));
    ck_assert_str_eq(created(), "queue-type=quorum;delivery-limit=5;");
    ck_assert_uint_eq(gaps(), 0);
    given(CLASSIC, v4_2, quorum(), classic(0));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=5;");
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT));
}
END_TEST

START_TEST(levels_map_to_the_priorities_of_the_version)
{
    given("", v4_2, classic(0), classic(2));
    ck_assert_str_eq(levels_at(9), "2 1 0");
    given("", v4_2, quorum(), quorum());
    ck_assert_str_eq(levels_at(-1), "5 5 0");
    ck_assert_uint_eq(gaps(), 0);
    given("", v4_3, classic(0), quorum());
    ck_assert_str_eq(levels_at(-1), "2 1 0");
    given("work:\n  priorities: [9, 4, 1]\n", v4_2, classic(0), quorum());
    ck_assert_str_eq(levels_at(-1), "9 4 1");
    ck_assert_uint_eq(gaps(), GAP(LEVELS) | GAP(DELIVERY_LIMIT));
}
END_TEST

START_TEST(the_producers_priority_goes_first)
{
    given("", v4_2, classic(10), classic(32));
    ck_assert_str_eq(levels_at(-1), "2 1 0");
    ck_assert_str_eq(levels_at(1), "5 4 3");
    ck_assert_str_eq(levels_at(200), "32 31 30");
    intake.single_active = true;
    ck_assert_str_eq(levels_at(1), "3 3 3");
    given("work:\n  respect_priority: never\n", v4_2, classic(10), classic(32));
    ck_assert_str_eq(levels_at(9), "2 1 0");
}
END_TEST

START_TEST(scarce_priorities_go_to_the_usual_ranks)
{
    given("", v4_3, quorum(), quorum());
    ck_assert_str_eq(levels_at(0), "2 1 0");
    ck_assert_str_eq(levels_at(1), "3 3 3");
    ck_assert_str_eq(levels_at(3), "5 5 5");
    ck_assert_str_eq(levels_at(-1), "8 7 6");
    ck_assert_str_eq(levels_at(4), "8 7 6");
    ck_assert_str_eq(levels_at(5), "9 9 9");
    ck_assert_str_eq(levels_at(26), "30 30 30");
    ck_assert_str_eq(levels_at(27), "31 31 31");
    ck_assert_str_eq(levels_at(255), "31 31 31");
    ck_assert(work_is_usual(&view, -1) && work_is_usual(&view, 0) && !work_is_usual(&view, 5));
    ck_assert_uint_eq(work_queue_gaps(&view, false), 0);
    ck_assert_uint_eq(work_queue_gaps(&view, true), GAP(RANKS));

    given("", v4_2, classic(255), classic(0));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=255;");
    ck_assert_str_eq(levels_at(-1), "2 1 0");
    ck_assert_str_eq(levels_at(100), "102 102 102");
}
END_TEST

START_TEST(a_small_existing_queue_keeps_two_levels_for_a_quorum_intake)
{
    given("", v4_2, quorum(), classic(2));
    ck_assert_str_eq(levels_at(-1), "1 1 0");
    ck_assert_str_eq(levels_at(9), "2 2 2");
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT) | GAP(RANKS));
    given("", v4_3, quorum(), classic(5)); /* as it was created under 4.2 */
    ck_assert_str_eq(levels_at(0), "1 1 0");
    ck_assert_str_eq(levels_at(1), "2 2 2");
    ck_assert_str_eq(levels_at(-1), "4 4 3");
    ck_assert_str_eq(levels_at(9), "5 5 5");
    ck_assert_uint_ne(gaps() & GAP(RANKS), 0);
}
END_TEST

START_TEST(leaving_shadow_mode_moves_no_band)
{
    const struct queue_facts queues[] = {classic(2), classic(15), classic(35), quorum()};
    for (size_t i = 0; i < 2 * ARRAY_SIZE(queues); i++) {
        given("", v4_3, i % 2 ? quorum() : classic(10), queues[i / 2]);
        for (int producer = -1; producer < 33; producer++) {
            conf.mode = CONF_MODE_SHADOW;
            uint8_t in_shadow = work_priority(&view, 2, producer);
            conf.mode = CONF_MODE_PREDICTIVE;
            ck_assert_uint_eq(work_priority(&view, 2, producer), in_shadow);
        }
    }
}
END_TEST

START_TEST(listed_priorities_are_sent_as_they_are)
{
    static const char yaml[] = "work:\n  priorities: [9, 5, 1]\n";
    given(yaml, v4_2, quorum(), classic(9));
    ck_assert_str_eq(levels_at(-1), "9 5 1");
    ck_assert_uint_eq(gaps(), GAP(DELIVERY_COUNT));
    given(yaml, v4_2, classic(2), classic(0));
    ck_assert_str_eq(created(), "queue-type=classic;max-priority=9;");
    ck_assert_str_eq(levels_at(0), "9 5 1");
    ck_assert_str_eq(levels_at(2), "9 5 1");
    ck_assert_uint_eq(gaps(), GAP(LISTED));
    conf.mode = CONF_MODE_SHADOW;
    ck_assert_uint_gt(work_priority(&view, 2, 2), work_priority(&view, 2, 0));
    ck_assert_uint_eq(gaps(), 0);
}
END_TEST

/* A higher rank never gets a lower priority. Returns how many ranks, from 0 on, each get higher ones. */
static unsigned n_ranks_apart(void)
{
    unsigned n = 1;
    for (unsigned rank = 1; rank <= work_intake_priorities(&view).highest; rank++) {
        uint8_t best_below = work_priority(&view, 0, rank - 1),
                worst = work_priority(&view, 2, rank);
        ck_assert_uint_ge(worst, best_below);
        ck_assert_uint_le(work_priority(&view, 0, rank), work.max_priority);
        n += n == rank && worst > best_below;
    }
    return n;
}

START_TEST(ranks_keep_their_order)
{
    for (unsigned slots = 1; slots <= 256; slots += 1 + slots / 8) {
        for (unsigned highest = 1; highest <= 255; highest += 1 + highest / 4) {
            unsigned n_common = highest < 10 ? highest + 1 : 11;
            given("", v4_2, classic((uint8_t)highest), classic((uint8_t)(slots - 1)));
            ck_assert_uint_ge(n_ranks_apart(), slots < n_common ? slots : n_common);
        }
        given("", v4_3, quorum(), classic((uint8_t)(slots - 1)));
        ck_assert_uint_ge(n_ranks_apart(), slots >= 36 ? 32 : slots >= 13 ? 11 : 1);
    }
}
END_TEST

#define FAIR "fair: {tenant: [app_id]}\n"

/* The priorities of the longest level, the top tier first. */
static const char *tiers_at(int64_t producer)
{
    static char out[32];
    unsigned p[N_TIERS];
    for (enum tier tier = TIER_BOTTOM; tier < N_TIERS; tier++)
        p[tier] = work_priority_in(&view, tier, conf.levels - 1, producer);
    snprintf(out, sizeof out, "%u %u %u", p[TIER_TOP], p[TIER_MIDDLE], p[TIER_BOTTOM]);
    return out;
}

START_TEST(tiers_need_three_times_the_priorities)
{
    const struct {
        const char *yaml;
        struct server_version version;
        struct queue_facts intake, work;
        int64_t producer;
        const char *tiers;
        bool is_gap;
    } rows[] = {
        {"", v4_2, classic(0), classic(8), -1, "0 0 0"},
        {FAIR, v4_2, classic(0), classic(8), -1, "6 3 0"},
        {FAIR, v4_2, classic(0), classic(7), -1, "0 0 0", true},
        {FAIR "levels: 1", v4_2, classic(0), classic(2), -1, "2 1 0"},
        {FAIR, v4_2, classic(10), classic(98), 10, "96 93 90"},
        {FAIR, v4_2, classic(10), classic(32), 10, "30 30 30", true},
        {FAIR, v4_2, classic(0), {0}, -1, "0 0 0", true},
        {FAIR, v3_13, quorum(), quorum(), -1, "0 0 0", true},
        {FAIR, v4_2, quorum(), quorum(), -1, "0 0 0", true},
        {FAIR "levels: 1", v4_2, quorum(), quorum(), -1, "0 0 0", true},
        {FAIR, v4_2, quorum(), classic(17), 5, "15 12 9"},
        {FAIR, v4_3, quorum(), quorum(), 0, "6 3 0"},
        {FAIR, v4_3, quorum(), quorum(), 1, "9 9 9"},
        {FAIR, v4_3, quorum(), quorum(), -1, "18 15 12"},
        {FAIR, v4_3, quorum(), quorum(), 5, "21 21 21"},
        {FAIR, v4_3, quorum(), quorum(), 15, "31 31 31"},
        {FAIR "levels: 4", v4_3, quorum(), quorum(), 0, "0 0 0", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        given(rows[i].yaml, rows[i].version, rows[i].intake, rows[i].work);
        ck_assert_str_eq(tiers_at(rows[i].producer), rows[i].tiers);
        ck_assert_uint_eq(gaps() & GAP(TIERS), rows[i].is_gap ? GAP(TIERS) : 0);
    }
    given(FAIR, v4_2, classic(10), classic(32));
    ck_assert_str_eq(levels_at(1), "5 4 3");
}
END_TEST

START_TEST(a_new_classic_queue_has_tiers_below_the_next_rank)
{
    for (unsigned levels = 1; levels <= 10; levels++) {
        char yaml[96];
        snprintf(yaml, sizeof yaml, FAIR CLASSIC "\nlevels: %u", levels);
        given(yaml, v4_3, quorum(), classic(0));
        for (uint8_t highest = 0; highest < 40; intake = classic(highest++)) {
            created();
            bool is_right = work_has_tiers(&view);
            for (unsigned rank = 1; rank <= work_intake_priorities(&view).highest; rank++)
                is_right &= work_priority(&view, levels - 1, rank) >
                            work_priority_in(&view, TIER_TOP, 0, rank - 1);
            ck_assert_msg(is_right, "%u levels, x-max-priority %u", levels, intake.max_priority);
        }
    }
}
END_TEST

START_TEST(fixed_priorities_rule_tenants_out)
{
    static const char *const refused[] = {FAIR "work: {priorities: [9, 5, 1]}",
                                          FAIR "work: {respect_priority: always}",
                                          FAIR "work: {respect_priority: nonzero}"};
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
        struct conf c;
        struct conf_errors errors = {0};
        ck_assert_int_lt(conf_load_text("test", refused[i], strlen(refused[i]), &c, &errors), 0);
        ck_assert_ptr_nonnull(strstr(errors.line[0], "fair.tenant: the sidecar"));
    }
    given(FAIR, v4_2, classic(0), classic(8));
    intake.single_active = work.single_active = true;
    ck_assert_str_eq(tiers_at(-1), "0 0 0");
    ck_assert_uint_eq(gaps(), GAP(TENANTS));
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {
        a_new_queue_inherits_and_has_no_gap,
        only_a_quorum_work_queue_can_delay_retries,
        a_name_that_may_be_cut_short_is_not_inherited,
        a_quorum_queue_takes_over_the_delivery_limit,
        levels_map_to_the_priorities_of_the_version,
        the_producers_priority_goes_first,
        scarce_priorities_go_to_the_usual_ranks,
        a_small_existing_queue_keeps_two_levels_for_a_quorum_intake,
        leaving_shadow_mode_moves_no_band,
        a_new_queue_has_the_intakes_type,
        half_of_the_jobs_get_the_higher_of_two_priorities,
        dead_jobs_go_back_unless_the_intakes_exchange_is_an_argument,
        dead_jobs_do_not_go_back_into_an_intake_that_can_be_full,
        dead_jobs_go_back_if_a_policy_can_raise_the_delivery_limit,
        dead_jobs_of_a_classic_work_queue_avoid_an_intake_that_has_got_a_limit,
        a_policys_ttl_does_not_become_an_argument,
        only_a_difference_that_drops_jobs_is_a_loss,
        a_work_queue_must_survive_each_failure_that_the_intake_does,
        the_work_queue_keeps_dead_letters_if_the_intake_does,
        a_later_length_limit_is_a_loss,
        the_work_queue_may_drop_its_head_only_where_the_intake_would,
        a_policy_of_only_the_work_queue_is_not_cured_by_replacing_it,
        a_dead_letter_exchange_that_the_intake_has_lost_misroutes_jobs,
        a_delivery_limit_may_only_give_a_job_more_attempts,
        a_delivery_limit_never_comes_without_a_known_end,
        a_queue_without_a_limit_leaves_dead_letters_to_policies,
        a_lost_consumer_timeout_is_a_gap,
        listed_priorities_are_sent_as_they_are,
        ranks_keep_their_order,
        tiers_need_three_times_the_priorities,
        a_new_classic_queue_has_tiers_below_the_next_rank,
        fixed_priorities_rule_tenants_out,
        NULL};
    return suite_of("work_queue", tests);
}
