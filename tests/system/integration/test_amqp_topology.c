/* The topology: what is missing is made, what differs is told, and nothing is changed. */
#include "amqp_rig.h"

#include <stdio.h>
#include <string.h>

/* Arguments that nobody configured do not hide what matters: behind them the priority is still
 * compared, and a stream is refused where a queue of any kind is welcome. */
START_TEST(other_arguments_do_not_matter_and_hide_nothing)
{
    struct rig *r = rig_up();
    const struct topology_arg rich[] = {{.name = "x-max-priority", .number = 2},
                                        {.name = "x-dead-letter-exchange", .text = ""},
                                        {.name = "x-max-length", .number = 7}};
    const struct topology_arg stream[] = {{.name = "x-queue-type", .text = "stream"}};
    const struct topology_arg quorum[] = {{.name = "x-queue-type", .text = "quorum"}};
    const struct topology_arg two[] = {{.name = "x-max-priority", .number = 2}};
    const struct topology_arg ten[] = {{.name = "x-max-priority", .number = 10}};
    struct topology_object made[] = {
        {.kind = TOPOLOGY_QUEUE, .name = "t.rich", .args = rich, .n_args = 3},
        {.kind = TOPOLOGY_QUEUE, .name = "t.stream", .args = stream, .n_args = 1},
        {.kind = TOPOLOGY_QUEUE, .name = "t.quorum", .args = quorum, .n_args = 1},
    };
    struct topology_object asked = {
        .kind = TOPOLOGY_QUEUE, .name = "t.rich", .args = two, .n_args = 1};
    run_topology(r, TOPOLOGY_DECLARE, made, 3);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "");
    ck_assert_str_eq(r->warnings, "queue 't.rich' has x-max-length without x-overflow "
                                  "reject-publish: messages are lost when it is full\n");
    asked.args = ten;
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "queue 't.rich' exists with x-max-priority 2, configured 10\n");
    asked =
        (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = "t.rich", .any_arguments = true};
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "");
    /* Any will do, but one that is made is made so. */
    asked = (struct topology_object){
        .kind = TOPOLOGY_QUEUE, .name = "t.made", .args = two, .n_args = 1, .any_arguments = true};
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    asked.any_arguments = false;
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "");
    asked = (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = "t.quorum"};
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "");
    asked.any_arguments = true;
    asked.name = "t.stream";
    run_topology(r, TOPOLOGY_DECLARE, &asked, 1);
    ck_assert_str_eq(r->problems, "queue 't.stream' is a stream, where an ack means nothing and a "
                                  "restart skips messages; use a queue\n");
    rig_free(r);
}
END_TEST

/* An exchange of the user's own may be of any kind; an alternate exchange behind it is found and
 * told. */
START_TEST(users_exchange_may_be_anything_and_its_alternate_is_told)
{
    struct rig *r = rig_up();
    const struct topology_arg alternate[] = {{.name = "alternate-exchange", .text = "t.eater"}};
    struct topology_object made[] = {
        {.kind = TOPOLOGY_EXCHANGE,
         .name = "t.topic",
         .type = "topic",
         .transient = true,
         .args = alternate,
         .n_args = 1},
        {.kind = TOPOLOGY_EXCHANGE, .name = "t.headers", .type = "headers"},
    };
    struct topology_object asked[] = {
        {.kind = TOPOLOGY_EXCHANGE, .name = "t.topic", .must_exist = true},
        {.kind = TOPOLOGY_EXCHANGE, .name = "t.headers", .must_exist = true},
        {.kind = TOPOLOGY_EXCHANGE, .name = "t.missing", .must_exist = true},
    };
    run_topology(r, TOPOLOGY_DECLARE, made, 2);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    run_topology(r, TOPOLOGY_DECLARE, asked, 2);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    ck_assert_str_eq(r->warnings,
                     "exchange 't.topic' has the alternate exchange 't.eater', so unroutable "
                     "jobs count as delivered\n");
    run_topology(r, TOPOLOGY_DECLARE, asked, 3);
    ck_assert_str_eq(r->problems, "exchange 't.missing' does not exist\n");
    rig_free(r);
}
END_TEST

/* Declare makes what is missing, finds differences in words, and changes nothing that exists; check
 * only asks. */
START_TEST(topology_is_made_checked_and_never_changed)
{
    struct rig *r = rig_up();
    const struct topology_arg two[] = {{.name = "x-max-priority", .number = 2}};
    const struct topology_arg ten[] = {{.name = "x-max-priority", .number = 10}};
    struct topology_object o[] = {
        {.kind = TOPOLOGY_QUEUE, .name = "t.work", .args = two, .n_args = 1},
        {.kind = TOPOLOGY_EXCHANGE, .name = "t.reports", .type = "fanout"},
        {.kind = TOPOLOGY_QUEUE, .name = "t.reports"},
        {.kind = TOPOLOGY_BINDING, .name = "t.reports", .type = "t.reports"},
        {.kind = TOPOLOGY_QUEUE, .name = "t.must", .must_exist = true},
    };
    run_topology(r, TOPOLOGY_CHECK, o, 5);
    ck_assert_int_eq(r->result, TOPOLOGY_PROBLEMS);
    ck_assert_ptr_nonnull(strstr(r->problems, "queue 't.work' does not exist\n"));
    run_topology(r, TOPOLOGY_DECLARE, o, 5);
    ck_assert_int_eq(r->result, TOPOLOGY_PROBLEMS);
    ck_assert_str_eq(r->problems, "queue 't.must' does not exist\n");
    const char *const made[] = {"queue 't.work'", "exchange 't.reports'", "queue 't.reports'"};
    for (int i = 0; i < 3; i++) {
        char note[64];
        snprintf(note, sizeof note, "%s was created\n", made[i]);
        ck_assert_ptr_nonnull(strstr(r->notes, note));
    }
    run_topology(r, TOPOLOGY_DECLARE, o, 4);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    ck_assert_ptr_null(strstr(r->notes, "was created"));
    o[0].args = ten;
    o[0].option = "work.queue";
    o[1].type = "direct";
    o[2].transient = true;
    for (int i = 0; i < 2; i++) {
        run_topology(r, i == 0 ? TOPOLOGY_DECLARE : TOPOLOGY_CHECK, o, 4);
        ck_assert_int_eq(r->result, TOPOLOGY_PROBLEMS);
        ck_assert_str_eq(r->problems,
                         "queue 't.work' exists with x-max-priority 2, configured 10; it is empty: "
                         "delete it, or set another name in work.queue\n"
                         "exchange 't.reports' exists with type fanout, configured direct\n"
                         "queue 't.reports' exists with durable true, configured false\n");
    }
    o[0].any_arguments = true;
    run_topology(r, TOPOLOGY_DECLARE, o, 1);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    run_topology(r, TOPOLOGY_OFF, o, 4);
    ck_assert_int_eq(r->result, TOPOLOGY_OK);
    rig_free(r);
}
END_TEST

/* Where queues are quorum queues unless they say otherwise, one with priorities is made all the
 * same, and found equal the next time. */
START_TEST(priorities_need_no_default_type)
{
    struct rig *r = rig_new();
    const struct topology_arg two[] = {{.name = "x-max-priority", .number = 2}};
    const struct topology_object o = {
        .kind = TOPOLOGY_QUEUE, .name = "t.work", .args = two, .n_args = 1};
    char uri[200];
    live_ctl("add_vhost t.quorum --default-queue-type quorum");
    live_ctl("set_permissions -p t.quorum guest '.*' '.*' '.*'");
    snprintf(uri, sizeof uri, "%.*s/t.quorum", (int)(strrchr(broker(), '/') - broker()), broker());
    ck_assert_int_eq(new_link(r, uri), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    for (int i = 0; i < 2; i++) {
        run_topology(r, TOPOLOGY_DECLARE, &o, 1);
        ck_assert_str_eq(r->problems, "");
        ck_assert_str_eq(r->notes, i == 0 ? "queue 't.work' was created\n" : "");
        ck_assert_str_eq(r->warnings, "");
    }
    /* One that others have made there is taken as it is, and told if it lacks the priorities. */
    struct topology_object plain = {.kind = TOPOLOGY_QUEUE, .name = "t.plain"};
    run_topology(r, TOPOLOGY_DECLARE, &plain, 1);
    plain.args = two;
    plain.n_args = 1;
    run_topology(r, TOPOLOGY_DECLARE, &plain, 1);
    ck_assert_str_eq(r->problems, "");
    if (server_version_at_least(link_server_version(r->link), 4, 3))
        ck_assert_str_eq(r->warnings, "");
    else
        ck_assert_ptr_nonnull(strstr(r->warnings, "queue 't.plain' is a quorum queue"));
    rig_free(r);
}
END_TEST

static struct rig *rig_in_vhost(const char *vhost, const char *default_type)
{
    struct rig *r = rig_new();
    char text[200];
    snprintf(text, sizeof text, "add_vhost %s --default-queue-type %s", vhost, default_type);
    live_ctl(text);
    snprintf(text, sizeof text, "set_permissions -p %s guest '.*' '.*' '.*'", vhost);
    live_ctl(text);
    snprintf(text, sizeof text, "%.*s/%s", (int)(strrchr(broker(), '/') - broker()), broker(),
             vhost);
    ck_assert_int_eq(new_link(r, text), 0);
    link_start(r->link);
    WAIT_UNTIL(r, r->n_link_up == 1);
    return r;
}

/* Creates a queue with these arguments, then asks about it as about a queue of the user's. */
static struct queue_facts facts_of(struct rig *r, const char *name, const struct topology_arg *args,
                                   size_t n_args)
{
    struct topology_object o = {
        .kind = TOPOLOGY_QUEUE, .name = name, .args = args, .n_args = n_args};
    run_topology(r, TOPOLOGY_DECLARE, &o, 1);
    enum topology_queue_type when_created = r->facts[0].type;
    o = (struct topology_object){.kind = TOPOLOGY_QUEUE, .name = name, .any_arguments = true};
    run_topology(r, TOPOLOGY_CHECK, &o, 1);
    ck_assert_int_eq(r->facts[0].type, when_created);
    return r->facts[0];
}

static const struct topology_arg limited[] = {{.name = "x-queue-type", .text = "quorum"},
                                              {.name = "x-dead-letter-exchange", .text = "t.dead"},
                                              {.name = "x-delivery-limit", .number = 5}};

/* A queue that accepts a declaration without a type is not thereby classic. */
START_TEST(the_default_type_does_not_hide_a_queues_type)
{
    const struct topology_arg classic[] = {{.name = "x-queue-type", .text = "classic"}};
    const struct topology_arg stream[] = {{.name = "x-queue-type", .text = "stream"}};
    struct rig *r = rig_in_vhost("t.facts", "quorum");
    ck_assert_uint_ge(link_server_version(r->link).major, 3);
    struct queue_facts f = facts_of(r, "t.default", NULL, 0);
    ck_assert_int_eq(f.type, TOPOLOGY_QUORUM);
    ck_assert(!f.has_delivery_limit && !f.auto_delete);
    f = facts_of(r, "t.limited", limited, 3);
    ck_assert_int_eq(f.type, TOPOLOGY_QUORUM);
    ck_assert(f.has_delivery_limit);
    ck_assert_int_eq(f.delivery_limit, 5);
    ck_assert_int_eq(facts_of(r, "t.classic", classic, 1).type, TOPOLOGY_CLASSIC);
    ck_assert_int_eq(facts_of(r, "t.stream", stream, 1).type, TOPOLOGY_STREAM);
    rig_free(r);
}
END_TEST

/* With relaxed checks a quorum queue accepts a declaration as classic. RabbitMQ 3.10 ignores the setting. */
START_TEST(relaxed_checks_do_not_hide_a_queues_type)
{
    live_ctl("eval 'application:set_env(rabbit, quorum_relaxed_checks_on_redeclaration, true).'");
    struct rig *r = rig_up();
    struct queue_facts quorum = facts_of(r, "t.relaxed", limited, 3);
    struct queue_facts untyped = facts_of(r, "t.untyped", NULL, 0);
    live_ctl("eval 'application:unset_env(rabbit, quorum_relaxed_checks_on_redeclaration).'");
    ck_assert_int_eq(quorum.type, TOPOLOGY_QUORUM);
    ck_assert_int_eq(quorum.delivery_limit, 5);
    ck_assert_int_eq(untyped.type, TOPOLOGY_CLASSIC);
    rig_free(r);
}
END_TEST

TCase *topology_case(void)
{
    const TTest *const tests[] = {other_arguments_do_not_matter_and_hide_nothing,
                                  users_exchange_may_be_anything_and_its_alternate_is_told,
                                  topology_is_made_checked_and_never_changed,
                                  priorities_need_no_default_type,
                                  the_default_type_does_not_hide_a_queues_type,
                                  relaxed_checks_do_not_hide_a_queues_type,
                                  NULL};
    return case_of("topology", tests);
}
