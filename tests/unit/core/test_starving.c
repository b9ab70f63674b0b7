/* One worker behind the sidecar's priority queue, which short jobs keep busy. A long job must still start. */
#include "core/pipeline/pipeline.h"

#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

enum { MOST_JOBS = 4096, SHORT_MS = 100, LONG_MS = 4000, AT_ONCE = 3, GIVES_UP_MS = 120000 };

struct sent {
    unsigned ms, number, parent; /* `parent` is 0 for none */
    uint8_t rank;
    const char *tenant;
    struct pipeline *replica;
    struct decision decision;
    char id[ID_PRINT_BYTES];
    bool waits;
};

struct setting {
    unsigned n_replicas;
    bool has_tenants;
    bool names_parents;
    unsigned urgent_one_in; /* so often, a long job with a producer's priority comes too */
};

static struct world {
    struct setting setting;
    struct pipeline *replicas[2];
    struct sent jobs[MOST_JOBS];
    unsigned n_jobs;
    mono_t now;
} world;

static struct text header_of(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    const struct sent *j = message;
    unsigned value = strcmp(name, "id") == 0          ? j->number
                     : strcmp(name, "parent_id") == 0 ? j->parent
                                                      : 0;
    if (value == 0)
        return (struct text){NULL, 0};
    (void)snprintf(scratch, JOB_SCRATCH_BYTES, "%u", value);
    return text_of(scratch);
}

static struct sent *send(struct sent planned)
{
    struct sent *j = &world.jobs[world.n_jobs++];
    *j = planned;
    j->number = world.n_jobs;
    j->waits = true;
    j->replica = world.replicas[j->number % world.setting.n_replicas];
    struct job job = {.type = text_of(j->ms == LONG_MS ? "long" : "short"),
                      .user_id = text_of(j->tenant),
                      .rank = j->rank,
                      .message = j,
                      .header = header_of};
    pipeline_decide(j->replica, &job, world.now, &j->decision);
    (void)pipeline_print_id(j->replica, &j->decision, j->id);
    pipeline_commit(j->replica, &j->decision, world.now);
    return j;
}

static int priority_of(const struct sent *j)
{
    return j->rank * 10000 + j->decision.fair.tier * 100 - (int)j->decision.level;
}

/* Every replica hears every report. */
static struct sent *run_next(void)
{
    struct sent *next = NULL;
    for (struct sent *j = world.jobs; j < world.jobs + world.n_jobs; j++)
        if (j->waits && (next == NULL || priority_of(j) > priority_of(next)))
            next = j;
    ck_assert_ptr_nonnull(next);
    next->waits = false;
    world.now += next->ms * MONO_MS;
    char key[KEY_PRINT_BYTES];
    struct report report = {.id = text_of(next->id),
                            .key = {key, key_print(&next->decision.key, key)},
                            .duration_ms = next->ms,
                            .has_duration = true};
    for (unsigned i = 0; i < world.setting.n_replicas; i++)
        pipeline_report(world.replicas[i], &report, world.now);
    return next;
}

static void begin(struct setting setting)
{
    struct err err = {0};
    struct pipeline_options o = {
        .rules = {.mode = PIPELINE_PREDICTIVE,
                  .key = {.label = {{KEY_TYPE, NULL}}, .n_label = 1, .families = true},
                  .tenant = {{KEY_USER_ID, NULL}},
                  .n_tenant = setting.has_tenants,
                  .max_duration_ms = 1e9}};
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    world = (struct world){.setting = setting, .now = MONO_S};
    for (unsigned i = 0; i < setting.n_replicas; i++) {
        o.instance = 1 + i;
        world.replicas[i] = pipeline_new(&o, &err);
        ck_assert(world.replicas[i] != NULL && pipeline_bound_waits(world.replicas[i]) == 0 &&
                  pipeline_allow_tiers(world.replicas[i], true) == 0);
    }
    for (unsigned i = 0; i < 300; i++) {
        send((struct sent){.ms = i % 10 == 0 ? LONG_MS : SHORT_MS, .tenant = "a"});
        run_next();
    }
}

/* Each short job sends the next. Returns for how long such jobs have run before the long one. */
static unsigned overtaken_for_ms(struct setting setting)
{
    unsigned ms = 0;
    begin(setting);
    for (unsigned i = 0; i < AT_ONCE; i++)
        send((struct sent){.ms = SHORT_MS, .tenant = "a"});
    for (const struct sent *starving = NULL;
         ms < GIVES_UP_MS && (starving == NULL || starving->waits);) {
        const struct sent *ended = run_next();
        if (ended->ms == LONG_MS)
            continue;
        ms += starving != NULL ? SHORT_MS : 0;
        send((struct sent){
            .ms = SHORT_MS, .tenant = "a", .parent = setting.names_parents ? ended->number : 0});
        if (setting.urgent_one_in > 0 && world.n_jobs % setting.urgent_one_in == 0)
            send((struct sent){.ms = LONG_MS, .tenant = "a", .rank = 1});
        if (starving == NULL && world.n_jobs > 330)
            starving = send((struct sent){.ms = LONG_MS, .tenant = "a"});
    }
    for (unsigned i = 0; i < setting.n_replicas; i++)
        pipeline_free(world.replicas[i]);
    return ms;
}

/* A replica does not know of the other's long job. Urgent jobs make it older, and that allows it a longer delay. */
START_TEST(a_long_job_is_overtaken_for_a_few_of_its_estimates)
{
    static const struct setting settings[] = {{1},
                                              {1, .has_tenants = true},
                                              {2},
                                              {1, .urgent_one_in = 50},
                                              {1, .has_tenants = true, .urgent_one_in = 50}};
    for (size_t i = 0; i < ARRAY_SIZE(settings); i++) {
        unsigned ms = overtaken_for_ms(settings[i]);
        ck_assert_msg(ms > LONG_MS / 2 && ms <= (i < 2 ? 2 : 5) * LONG_MS, "setting %zu: %u ms", i,
                      ms);
    }
}
END_TEST

START_TEST(the_steps_of_a_loop_overtake_nothing)
{
    ck_assert_uint_le(overtaken_for_ms((struct setting){1, .names_parents = true}),
                      (uintmax_t)AT_ONCE * SHORT_MS);
    ck_assert_str_eq(world.jobs[world.n_jobs - 1].decision.reason, PIPELINE_REASON_LOOP);
}
END_TEST

START_TEST(a_task_that_another_kind_has_sent_keeps_its_level)
{
    begin((struct setting){1});
    const struct sent *first = send((struct sent){.ms = SHORT_MS, .parent = 1, .tenant = "a"});
    const struct sent *second =
        send((struct sent){.ms = LONG_MS, .parent = first->number, .tenant = "a"});
    const struct sent *third =
        send((struct sent){.ms = SHORT_MS, .parent = second->number, .tenant = "a"});
    ck_assert(first->decision.level == 0 && third->decision.level == 0);
    pipeline_free(world.replicas[0]);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {a_long_job_is_overtaken_for_a_few_of_its_estimates,
                                  the_steps_of_a_loop_overtake_nothing,
                                  a_task_that_another_kind_has_sent_keeps_its_level, NULL};
    return suite_of("starving", tests);
}
