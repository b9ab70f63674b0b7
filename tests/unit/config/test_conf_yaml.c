#include "base/err.h"
#include "config/conf.h"
#include "lib/testmain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What is wrong with the document, and the first line that must say so. */
struct bad {
    const char *text, *message;
};

#define DURATION "expected a duration with a unit (ns, us, ms, s, min, h, d), "

static const struct bad bad[] = {
    /* unknown and misplaced keys */
    {"parked:\n  queu: a\n", "t:2:3: unknown key 'parked.queu' (nearest: 'parked.queue')"},
    {"intak:\n  queue: a\n", "t:1:1: unknown key 'intak' (nearest: 'intake')"},
    {"window: 5\n", "t:1:1: unknown key 'window' (nearest: 'intake.window')"},
    {"predictor:\n  window: 5\n",
     "t:2:3: unknown key 'predictor.window' (nearest: 'intake.window')"},
    {"completely_different_thing: 1\n", "t:1:1: unknown key 'completely_different_thing'"},
    {"intake.window: 5\n",
     "t:1:1: 'intake.window' is written as 'window' on an indented line below 'intake:'"},
    {"Mode: static\n", "t:1:1: unknown key 'Mode' (nearest: 'mode')"},
    {"<<: a\n", "t:1:5: <<: expected a mapping or a list of mappings, as in <<: *defaults"},
    {"\"in\\x07\": a\n", "t:1:1: a key has a control character"},
    /* duplicates */
    {"levels: 2\nlevels: 2\n", "t:2:1: duplicate key 'levels' (first on line 1)"},
    {"intake:\n  queue: a\nwork:\nintake:\n  window: 5\n",
     "t:4:1: duplicate key 'intake' (first on line 1)"},
    {"intake:\n  queue: a\n  queue: b\n", "t:3:3: duplicate key 'intake.queue' (first on line 2)"},
    {"static:\n  a: 0\n  a: 1\n", "t:3:3: duplicate key 'static.a'"},
    /* outside the subset */
    {"mode: *m\n",
     "t:1:7: the alias *m has no anchor before it; a text that begins with * needs quotes"},
    {"work: &w {<<: *w}\n", "t:1:15: the alias *w is inside its own anchor"},
    {"%TAG ! x\n---\nlevels: 2\n", "t:1:1: %TAG directives are not used here"},
    {"amqp:\n  uri: !x [amqp://a]\n", "t:2:8: tags (!x) are not used here"},
    {"levels: 2\n---\nlevels: 2\n", "t:2:1: a second document starts here; expected only one"},
    {"just words\n", "t:1:1: expected one KEY: VALUE per line"},
    {"- a\n- b\n", "t:1:1: expected one KEY: VALUE per line"},
    {"? [a]\n: 1\n", "t:1:3: a key must be a plain word"},
    {"? {a: 1}\n: 1\n", "t:1:3: a key must be a plain word"},
    /* not YAML */
    {"```yaml\n", "t:1:1: not valid YAML: found character that cannot start any token (a backtick; "
                  "remove the fence of a Markdown code block)"},
    {"mode:\xc2\xa0shadow\nlog:\n",
     "t:2:4: not valid YAML: mapping values are not allowed in this context (the file has a "
     "no-break space after a colon; use a plain space)"},
    {"intake:\n\tqueue: a\n", "t:2:1: not valid YAML: found character that cannot start any token "
                              "(a tab; indent with spaces)"},
    {"mode: [a\n", "t:2:1: not valid YAML: did not find expected ',' or ']'"},
    {"mode: \"a\n", "t:2:1: not valid YAML: found unexpected end of stream"},
    {"levels: 2: 3\n", "t:1:10: not valid YAML: mapping values are not allowed in this context"},
    {"levels: 2\nmode: sta\xfftic\n", "t:2:10: not UTF-8 (byte 0xff)"},
    {"levels: 2\nmode: \xc0\x80\n", "t:2:7: not UTF-8 (byte 0xc0)"},
    {"mode: \x01\n", "t:1:7: a control character (U+0001)"},
    /* the wrong shape */
    {"intake: 5\n", "t:1:9: intake: is a section; expected one KEY: VALUE per indented line"},
    {"intake: [a]\n", "t:1:9: intake: is a section; expected one KEY: VALUE per indented line"},
    {"mode:\n  a: b\n", "t:2:3: mode: is an option, not a section"},
    {"mode: [static]\n", "t:1:7: mode: got a list; expected static, "
                         "shadow or predictive"},
    {"amqp:\n  uri: [[amqp://a]]\n", "t:2:9: amqp.uri: lists cannot be nested"},
    {"amqp:\n  uri: []\n",
     "t:2:8: amqp.uri: the list is empty; expected an amqp:// or amqps:// URI, or a list of them"},
    {"static: 5\n", "t:1:9: static: is a section; expected one KEY: VALUE per indented line"},
    {"static:\n  a: [1]\n", "t:2:6: static: a label takes a single number"},
    /* the wrong type */
    {"levels: many\n",
     "t:1:9: levels: 'many' is not an integer; expected an integer, 1 to 10; example: levels: 3"},
    {"levels: 2.0\n",
     "t:1:9: levels: '2.0' is not an integer; expected an integer, 1 to 10; example: levels: 3"},
    {"levels:\n",
     "t:1:8: levels: '' is not an integer; expected an integer, 1 to 10; example: levels: 3"},
    {"work:\n  impersonate: yep\n", "t:2:16: work.impersonate: 'yep' is not a boolean; expected "
                                    "true or false; example: impersonate: false"},
    {"mode: quick\n", "t:1:7: mode: 'quick' is unknown; expected static, shadow or predictive; "
                      "example: mode: predictive"},
    {"amqp:\n  heartbeat: 20\n",
     "t:2:14: amqp.heartbeat: '20' has no unit; " DURATION "0 to 1h; example: heartbeat: 20s"},
    {"amqp:\n  heartbeat: 20 s\n", "t:2:14: amqp.heartbeat: '20 s' is not a duration; " DURATION
                                   "0 to 1h; example: heartbeat: 20s"},
    {"intake:\n  window_bytes: 1000\n", "t:2:17: intake.window_bytes: '1000' has no unit; expected "
                                        "a size with a unit (B, KiB, MiB, GiB), 4KiB to "
                                        "4GiB; example: window_bytes: 32MiB"},
    {"predictor:\n  decay: nan\n", "t:2:10: predictor.decay: 'nan' is not a number; expected a "
                                   "number, above 0, at most 1; example: decay: 0.995"},
    {"key:\n  producer: [type]\n",
     "t:2:13: key.producer: 'type' is not a source; expected a list "
     "of user_id, app_id, routing_key, exchange, header:NAME or json:FIELD; example: "
     "producer: [user_id, app_id]"},
    {"key:\n  size: \"header:\"\n",
     "t:2:9: key.size: 'header:' is not a source; expected none, "
     "body, routing_key, exchange, header:NAME or json:FIELD; example: size: body"},
    {"key:\n  size: json:a..b\n",
     "t:2:9: key.size: 'json:a..b' has an empty name in its path; expected none, "
     "body, routing_key, exchange, header:NAME or json:FIELD; example: size: body"},
    /* out of range */
    {"levels: 11\n",
     "t:1:9: levels: '11' is out of range; expected an integer, 1 to 10; example: levels: 3"},
    {"levels: -1\n",
     "t:1:9: levels: '-1' is not an integer; expected an integer, 1 to 10; example: levels: 3"},
    {"predictor:\n  spread_quantile: 0.5\n",
     "t:2:20: predictor.spread_quantile: '0.5' is out of range; expected a number, above 0.5, at "
     "most 1; example: "
     "spread_quantile: 0.99"},
    {"predictor:\n  hysteresis: 1\n", "t:2:15: predictor.hysteresis: '1' is out of range; expected "
                                      "a number, at least 0, below 1; example: "
                                      "hysteresis: 0.1"},
    {"work:\n  priorities: [256]\n", "t:2:15: work.priorities: '256' is out of range; expected a "
                                     "list of integers, each 0 to 255; example: "
                                     "priorities: [9, 5, 1]"},
    {"static:\n  a: 10\n", "t:2:3: static: '10' is out of range; expected labels with integers, "
                           "each 0 to 9; example: static: "
                           "reserve_inventory: 0"},
    {"static:\n  a: 0\n  \"a\\0b\": 1\n", "t:3:3: a key must be a plain word"},
    /* texts */
    {"intake:\n  queue:\n",
     "t:2:9: intake.queue: '' is not a value (write an empty string as \"\"); "
     "expected a name of 1 to 255 bytes; "
     "example: queue: harbinger.intake"},
    {"intake:\n  queue: \"\"\n", "t:2:10: intake.queue: '' is empty; expected a name of 1 to 255 "
                                 "bytes; example: queue: harbinger.intake"},
    {"intake:\n  queue: ~\n", "t:2:10: intake.queue: '~' is not a value (write an empty string as "
                              "\"\"); expected a name of 1 to 255 bytes; "
                              "example: queue: harbinger.intake"},
    {"intake:\n  queue: \"a\\0b\"\n", "t:2:10: intake.queue: 'a' has a control character; expected "
                                      "a name of 1 to 255 bytes; example: queue: "
                                      "harbinger.intake"},
    {"instance: a/b\n", "t:1:11: instance: 'a/b' has an invalid character; expected at most 64 "
                        "letters, digits, '.', '_' or '-'; example: "
                        "instance: replica-1"},
    {"amqp:\n  uri: http://a\n", "t:2:8: amqp.uri: 'http://a' is not an AMQP URI; expected an "
                                 "amqp:// or amqps:// URI, or a list of them; "
                                 "example: uri: amqp://guest:guest@127.0.0.1:5672/%2f"},
    {"http:\n  listen: 9690\n", "t:2:11: http.listen: '9690' is not an address; expected "
                                "ADDRESS:PORT, or \"\"; example: listen: "
                                "127.0.0.1:9690"},
    {"http:\n  listen: a:65536\n", "t:2:11: http.listen: 'a:65536' is not an address; expected "
                                   "ADDRESS:PORT, or \"\"; example: listen: "
                                   "127.0.0.1:9690"},
    /* options that do not agree */
    {"levels: 3\ndefault_level: 3\n",
     "t:2:1: default_level: '3' is not below levels (3); expected auto or 0 to 2"},
    {"backend: redis\n",
     "t:1:10: backend: 'redis' is unknown; expected sidecar or proxy; example: backend: sidecar"},
    {"broker:\n  agin_threshold: 5s\n",
     "t:2:3: unknown key 'broker.agin_threshold' (nearest: 'broker.aging_threshold')"},
    {"broker:\n  weights: [8, 3]\n",
     "t:2:3: broker.weights: 2 weights for 3 levels; expected one for each, or []"},
    {"broker:\n  dead_overflow: refuse_submits\n  max_dead: 0\n",
     "t:2:3: broker: dead_overflow can refuse submits only with max_dead and max_dead_bytes above "
     "0"},
    {"intake:\n  channels: 32\n  window: 65535\n",
     "t:3:3: intake.window: 32 channels of 65535 messages are more than 200000 together"},
    {"levels: 2\nwork:\n  priorities: [9, 5, 1]\n",
     "t:3:3: work.priorities: 3 priorities for 2 levels; expected one for each, or []"},
    {"static:\n  slow: 3\n", "t:1:1: static.slow: level 3 is not below levels (3)"},
    {"parked:\n  queue: harbinger.work\n",
     "t:2:3: parked.queue: 'harbinger.work' is also work.queue; give each its own queue"},
    {"amqp:\n  reconnect_max: 100ms\n",
     "t:2:3: amqp.reconnect_min: must not be above amqp.reconnect_max"},
    {"amqp:\n  heartbeat: 1500ms\n",
     "t:2:3: amqp.heartbeat: must be whole seconds; example: heartbeat: 20s"},
    {"predictor:\n  min: 10min\n", "t:2:3: predictor.min: must be below predictor.max"},
};

/* Each of these documents is refused with exactly this first line, and leaves nothing behind. */
START_TEST(bad_documents_are_refused_with_place_and_reason)
{
    const struct bad *b = &bad[_i];
    struct conf c;
    struct conf_errors errors = {0};
    ck_assert_int_eq(conf_load_text("t", b->text, strlen(b->text), &c, &errors), ERR_CONFIG);
    ck_assert_uint_ge(errors.n, 1);
    ck_assert_str_eq(errors.line[0], b->message);
    ck_assert_ptr_null(c.instance);
    conf_fini(&c);
}
END_TEST

/* One reading tells everything that is wrong, in the file's order. */
START_TEST(all_errors_are_reported)
{
    static const char text[] =
        "levels: 0\nmode: fast\nintake:\n  queu: a\n  window: [1]\nlog:\n  level: loud\n";
    struct conf c;
    struct conf_errors errors = {0};
    ck_assert_int_eq(conf_load_text("t", text, sizeof text - 1, &c, &errors), ERR_CONFIG);
    ck_assert_uint_eq(errors.n, 5);
    static const char *const places[] = {"t:1:9: levels", "t:2:7: mode", "t:4:3: unknown",
                                         "t:5:11: intake.window", "t:7:10: log.level"};
    for (size_t i = 0; i < ARRAY_SIZE(places); i++)
        ck_assert_msg(strncmp(errors.line[i], places[i], strlen(places[i])) == 0, "%s",
                      errors.line[i]);
}
END_TEST

/* However many errors a file has, a bounded number is kept and all are counted. */
START_TEST(kept_errors_are_bounded)
{
    struct buf text = {0};
    struct conf c;
    struct conf_errors errors = {0};
    for (int i = 0; i < 1000; i++)
        ck_assert_int_eq(buf_printf(&text, "x%d: 1\n", i), 0);
    ck_assert_int_eq(conf_load_text("t", text.p, text.n, &c, &errors), ERR_CONFIG);
    ck_assert_uint_eq(errors.n, 1000);
    ck_assert_int_eq(strncmp(errors.line[CONF_MAX_ERRORS - 1], "t:20:1: ", 8), 0);
    buf_fini(&text);
}
END_TEST

/* After an error in one option the next one is read as if nothing had been. */
START_TEST(what_is_skipped_is_one_node)
{
    static const char *const values[] = {"{a: [1, {b: 2}], c: 3}", "[a, [b, {c: d}], e]",
                                         "\n  - a\n  - b: c\n    d: e", "*alias",
                                         "\n  a:\n    b:\n      c: d"};
    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        char text[256];
        struct conf c;
        struct conf_errors errors = {0};
        snprintf(text, sizeof text, "unknown_thing: %s\nlevels: 99\n", values[i]);
        ck_assert_int_eq(conf_load_text("t", text, strlen(text), &c, &errors), ERR_CONFIG);
        ck_assert_msg(strstr(errors.line[errors.n - 1], "levels: '99' is out of range") != NULL,
                      "%s", errors.line[errors.n - 1]);
    }
}
END_TEST

static int load_repeated(const char *unit, size_t times, struct conf_errors *errors)
{
    struct buf text = {0};
    struct conf c;
    for (size_t i = 0; i < times; i++)
        ck_assert_int_eq(buf_append(&text, unit, strlen(unit)), 0);
    int r = conf_load_text("t", text.p, text.n, &c, errors);
    conf_fini(&c);
    buf_fini(&text);
    return r;
}

/* Neither a huge nor a deeply nested text costs more than it may. */
START_TEST(size_and_depth_are_limited)
{
    struct conf_errors large = {0}, deep = {0}, comments = {0};
    ck_assert_int_eq(load_repeated("# 567890\n", CONF_MAX_BYTES / 9 + 1, &large), ERR_CONFIG);
    ck_assert_str_eq(large.line[0], "t: larger than 1 MiB");
    ck_assert_int_eq(load_repeated("? ", 40, &deep), ERR_CONFIG);
    ck_assert_str_eq(deep.line[deep.n - 1], "t:1:33: nested too deeply");
    ck_assert_int_eq(load_repeated("# 567890\n", CONF_MAX_BYTES / 9, &comments), 0);
}
END_TEST

/* libyaml would take quadratic time for both, so the refusal must come from the beginning of the text. */
START_TEST(brackets_and_directives_are_refused_at_once)
{
    struct conf_errors brackets = {0}, tags = {0};
    ck_assert_int_eq(load_repeated("[", 50000, &brackets), ERR_CONFIG);
    ck_assert_str_eq(brackets.line[brackets.n - 1], "t:1:17: nested too deeply");
    ck_assert_int_eq(load_repeated("%TAG !a! b\n", 60000, &tags), ERR_CONFIG);
    ck_assert_str_eq(tags.line[0], "t:1:1: %TAG directives are not used here");
}
END_TEST

/* Each line doubles what the file describes. */
START_TEST(aliases_cannot_expand_without_limit)
{
    struct buf text = {0};
    struct conf c;
    struct conf_errors errors = {0};
    ck_assert_int_eq(buf_printf(&text, "x-0: &a0 {levels: 2}\n"), 0);
    for (int i = 1; i <= 30; i++)
        ck_assert_int_eq(buf_printf(&text, "x-%d: &a%d {<<: [*a%d, *a%d]}\n", i, i, i - 1, i - 1),
                         0);
    ck_assert_int_eq(buf_printf(&text, "<<: *a30\n"), 0);
    ck_assert_int_eq(conf_load_text("t", text.p, text.n, &c, &errors), ERR_CONFIG);
    ck_assert_ptr_nonnull(strstr(errors.line[0], "the aliases expand to too many values"));
    buf_fini(&text);
}
END_TEST

/* What other tools write for the same configuration. */
START_TEST(ordinary_yaml_is_accepted)
{
    static const char *const texts[] = {
        "{levels: 2, work: {impersonate: True}, amqp: {topology: off, verify: no}}",
        "{\"levels\": \"2\", \"work\": {\"impersonate\": \"true\"},\n"
        " \"amqp\": {\"topology\": \"off\", \"verify\": false, \"heartbeat\": \"20s\"}, \"log\": "
        "null}",
        ("%YAML 1.1\n---\nlevels: !!int 2\nwork:\n  impersonate: ON\n"
         "amqp:\n  topology: &no false\n  verify: *no\n...\n"),
    };
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct conf c;
        struct conf_errors errors = {0};
        ck_assert_msg(conf_load_text("t", texts[i], strlen(texts[i]), &c, &errors) == 0, "%s",
                      errors.line[0]);
        ck_assert(c.levels == 2 && c.work.impersonate && !c.amqp.verify);
        ck_assert_int_eq(c.amqp.topology, CONF_TOPOLOGY_OFF);
        conf_fini(&c);
    }
}
END_TEST

/* A NUL byte is an error of its own, not the end of the text. */
START_TEST(nul_bytes_are_refused)
{
    static const char text[] = "levels: 2\n\0mode: bad\n";
    struct conf c;
    struct conf_errors errors = {0};
    ck_assert_int_eq(conf_load_text("t", text, sizeof text - 1, &c, &errors), ERR_CONFIG);
    ck_assert_str_eq(errors.line[0], "t:2:1: a NUL byte");
}
END_TEST

/* Nothing, only comments, empty sections, a byte order mark: the defaults. */
START_TEST(empty_documents_are_the_defaults)
{
    static const char *const texts[] = {"",
                                        "# nothing\n",
                                        "---\n",
                                        "--- # x\n...\n",
                                        "amqp:\nstatic:\nkey: # none\n",
                                        "\xef\xbb\xbflevels: 3\n",
                                        "levels: 3\r\namqp:\r\n  heartbeat: 20s\r\n"};
    struct conf defaults;
    ck_assert_int_eq(conf_init_defaults(&defaults), 0);
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct conf c;
        struct conf_errors errors = {0};
        struct conf_change changes[CONF_MAX_OPTIONS];
        ck_assert_msg(conf_load_text("t", texts[i], strlen(texts[i]), &c, &errors) == 0, "%s",
                      errors.line[0]);
        ck_assert_uint_eq(conf_diff(&c, &defaults, changes), 0);
        conf_fini(&c);
    }
    conf_fini(&defaults);
}
END_TEST

/* Lists may be written in either style, and texts in any quotes. */
START_TEST(styles_mean_the_same)
{
    static const char *const texts[] = {
        "amqp:\n  uri: [amqp://a, \"amqp://b\"]\nkey:\n  label: [header:x, type]\n",
        "amqp:\n  uri:\n    - amqp://a\n    - 'amqp://b'\nkey:\n  label:\n  - header:x\n  - type\n",
    };
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct conf c;
        struct conf_errors errors = {0};
        ck_assert_msg(conf_load_text("t", texts[i], strlen(texts[i]), &c, &errors) == 0, "%s",
                      errors.line[0]);
        ck_assert_uint_eq(c.amqp.uri.n, 2);
        ck_assert_str_eq(c.amqp.uri.v[1], "amqp://b");
        ck_assert_uint_eq(c.key.label.n, 2);
        ck_assert_int_eq(c.key.label.v[0].kind, CONF_SOURCE_HEADER);
        ck_assert_str_eq(c.key.label.v[0].name, "x");
        ck_assert_int_eq(c.key.label.v[1].kind, CONF_SOURCE_TYPE);
        conf_fini(&c);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {all_errors_are_reported,
                                  kept_errors_are_bounded,
                                  what_is_skipped_is_one_node,
                                  size_and_depth_are_limited,
                                  brackets_and_directives_are_refused_at_once,
                                  nul_bytes_are_refused,
                                  empty_documents_are_the_defaults,
                                  styles_mean_the_same,
                                  aliases_cannot_expand_without_limit,
                                  ordinary_yaml_is_accepted,
                                  NULL};
    Suite *s = suite_of("conf_yaml", tests);
    TCase *table = tcase_create("bad documents");
    tcase_add_loop_test(table, bad_documents_are_refused_with_place_and_reason, 0,
                        (int)ARRAY_SIZE(bad));
    suite_add_tcase(s, table);
    return s;
}
