#include "cli/ops/keys_export.h"

#include "cli/common/cli.h"
#include "cli/common/http_get.h"

#include <event2/http.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* The second part of PRODUCER/LABEL[/SIZE], plain; NULL when there is none. The caller frees it. */
static char *label_of(const char *key)
{
    const char *slash = strchr(key, '/');
    size_t n = slash != NULL ? strcspn(slash + 1, "/") : 0;
    char *escaped = n > 0 ? strndup(slash + 1, n) : NULL;
    char *plain = escaped != NULL ? evhttp_uridecode(escaped, 0, NULL) : NULL;
    free(escaped);
    return plain;
}

/* The map has one level for a label, whoever the producer is: that of the most durations. */
static void add(json_t *labels, const char *label, const json_t *key)
{
    json_t *known = json_object_get(labels, label);
    json_int_t level = json_integer_value(json_object_get(key, "level"));
    json_int_t samples = json_integer_value(json_object_get(key, "samples"));
    bool differ = known != NULL && json_integer_value(json_object_get(known, "level")) != level;
    differ = differ || json_is_true(json_object_get(known, "differ"));
    if (known == NULL || samples > json_integer_value(json_object_get(known, "samples")))
        json_object_set_new(labels, label,
                            json_pack("{s:I, s:I, s:b}", "level", level, "samples", samples,
                                      "differ", (int)differ));
    else
        json_object_set_new(known, "differ", json_boolean(differ));
}

/* A JSON text is a YAML text. */
static int print_label(const char *label, const json_t *entry)
{
    json_t *text = json_string(label);
    char *quoted = text != NULL ? json_dumps(text, JSON_ENCODE_ANY) : NULL;
    json_decref(text);
    if (quoted == NULL)
        return CLI_FAILED;
    printf("  %s: %" JSON_INTEGER_FORMAT "%s\n", quoted,
           json_integer_value(json_object_get(entry, "level")),
           json_is_true(json_object_get(entry, "differ"))
               ? " # other producers' durations say another level"
               : "");
    free(quoted);
    return CLI_OK;
}

int keys_export_static(const json_t *keys)
{
    json_t *labels = json_object();
    const json_t *key;
    size_t i, n_left_out = 0;
    int code = CLI_OK;
    json_array_foreach(keys, i, key)
    {
        if (http_is_family(key))
            continue;
        const char *reason = json_string_value(json_object_get(key, "reason"));
        const char *name = json_string_value(json_object_get(key, "key"));
        char *label = name != NULL ? label_of(name) : NULL;
        if (label != NULL && reason != NULL && strcmp(reason, "predicted") == 0)
            add(labels, label, key);
        else
            n_left_out++;
        free(label);
    }
    puts("static:");
    const char *label;
    json_t *entry;
    json_object_foreach(labels, label, entry) if (code == CLI_OK) code = print_label(label, entry);
    if (n_left_out > 0)
        printf("  # left out: %zu keys without a label, or without a prediction\n", n_left_out);
    json_decref(labels);
    return code;
}
