/* Where labels are found: in the messages of each framework, and in the sources that users name. */
#include "core/pipeline/key_source.h"

#include "base/compiler.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/symfony.h"
#include "lib/testmain.h"

#include <stdio.h>

#define ENVELOPE "O:36:\\\"Symfony\\\\Component\\\\Messenger\\\\Envelope\\\":2:{"
#define MESSAGE  "s:45:\\\"\\0Symfony\\\\Component\\\\Messenger\\\\Envelope\\0message\\\";"

struct example {
    const char *found; /* "SOURCE LABEL", or "none " */
    const char *body, *type, *exchange, *routing_key;
    const char *headers[7]; /* names and values in turn */
};

static unsigned lookups;

static struct text header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    lookups++;
    for (const char *const *h = message; h[0] != NULL; h += 2)
        if (strcmp(h[0], name) == 0)
            return text_of(h[1]);
    return (struct text){NULL, 0};
}

/* A value that starts with a digit stands for a header that is a number. */
static bool next_header(const void *message, size_t *at, struct text *name, struct text *value)
{
    const char *const *h = (const char *const *)message + *at;
    if (h[0] == NULL)
        return false;
    *name = text_of(h[0]);
    *value = text_of(h[1][0] >= '0' && h[1][0] <= '9' ? NULL : h[1]);
    *at += 2;
    return true;
}

static struct job job_of(const struct example *e)
{
    return (struct job){.type = text_of(e->type),
                        .exchange = text_of(e->exchange),
                        .routing_key = text_of(e->routing_key),
                        .queue = text_of("intake"),
                        .work_queue = text_of("work"),
                        .body = text_of(e->body),
                        .message = e->headers,
                        .header = header,
                        .next_header = next_header};
}

static void expect_of_job(struct key_source source, const struct job *job, const char *wanted)
{
    char scratch[JOB_SCRATCH_BYTES], found[256];
    struct key_part part = key_source_first(&source, 1, job, scratch);
    snprintf(found, sizeof found, "%s%s %.*s", key_source_word(part.source.kind),
             part.source.name != NULL ? part.source.name : "", (int)part.text.n,
             part.text.n > 0 ? part.text.p : "");
    ck_assert_str_eq(found, wanted);
}

static void expect(struct key_source source, const struct example *e)
{
    struct job job = job_of(e);
    expect_of_job(source, &job, e->found);
    job.next_header = NULL;
    expect_of_job(source, &job, e->found);
}

static void expect_automatically(const struct example *examples, size_t n)
{
    for (size_t i = 0; i < n; i++)
        expect((struct key_source){KEY_AUTO, NULL}, &examples[i]);
}

START_TEST(headers_come_first_and_in_order_of_preference)
{
    static const struct example examples[] = {
        {"header:job_type a", .type = "c", .headers = {"task", "b", "job_type", "a"}},
        {"header:task b", .type = "c", .headers = {"job_type", "", "task", "b"}},
        {"header:job_type 7", .headers = {"job_type", "7"}},
        {"type c", .type = "c", .headers = {"__TypeId__", "d"}},
        {"header:__TypeId__ com.shop.Order", "{\"job_class\":\"x\"}",
         .headers = {"__TypeId__", "com.shop.Order"}},
        {"header:type App\\Ping", .headers = {"type", "App\\Ping"}},
        {"header:MT-MessageType urn:message:A:B",
         .headers = {"MT-MessageType", "urn:message:A:B;urn:message:A:C"}},
        {"header:rbs2-msg-type A.B, A", .headers = {"rbs2-msg-type", "A.B, A"}},
        {"header:task_name app:add", .headers = {"task_name", "app:add"}},
        {"header:cloudEvents:type a.b", .headers = {"cloudEvents:type", "a.b"}},
        {"header:cloudEvents_type a.b", .headers = {"x", "y", "cloudEvents_type", "a.b"}},
    };
    expect_automatically(examples, ARRAY_SIZE(examples));
}
END_TEST

START_TEST(the_bodies_of_frameworks_are_recognised)
{
    static const struct example examples[] = {
        {"json:actor_name add", .body = "{\"queue_name\":\"q\",\"actor_name\":\"add\",\"args\":[1"},
        {"json:pattern resize", .body = "\xef\xbb\xbf {\n \"pattern\" : \"resize\"}"},
        {"json:pattern {\"cmd\":\"sum\"}", .body = "{\"pattern\":{\"cmd\":\"sum\"},\"data\":1}"},
        {"json:messageType urn:a", .body = "{\"id\":null,\"messageType\":[ \"urn:a\",\"urn:b\"]}"},
        {"json:job_class Billing::InvoiceJob",
         .body = "{\"type\":\"t\",\"job_class\":\"Billing::InvoiceJob\"}"},
        {"json:displayName App\\Jobs\\Mail",
         .body = "{\"displayName\":\"App\\\\Jobs\\\\Mail\",\"job\":\"h@call\"}"},
        {"json:Name add", .body = "{\"UUID\":\"task_1\",\"Name\":\"add\"}"},
        {"json:name add", .body = "{\"UUID\":\"task_1\",\"name\":\"add\"}"},
        {"json:type a.b",
         .body = "{\"data\":{\"pattern\":\"}\\\\\",\"x\":[\"\\\"]\"]},\"type\":\"a.b\"}"},
        {"json:type 3", .body = "{\"pattern\":null,\"type\":3}"},
        {"symfony App\\Ping",
         .body = ENVELOPE "a:1:{O:5:\\\"Stamp\\\":0:{}}" MESSAGE "O:8:\\\"App\\\\Ping\\\":0:{}}"},
    };
    expect_automatically(examples, ARRAY_SIZE(examples));
}
END_TEST

START_TEST(ordinary_data_is_no_label)
{
    static const char *const bodies[] = {
        "",
        "plain",
        "[{\"type\":\"a\"}]",
        "{}",
        "{\"displayName\":\"Ada\",\"Name\":\"Ada\",\"name\":\"Ada\"}",
        "{\"data\":{\"type\":\"a\"}}",
        "{\"type\":{\"a\":1}}",
        "{\"type\":[{\"a\":1}]}",
        "{\"type\":\"cut",
        "{\"type\":12",
        "{\"type\":[]}",
        "{\"type\":\"a\\nb\"}",
        "{\"type\":\"\\ud800\"}",
        "{\"type\":\"\\x\"}",
        "{\"type\":\"\\u12\"}",
        (ENVELOPE MESSAGE "O:8:\\\"App\\\\Pi"),
        (ENVELOPE MESSAGE "N;}"),
    };
    for (size_t i = 0; i < ARRAY_SIZE(bodies); i++)
        expect_automatically(&(struct example){"none ", .body = bodies[i]}, 1);
}
END_TEST

START_TEST(a_routing_key_loses_its_ids)
{
    static const char *const rows[][2] = {
        {"image.resize", "routing_key image.resize"},
        {"order.1234.paid", "routing_key order.*.paid"},
        {"user-7_sync/12", "routing_key user-*_sync/*"},
        {"doc.123e4567-e89b-12d3-a456-426614174000.ocr", "routing_key doc.*.ocr"},
        {"build.9fceb02d", "routing_key build.*"},
        {"run.01ARZ3NDEKTSV4RRFFQ69G5FAV", "routing_key run.*"},
        {"v2.s3.sha256.deadbeef.Base64ToUtf8Converter",
         "routing_key v2.s3.sha256.deadbeef.Base64ToUtf8Converter"},
        {"42", "none "},
        {"1.2", "none "},
        {"", "none "},
        {"intake", "none "},
        {"work", "none "},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        expect_automatically(
            &(struct example){rows[i][1], .exchange = "x", .routing_key = rows[i][0]}, 1);
    expect_automatically(&(struct example){"none ", .exchange = "", .routing_key = "other"}, 1);
    expect((struct key_source){KEY_ROUTING_KEY, NULL},
           &(struct example){"routing_key intake", .routing_key = "intake"});
    expect((struct key_source){KEY_EXCHANGE, NULL},
           &(struct example){"exchange shop.1", .exchange = "shop.1"});
}
END_TEST

START_TEST(a_path_selects_members_and_elements)
{
    static const char body[] = "[[5, \"x\"], {\"a\": {\"0\": true, \"b\": "
                               "\"\\u00e4\\u20ac\\ud83d\\ude00\\/\"}, \"\\u00e4\": 1.5e3}]";
    static const char *const rows[][2] = {
        {"0.0", "json:0.0 5"}, {"0.1", "json:0.1 x"},        {"0.2", "none "},
        {"0.a", "none "},      {"1.a.0", "json:1.a.0 true"}, {"1.a.b", "json:1.a.b ä€😀/"},
        {"1.b", "none "},      {"1.a.b.c", "none "},         {"1.ä", "json:1.ä 1.5e3"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        expect((struct key_source){KEY_JSON, rows[i][0]},
               &(struct example){rows[i][1], .body = body});

    struct example e = {.body = body, .routing_key = "4096"};
    struct job job = job_of(&e);
    double size;
    ck_assert(key_source_size(&(struct key_source){KEY_JSON, "1.ä"}, &job, &size) && size == 1500);
    ck_assert(key_source_size(&(struct key_source){KEY_ROUTING_KEY, NULL}, &job, &size) &&
              size == 4096);
    ck_assert(!key_source_size(&(struct key_source){KEY_JSON, "0.1"}, &job, &size));
}
END_TEST

/* Returns a body in which `tail` follows `head` and spaces, and ends exactly at byte `end`. */
static const char *padded(const char *head, const char *tail, int end)
{
    static char body[KEY_JSON_BODY_BYTES + 8];
    snprintf(body, sizeof body, "%s%*s}", head, end - (int)strlen(head), tail);
    return body;
}

START_TEST(reading_a_body_is_bounded)
{
    const struct key_source automatic = {KEY_AUTO, NULL}, named = {KEY_JSON, "type"};
    const char *member = "\"type\":\"a\"", *object = MESSAGE "O:1:\\\"A\\\"";
    for (int over = 0; over < 2; over++) {
        const char *found = over ? "none " : "json:type a";
        expect(automatic,
               &(struct example){found, .body = padded("{", member, KEY_AUTO_BODY_BYTES + over)});
        expect(named,
               &(struct example){found, .body = padded("{", member, KEY_JSON_BODY_BYTES + over)});
        expect(automatic,
               &(struct example){over ? "none " : "symfony A",
                                 .body = padded(ENVELOPE, object, SYMFONY_BODY_BYTES + over)});

        char open[JSON_SCAN_DEPTH + 1], close[JSON_SCAN_DEPTH + 1], body[128];
        int depth = JSON_SCAN_DEPTH + over;
        memset(open, '[', sizeof open);
        memset(close, ']', sizeof close);
        snprintf(body, sizeof body, "{\"x\":%.*s%.*s,%s}", depth, open, depth, close, member);
        expect(named, &(struct example){found, .body = body});
    }
}
END_TEST

START_TEST(auto_reads_only_the_first_members)
{
    char body[512] = "{";
    size_t n = 1;
    for (int before = 0; before <= KEY_AUTO_MEMBERS; before++) {
        snprintf(body + n, sizeof body - n, "\"type\":1}");
        expect_automatically(
            &(struct example){before < KEY_AUTO_MEMBERS ? "json:type 1" : "none ", .body = body},
            1);
        n += (size_t)snprintf(body + n, sizeof body - n, "\"x\":0,");
    }
}
END_TEST

#define FORTY "abcdefghi.abcdefghi.abcdefghi.abcdefghi."
#define LONG  FORTY FORTY FORTY FORTY

START_TEST(every_source_can_give_a_long_name)
{
    static const struct example examples[] = {
        {.headers = {"__TypeId__", "a\\" LONG}},
        {.type = "a\\" LONG},
        {.body = "{\"job_class\":\"a\\\\" LONG "\",\"type\":{}}"},
        {.body = ENVELOPE MESSAGE "O:162:\\\"a\\\\" LONG "\\\":0:{}}"},
        {.exchange = "x", .routing_key = "a\\" LONG},
    };
    char scratch[ARRAY_SIZE(examples)][JOB_SCRATCH_BYTES];
    struct text labels[ARRAY_SIZE(examples)];
    for (size_t i = 0; i < ARRAY_SIZE(examples); i++) {
        struct job job = job_of(&examples[i]);
        labels[i] =
            key_source_label(&(struct key_source){KEY_AUTO, NULL}, 1, &job, scratch[i]).text;
        ck_assert(text_begins_with(labels[i], "a\\" FORTY) && text_equal(labels[i], labels[0]));
    }
}
END_TEST

START_TEST(headers_are_walked_once)
{
    struct example e = {.headers = {"a", "x", "b", "y"}};
    struct job job = job_of(&e);
    lookups = 0;
    expect_of_job((struct key_source){KEY_AUTO, NULL}, &job, "none ");
    e.headers[2] = "task_name";
    expect_of_job((struct key_source){KEY_AUTO, NULL}, &job, "header:task_name y");
    ck_assert_uint_eq(lookups, 0);
}
END_TEST

START_TEST(symfony_is_recognised_with_each_of_its_serializers)
{
    static const struct example examples[] = {
        {"yes", .body = ENVELOPE},
        {"yes", .body = "TzozNjpcIlN5bWZvbnlcXENvbXBvbmVudFxcTWVzc2VuZ2Vy"},
        {"yes", .body = "{}", .headers = {"type", "Ping", "X-Message-Stamp-BusNameStamp", "[]"}},
        {"no", .body = "{}", .headers = {"type", "Ping"}},
        {"no", .body = "O:36:"},
        {"no", .body = ""},
    };
    for (size_t i = 0; i < ARRAY_SIZE(examples); i++) {
        struct job job = job_of(&examples[i]);
        ck_assert_str_eq(symfony_is_sender(&job) ? "yes" : "no", examples[i].found);
    }
}
END_TEST

Suite *suite(void)
{
    const TTest *const tests[] = {headers_come_first_and_in_order_of_preference,
                                  the_bodies_of_frameworks_are_recognised,
                                  ordinary_data_is_no_label,
                                  a_routing_key_loses_its_ids,
                                  a_path_selects_members_and_elements,
                                  reading_a_body_is_bounded,
                                  auto_reads_only_the_first_members,
                                  every_source_can_give_a_long_name,
                                  headers_are_walked_once,
                                  symfony_is_recognised_with_each_of_its_serializers,
                                  NULL};
    return suite_of("key_source", tests);
}
