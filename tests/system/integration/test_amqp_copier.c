/* The copier as the daemon uses it: what it sends to a full queue, and how its problems begin and end. */
#include "amqp_rig.h"
#include "io/amqp/copier.h"

enum { N_JOBS = 100 };

struct scene {
    struct rig *r;
    struct copier *copier;
    struct message *message; /* stands for each job */
    int n_sent, n_copied, n_failed;
    uintptr_t newest_copied;
};

static bool is_wanted(void *ctx, void *cookie)
{
    struct scene *s = ctx;
    s->n_sent = (int)(uintptr_t)cookie + 1; /* at most: the job may still wait for the window */
    return true;
}

static void on_done(void *ctx, void *cookie, enum copier_result result)
{
    struct scene *s = ctx;
    s->n_copied += result == COPIER_COPIED;
    s->n_failed += result == COPIER_FAILED;
    if (result == COPIER_COPIED)
        s->newest_copied = (uintptr_t)cookie;
}

static void scene_init(struct scene *s, const struct topology_object *queue)
{
    struct message_address address = {text_of(""), text_of(queue->name)};
    *s = (struct scene){.r = rig_up(),
                        .message = message_new(0, &address, (struct text){plain_props, 3}, 0)};
    run_topology(s->r, TOPOLOGY_DECLARE, queue, 1);
    struct copier_options o = {.link = s->r->link,
                               .queue = queue->name,
                               .login = "guest",
                               .keeps_route = true,
                               .window_bytes = UINT64_MAX};
    struct copier_events events = {.is_wanted = is_wanted, .done = on_done, .ctx = s};
    ck_assert_int_eq(copier_new(&o, &events, &s->copier), 0);
}

static void scene_fini(struct scene *s)
{
    copier_free(s->copier, NULL);
    message_free(s->message);
    rig_free(s->r);
}

static void copy_jobs(struct scene *s, uintptr_t n)
{
    for (uintptr_t i = 0; i < n; i++) {
        struct copier_item item = {.message = s->message, .is_bare = true, .cookie = (void *)i};
        ck_assert_int_eq(copier_put(s->copier, &item), 0);
    }
    WAIT_UNTIL(s->r, copier_pending(s->copier) == 0);
}

/* With reject-publish-dlx, each refused copy would be a dead letter. */
START_TEST(copies_stop_at_the_first_refusal)
{
    struct topology_arg args[] = {{.name = "x-max-length", .number = 20},
                                  {.name = "x-overflow", .text = "reject-publish"}};
    struct scene s;
    scene_init(&s, &(struct topology_object){
                       .kind = TOPOLOGY_QUEUE, .name = "t.copies.full", .args = args, .n_args = 2});
    copy_jobs(&s, N_JOBS);
    ck_assert_int_eq(s.n_copied, 20);
    ck_assert_uint_eq(s.newest_copied, 19);
    ck_assert_int_eq(s.n_failed, N_JOBS - 20);
    ck_assert_int_le(s.n_sent, 20 + 3 + 1); /* a window of three, and the job that waits for it */
    ck_assert_int_eq(copier_stats(s.copier).cause, COPIER_FULL);
    copier_forget_refusal(s.copier);
    ck_assert(copier_accepts(s.copier));
    scene_fini(&s);
}
END_TEST

/* No job is sent while the problem lasts, and no job is needed to see its end. */
static void meet_and_outlast(const char *begin, const char *words, const char *end)
{
    struct scene s;
    scene_init(&s, &(struct topology_object){.kind = TOPOLOGY_QUEUE, .name = "t.copies"});
    live_ctl(begin);
    copy_jobs(&s, 3);
    bool is_told = strstr(copier_problem(s.copier), words) != NULL;
    live_ctl(end);
    ck_assert(is_told);
    ck_assert_int_eq(s.n_sent, 0);
    ck_assert_int_eq(s.n_failed, 3);
    WAIT_UNTIL(s.r, copier_accepts(s.copier));
    ck_assert_str_eq(copier_problem(s.copier), "");
    copy_jobs(&s, 3);
    ck_assert_int_eq(s.n_copied, 3);
    scene_fini(&s);
}

START_TEST(a_missing_permission_is_told_until_it_is_granted)
{
    meet_and_outlast("set_permissions guest '.*' '^$' '.*'", "write permission on amq.default",
                     "set_permissions guest '.*' '.*' '.*'");
}
END_TEST

START_TEST(an_alarm_is_told_until_it_ends)
{
    meet_and_outlast("set_vm_memory_high_watermark 0.00001", "memory or disk alarm",
                     "set_vm_memory_high_watermark 0.4");
}
END_TEST

TCase *copier_case(void)
{
    const TTest *const tests[] = {copies_stop_at_the_first_refusal,
                                  a_missing_permission_is_told_until_it_is_granted,
                                  an_alarm_is_told_until_it_ends, NULL};
    return case_of("copier", tests);
}
