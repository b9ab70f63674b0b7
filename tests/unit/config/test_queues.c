#include "base/err.h"
#include "config/queues.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <string.h>

#define PROXY "backend: proxy\nproxy: {listen: \"127.0.0.1:5673\"}\n"

static void load(const char *text, struct conf *c)
{
    struct conf_errors errors = {0};
    ck_assert_msg(conf_load_text("t", text, strlen(text), c, &errors) == 0, "%s", errors.line[0]);
}

static void resolve(const struct conf *c, const char *vhost, const char *name, struct conf *out)
{
    struct conf_errors errors = {0};
    const struct conf_entry *e = conf_entry_for(c, vhost, name);
    ck_assert_msg(e != NULL, "no entry for %s", name);
    ck_assert_msg(conf_for_queue(c, e, vhost, name, out, &errors) == 0, "%s", errors.line[0]);
}

static void load_queue(const char *text, const char *vhost, const char *name, struct conf *out)
{
    struct conf c;
    load(text, &c);
    resolve(&c, vhost, name, out);
    conf_fini(&c);
}

START_TEST(names_derive_from_the_queue)
{
    struct conf q;
    load_queue("journal: {path: /j/journal.tsv}\nqueues:\n  - name: orders\n", "/", "orders", &q);
    ck_assert(q.is_listed && !conf_has_queues(&q));
    ck_assert_str_eq(q.vhost, "/");
    ck_assert_str_eq(q.intake.queue, "orders");
    ck_assert_str_eq(q.work.queue, "harbinger.work.orders");
    ck_assert_str_eq(q.parked.queue, "harbinger.parked.orders");
    ck_assert_str_eq(q.reports.queue, "harbinger.reports.orders");
    ck_assert_str_eq(q.reports.exchange, "harbinger.reports");
    ck_assert_str_eq(q.snapshot.path, "auto");
    ck_assert_str_eq(q.journal.path, "/j/journal.%2F.orders.tsv");
    ck_assert_uint_eq(q.reports.remembered_ids, 20000);
    ck_assert_uint_eq(q.proxy.max_connections, 4096);
    conf_fini(&q);
}
END_TEST

START_TEST(a_copy_has_the_same_options)
{
    struct conf c, q;
    struct conf_change changes[CONF_MAX_OPTIONS];
    load("amqp: {uri: \"amqp://h/shop\"}\nstatic: {a: 0}\nkey: {label: [\"header:x\"]}\n", &c);
    ck_assert_int_eq(conf_copy(&c, &q), 0);
    ck_assert_uint_eq(conf_diff(&c, &q, changes), 0);
    conf_fini(&c);
    ck_assert(!q.is_listed);
    ck_assert_str_eq(q.vhost, "shop");
    ck_assert_str_eq(q.work.queue, "harbinger.work");
    conf_fini(&q);
}
END_TEST

START_TEST(an_entry_overrides_only_its_own_queue)
{
    struct conf c, a, b;
    load("amqp: {uri: [\"amqp://u:p@h/top?heartbeat=5\", \"amqp://k\"]}\n"
         "work: {queue: w}\nstatic: {x: 0}\nreports: {remembered_ids: 7}\n"
         "queues:\n"
         "  - name: a\n"
         "  - name: b\n    vhost: sh op/1\n    mode: shadow\n    static: {y: 1}\n"
         "    work: {queue: mine}\n    snapshot: {path: /s/b}\n",
         &c);
    resolve(&c, "top", "a", &a);
    resolve(&c, "sh op/1", "b", &b);
    ck_assert_ptr_null(conf_entry_for(&c, "top", "b"));
    conf_fini(&c);
    ck_assert(a.mode == CONF_MODE_PREDICTIVE && b.mode == CONF_MODE_SHADOW);
    ck_assert_str_eq(a.work.queue, "w.a");
    ck_assert_str_eq(b.work.queue, "mine");
    ck_assert_str_eq(b.snapshot.path, "/s/b");
    ck_assert_uint_eq(b.reports.remembered_ids, 7);
    ck_assert_int_eq(conf_static_level(&a, "x", 1), 0);
    ck_assert_int_eq(conf_static_level(&b, "x", 1), -1);
    ck_assert_int_eq(conf_static_level(&b, "y", 1), 1);
    ck_assert_str_eq(b.amqp.uri.v[0], "amqp://u:p@h/sh%20op%2F1?heartbeat=5");
    ck_assert_str_eq(b.amqp.uri.v[1], "amqp://k/sh%20op%2F1");
    conf_fini(&a);
    conf_fini(&b);
}
END_TEST

START_TEST(what_a_glob_sets_is_a_prefix)
{
    struct conf q;
    load_queue(PROXY "queues: [{match: \"r.*\", parked: {queue: p}, snapshot: {path: /s/x.bin}}]",
               "v", "r.1", &q);
    ck_assert_str_eq(q.parked.queue, "p.r.1");
    ck_assert_str_eq(q.snapshot.path, "/s/x.v.r.1.bin");
    conf_fini(&q);
}
END_TEST

START_TEST(long_names_are_shortened_and_stay_distinct)
{
    char name[256] = "";
    struct conf c, a, b;
    load(PROXY "snapshot: {path: s.bin}\nqueues: [{match: \"*\"}]", &c);
    for (size_t i = 0; i < 127; i++)
        memcpy(name + 2 * i, "\xc3\xa9", 3);
    name[254] = 'a';
    resolve(&c, "/", name, &a);
    name[254] = 'b';
    resolve(&c, "/", name, &b);
    ck_assert_uint_le(strlen(a.work.queue), 255);
    ck_assert_uint_le(strlen(a.snapshot.path), 200);
    ck_assert_int_eq(strchr(a.work.queue, '~')[-1], '\xa9');
    ck_assert_str_ne(a.work.queue, b.work.queue);
    ck_assert_str_ne(a.snapshot.path, b.snapshot.path);
    conf_fini(&a);
    conf_fini(&b);
    conf_fini(&c);
}
END_TEST

START_TEST(a_queue_cannot_choose_its_directory)
{
    static const char *const cases[][4] = {
        {"/d/p.snapshot", "..", "../../etc/x", "/d/p.%2E%2E...%2F..%2Fetc%2Fx.snapshot"},
        {"/d.e/state", "v", "a.prev", "/d.e/state.v.a%2Eprev"},
        {".hidden", "v", "a b\n%", ".hidden.v.a%20b%0A%25"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct buf path = {0};
        ck_assert_int_eq(conf_queue_path(cases[i][0], cases[i][1], cases[i][2], &path), 0);
        ck_assert_str_eq(path.p, cases[i][3]);
        buf_fini(&path);
    }
}
END_TEST

START_TEST(a_name_wins_and_then_the_first_glob)
{
    struct conf c;
    load(PROXY "queues: [{match: \"a*\", vhost: \"s*\"}, {match: \"*\"}, {name: ab, vhost: shop}]",
         &c);
    ck_assert_ptr_eq(conf_entry_for(&c, "shop", "ab"), &c.queues.v[2]);
    ck_assert_ptr_eq(conf_entry_for(&c, "shop", "a/c"), &c.queues.v[0]);
    ck_assert_ptr_eq(conf_entry_for(&c, "/", "ab"), &c.queues.v[1]);
    conf_fini(&c);
}
END_TEST

START_TEST(no_glob_covers_control_queues_or_our_own)
{
    static const char *const never[] = {"",
                                        "amq.gen-x",
                                        "amq.rabbitmq.reply-to",
                                        "celery@h.celery.pidbox",
                                        "1.reply.celery.pidbox",
                                        "celeryev.1",
                                        "0b0e5a3c-1f2d-3e4f-8a9b-0c1d2e3f4a5b",
                                        "default.DQ",
                                        "spring.gen-x",
                                        "harbinger.parked.x",
                                        "harbinger.events.1",
                                        "w",
                                        "w.x",
                                        "mine",
                                        "p.r1"};
    static const char *const covered[] = {"celery", "work", "mine.2", "reply_emails", "harbingers"};
    struct conf c;
    load(PROXY "work: {queue: w}\nqueues:\n- {name: a, parked: {queue: mine}}\n"
               "- {match: \"r*\", parked: {queue: p}}\n- match: \"*\"\n",
         &c);
    for (size_t i = 0; i < ARRAY_SIZE(never); i++)
        ck_assert_msg(conf_entry_for(&c, "/", never[i]) == NULL, "%s", never[i]);
    for (size_t i = 0; i < ARRAY_SIZE(covered); i++)
        ck_assert_msg(conf_entry_for(&c, "/", covered[i]) != NULL, "%s", covered[i]);
    ck_assert_ptr_nonnull(conf_entry_for(&c, "other", "mine"));
    conf_fini(&c);
}
END_TEST

/* The file, and how its only error begins. */
static const char *const bad[][2] = {
    {"queues: orders\n", "t:1:9: queues: is a list;"},
    {"queues: [orders]\n", "t:1:10: queues: an entry needs name or match; example: - name: orders"},
    {"queue:\n- name: a\n", "t:1:1: unknown key 'queue' (nearest: 'queues')"},
    {"queues:\n- mode: shadow\n", "t:2:3: queues: this entry has neither name nor match"},
    {"queues:\n- {name: a, match: b}\n", "t:2:3: queues: this entry has both name and match"},
    {"queues:\n- name:\n", "t:2:8: name: has no value"},
    {"queues:\n- name: [a]\n", "t:2:9: name: is not a single string"},
    {"queues:\n- {name: a, vhost: \"\"}\n", "t:2:20: vhost: is empty"},
    {"queues:\n- match: *\n", "t:2:11: not valid YAML: did not find expected alphabetic or numeric "
                              "character (a text that begins with * needs quotes)"},
    {"queues:\n- name: amq.gen-1\n", "t:2:3: name: 'amq.gen-1' is reserved"},
    {"queues:\n- {name: a, mod: shadow}\n", "t:2:13: unknown key 'mod' in an entry of queues"},
    {"queues:\n- {name: a, mode: fast}\n", "t:2:19: mode: 'fast' is unknown"},
    {"queues:\n- {name: a, log: {level: debug}}\n",
     "t:2:19: log.level: applies to the whole daemon"},
    {"queues:\n- {name: a, amqp: {verify: no}}\n", "t:2:20: amqp.verify: applies to every vhost"},
    {"queues:\n- {name: a, intake: {queue: b}}\n",
     "t:2:22: intake.queue: an entry of queues names"},
    {"intake: {queue: b}\nqueues: []\n", "t:1:10: intake.queue: was removed in 0.8.0"},
    {"intake: {create: true}\nqueues: []\n", "t:1:10: intake.create: was removed in 0.8.0"},
    {"queues:\n- name: a\n- {name: a, vhost: /}\n",
     "t:3:3: queues: 'a' in vhost '/' is listed twice (first on line 2)"},
    {PROXY "queues:\n- match: a\n- match: a\n", "t:5:3: queues: 'a' in vhost '*' is listed twice"},
    {"queues:\n- {name: a, work: {queue: w}}\n- {name: b, work: {queue: w}}\n",
     "t:3:20: work.queue: 'w' is also the work.queue of the entry 'a' on line 2"},
    {"queues:\n- name: a.only-short\n- name: a\n",
     "t:2:3: work.queue: 'harbinger.work.a.only-short' is also the short queue of the entry 'a' on "
     "line 3"},
    {"queues:\n- {name: a, work: {queue: w}}\n- name: w.only-short.open\n",
     "t:3:3: name: 'w.only-short.open' is also the short marker of the entry 'a' on line 2"},
    {"queues:\n- {name: a, parked: {queue: a}}\n", "t:2:22: parked.queue: 'a' is also the name of"},
    {"queues:\n- name: harbinger.reports.a\n- name: a\n",
     "t:2:3: name: 'harbinger.reports.a' is also the reports.queue of the entry 'a' on line 3"},
    {PROXY "queues:\n- name: harbinger.parked.a\n- match: \"*\"\n",
     "t:4:3: name: 'harbinger.parked.a' is also the parked.queue of 'a', which the entry on line "
     "5"},
    {"queues:\n- {name: a, snapshot: {path: s}}\n- {name: a, vhost: v, snapshot: {path: s}}\n",
     "t:3:34: snapshot.path: 's' is also the snapshot.path of the entry 'a' on line 2"},
    {"queues:\n- match: a\n", "t:2:3: match: needs backend: proxy and proxy.listen"},
    {"backend: proxy\nqueues:\n- match: a\n", "t:3:3: match: needs backend: proxy"},
    {PROXY "queues:\n- {match: a, backend: sidecar}\n", "t:4:3: match: needs backend: proxy"},
    {"proxy: {listen: \"127.0.0.1:1\"}\nqueues:\n- name: a\n",
     "t:1:9: proxy.listen: needs backend"},
    {"default_level: 2\nqueues:\n- {name: a, levels: 2}\n",
     "t:3:13: default_level: '2' is not below"},
    {"mode: static\nqueues:\n- {name: a, backend: proxy}\n", "t:3:13: mode: static gives no"},
    {"queues:\n- {name: a, predictor: {summary: p75}}\n",
     "t:2:25: predictor.summary: has no meaning"},
    {"default_level: 5\nqueues: [{name: a}, {name: b}]\n",
     "t:1:1: default_level: '5' is not below"},
};

START_TEST(a_bad_list_gets_one_error_with_its_place)
{
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct conf c;
        struct conf_errors errors = {0};
        int r = conf_load_text("t", bad[i][0], strlen(bad[i][0]), &c, &errors);
        ck_assert_msg(r == ERR_CONFIG && errors.n == 1 &&
                          strncmp(errors.line[0], bad[i][1], strlen(bad[i][1])) == 0,
                      "%s%zu errors: %s", bad[i][0], errors.n, errors.line[0]);
    }
}
END_TEST

START_TEST(backends_and_policies_can_be_mixed)
{
    struct conf c, a, b;
    load("proxy: {listen: \"127.0.0.1:1\"}\npolicy: paper\npredictor: {summary: p75}\n"
         "queues: [{name: a}, {name: b, backend: proxy, policy: sept}]\n",
         &c);
    resolve(&c, "/", "a", &a);
    resolve(&c, "/", "b", &b);
    ck_assert(conf_uses_backend(&c, CONF_BACKEND_PROXY));
    ck_assert(a.backend == CONF_BACKEND_SIDECAR && b.backend == CONF_BACKEND_PROXY);
    conf_fini(&a);
    conf_fini(&b);
    conf_fini(&c);
}
END_TEST

static int load_many(size_t n, struct conf_errors *errors)
{
    struct buf text = {0};
    struct conf c;
    ck_assert_int_eq(buf_printf(&text, PROXY "queues:\n"), 0);
    for (size_t i = 0; i < n; i++)
        ck_assert_int_eq(
            buf_printf(&text, "- {%s: q%zu, mode: shadow}\n", i % 2 == 0 ? "name" : "match", i), 0);
    int r = conf_load_text("t", text.p, text.n, &c, errors);
    conf_fini(&c);
    buf_fini(&text);
    return r;
}

START_TEST(the_list_has_a_limit)
{
    struct conf_errors errors = {0};
    ck_assert_int_eq(load_many(CONF_MAX_QUEUES, &errors), 0);
    ck_assert_int_eq(load_many(CONF_MAX_QUEUES + 1, &errors), ERR_CONFIG);
    ck_assert_ptr_nonnull(strstr(errors.line[0], "t:2004:3: queues: more than 2000 entries"));
}
END_TEST

START_TEST(a_reload_moves_the_list)
{
    struct conf running, fresh, q, again;
    load("queues: [{name: a}, {name: b}]", &running);
    resolve(&running, "/", "a", &q);
    /* The new address waits for a restart, so the entries stay in the vhost of the old one. */
    load("amqp: {uri: \"amqp://h/v\"}\nmemory: {limit: 1GiB}\n"
         "queues: [{name: c}, {name: a, mode: shadow, levels: 5}]",
         &fresh);
    ck_assert_int_eq(conf_reload(&running, &fresh, NULL), 0);
    conf_fini(&fresh);
    ck_assert_uint_eq(running.memory.limit, 1u << 30);
    ck_assert_ptr_null(conf_entry_for(&running, "/", "b"));
    ck_assert_ptr_nonnull(conf_entry_for(&running, "/", "c"));
    resolve(&running, "/", "a", &again);
    ck_assert_int_eq(conf_reload(&q, &again, NULL), 0);
    ck_assert(q.mode == CONF_MODE_SHADOW && q.levels == 3 && q.is_listed);
    conf_fini(&again);
    conf_fini(&q);
    conf_fini(&running);
}
END_TEST

START_TEST(a_refused_reload_keeps_the_list)
{
    struct conf running, fresh;
    load("queues: [{name: a}]", &running);
    load(PROXY "queues: [{match: b}]", &fresh);
    ck_assert_int_eq(conf_reload(&running, &fresh, NULL), ERR_CONFIG);
    conf_fini(&fresh);
    ck_assert_ptr_nonnull(conf_entry_for(&running, "/", "a"));
    conf_fini(&running);
}
END_TEST

START_TEST(a_printed_list_reads_back)
{
    static const char *const names[][2] = {{"/", "a: #b"}, {"null", "no"}, {"x", "r.1"}};
    struct conf c, again;
    struct buf text = {0};
    load(PROXY "queues:\n- name: \"a: #b\"\n- {name: no, vhost: \"null\", static: {k: 1}, "
               "work: {queue: w, impersonate: on}}\n- {match: \"*.1\", mode: shadow, static: {}}\n",
         &c);
    ck_assert_int_eq(conf_print(&c, &text), 0);
    load(text.p, &again);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        struct conf a, b;
        struct conf_change changes[CONF_MAX_OPTIONS];
        resolve(&c, names[i][0], names[i][1], &a);
        resolve(&again, names[i][0], names[i][1], &b);
        ck_assert_uint_eq(conf_diff(&a, &b, changes), 0);
        conf_fini(&a);
        conf_fini(&b);
    }
    buf_fini(&text);
    conf_fini(&again);
    conf_fini(&c);
}
END_TEST

START_TEST(entries_can_share_options_through_anchors)
{
    struct conf q;
    load_queue("x-one: &one {mode: shadow, levels: 2}\n"
               "x-two: &two {<<: {policy: paper}, mode: static, levels: 4}\n"
               "queues:\n- {<<: [*one, *two], name: a, levels: 5}\n",
               "/", "a", &q);
    ck_assert(q.mode == CONF_MODE_SHADOW && q.levels == 5 && q.policy == CONF_POLICY_PAPER);
    conf_fini(&q);
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {names_derive_from_the_queue,
                                  a_copy_has_the_same_options,
                                  an_entry_overrides_only_its_own_queue,
                                  what_a_glob_sets_is_a_prefix,
                                  long_names_are_shortened_and_stay_distinct,
                                  a_queue_cannot_choose_its_directory,
                                  a_name_wins_and_then_the_first_glob,
                                  no_glob_covers_control_queues_or_our_own,
                                  a_bad_list_gets_one_error_with_its_place,
                                  backends_and_policies_can_be_mixed,
                                  the_list_has_a_limit,
                                  a_reload_moves_the_list,
                                  a_refused_reload_keeps_the_list,
                                  a_printed_list_reads_back,
                                  entries_can_share_options_through_anchors,
                                  NULL};
    return suite_of("queues", tests);
}
