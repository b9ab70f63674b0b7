#include "io/http/json.h"

#include "base/utf8.h"

#include <stdlib.h>
#include <string.h>

static json_t *hex_of(const unsigned char *p, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    char *text = malloc(2 * n + 1);
    if (text == NULL)
        return NULL;
    for (size_t i = 0; i < n; i++) {
        text[2 * i] = digits[p[i] >> 4];
        text[2 * i + 1] = digits[p[i] & 15];
    }
    json_t *out = json_stringn(text, 2 * n);
    free(text);
    return out;
}

json_t *text_json(const char *text)
{
    json_t *out = json_string(text);
    char *copy = out == NULL ? strdup(text) : NULL;
    if (copy == NULL)
        return out;
    utf8_repair(copy, strlen(copy));
    out = json_string(copy);
    free(copy);
    return out;
}

void text_json_payload(json_t *to, const void *p, size_t n)
{
    json_t *text = json_stringn(n > 0 ? p : "", n);
    if (text != NULL)
        json_object_set_new(to, "payload", text);
    else
        json_object_set_new(to, "payload_hex", hex_of(p, n));
}
