/*
 * Exercises the parsers that make keys. The input is a JSON path, a line break, and a text that serves as a
 * body, as a routing key and as a key that somebody typed.
 *
 * Every key has a name that is valid UTF-8 and reads back as the same key. If jansson accepts the body, the
 * scanner finds the same string in a top-level member as jansson does.
 */
#include "base/utf8.h"
#include "core/pipeline/json_scan.h"
#include "core/pipeline/key_name.h"
#include "core/pipeline/symfony.h"
#include "fuzz/target.h"

#include <jansson.h>
#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static struct text no_header(const void *message, const char *name, char scratch[JOB_SCRATCH_BYTES])
{
    return (struct text){NULL, 0};
}

static void check_name(const struct key *key)
{
    char name[KEY_PRINT_BYTES];
    struct key again;
    struct text printed = {name, key_name_print(key, name)};
    must(utf8_is_valid(printed) && key_name_parse(printed, true, &again) == 0);
    must(text_equal((struct text){key->raw, key->n}, (struct text){again.raw, again.n}));
}

static void check_source(struct key_source source, const struct job *job)
{
    struct key_rules rules = {
        .producer = {{KEY_JSON, "from"}},
        .n_producer = 1,
        .label = {source},
        .n_label = 1,
        .size = {KEY_JSON, "size"},
        .families = true,
    };
    char scratch[JOB_SCRATCH_BYTES];
    struct key_part label;
    struct key key;
    key_of(&rules, job, &key, &label, scratch);
    must(label.text.n <= KEY_PART_BYTES);
    if (key.n > 0)
        check_name(&key);
}

/* A body with few brackets cannot reach the scanner's limit of depth. */
static bool is_shallow(struct text body)
{
    size_t brackets = 0;
    for (size_t i = 0; i < body.n; i++)
        brackets += body.p[i] == '[' || body.p[i] == '{';
    return brackets <= JSON_SCAN_DEPTH;
}

static void compare_with_jansson(struct text body, const char *member)
{
    if (strchr(member, '.') != NULL || strlen(member) > JSON_SCAN_TEXT_BYTES || !is_shallow(body) ||
        memchr(body.p, '\0', body.n) != NULL) /* jansson overlooks a NUL after a number */
        return;
    json_t *root = json_loadb(body.p, body.n, JSON_REJECT_DUPLICATES, NULL);
    struct text wanted = text_of(json_string_value(json_object_get(root, member)));
    if (wanted.p != NULL && wanted.n <= JSON_SCAN_TEXT_BYTES) {
        char scratch[JSON_SCAN_TEXT_BYTES];
        struct json_scan s = json_scan_start(body);
        must(json_scan_follow(&s, text_of(member)));
        must(text_equal(json_scan_text(s, scratch), wanted));
    }
    json_decref(root);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *input = (const char *)data;
    const char *line_end = size > 0 ? memchr(input, '\n', size) : NULL;
    char *path = line_end != NULL ? calloc((size_t)(line_end - input) + 1, 1) : NULL;
    if (path != NULL)
        memcpy(path, input, (size_t)(line_end - input));
    if (path == NULL)
        return 0;
    struct text text = {line_end + 1, size - (size_t)(line_end + 1 - input)};
    struct job job = {
        .exchange = text_of("x"), .routing_key = text, .body = text, .header = no_header};
    check_source((struct key_source){KEY_AUTO, NULL}, &job);
    check_source((struct key_source){KEY_ROUTING_KEY, NULL}, &job);
    check_source((struct key_source){KEY_JSON, path}, &job);
    compare_with_jansson(text, path);
    (void)symfony_is_sender(&job);

    struct key typed;
    if (key_name_parse(text, true, &typed) == 0)
        check_name(&typed);
    free(path);
    return 0;
}
