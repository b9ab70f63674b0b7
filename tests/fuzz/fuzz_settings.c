/*
 * Exercises src/check on an answer of the management API, which it gets for every question.
 *
 * The questions come to an end, the facts hold no negative bound, and the verdict can be printed as JSON. The words
 * for a stray worker are one line of UTF-8 without a semicolon or a backtick.
 */
#include "base/utf8.h"
#include "check/judge.h"
#include "check/partition.h"
#include "check/stray.h"
#include "fuzz/target.h"

#include <stdlib.h>
#include <string.h>

static void assert_facts(const json_t *body, struct server_version v)
{
    struct settings s;
    settings_of_answer(body, v, &s);
    struct queue_facts f = settings_facts(&s);
    if (f.message_ttl_ms.value < 0 || f.max_length.value < 0 || f.max_length_bytes.value < 0)
        abort();
    settings_fini(&s);
}

static void check_verdict(json_t *body, const char *yaml, struct server_version v)
{
    static struct check_facts e;
    struct conf conf;
    struct conf_errors errors = {0};
    struct management_path question;
    struct verdict verdict;
    if (conf_load_text("fuzz", yaml, strlen(yaml), &conf, &errors) < 0)
        abort();
    check_facts_init(&e, &conf);
    e.version = v;
    for (int n = 0; check_facts_next_question(&e, false, &question); n++) {
        check_facts_take_answer(&e, &question, &(struct management_answer){.body = body});
        if (n > 3 * (TOPOLOGY_OF_MAX + PARTITION_MAX_EXCHANGES))
            abort();
    }
    verdict_init(&verdict);
    judge(&e, &verdict);
    char *text = json_dumps(verdict.findings, 0);
    if (verdict.incomplete || text == NULL)
        abort();
    free(text);
    verdict_fini(&verdict);
    check_facts_fini(&e);
    conf_fini(&conf);
}

static void check_stray(const json_t *body)
{
    char words[STRAY_WORDS_BYTES];
    struct stray s = stray_find(body, json_null());
    stray_take_name(&s, body);
    stray_print(&s, words);
    if (!utf8_is_valid(text_of(words)) || strpbrk(words, ";`\n") != NULL)
        abort();
}

#define MANAGED "management:\n  uri: http://rabbit.example\n"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *body = json_loadb((const char *)data, size, 0, NULL);
    struct server_version v = {size % 2 == 0 ? 3 : 4, 2, 0};
    if (body == NULL)
        return 0;
    assert_facts(body, v);
    check_stray(body);
    check_verdict(body, MANAGED, v);
    check_verdict(body, MANAGED "backend: proxy\n", v);
    json_decref(body);
    return 0;
}
