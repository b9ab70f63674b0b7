#include "lab/trace/logfmt.h"

#include "base/err.h"

enum word { WORD_NONE, WORD_PAIR, WORD_BARE, WORD_BROKEN };

struct pair {
    struct text key, value; /* the value has its quotes */
};

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

/* Takes the next word off the front. */
static enum word take_word(struct text *t, struct pair *out)
{
    const char *p = t->p, *end = t->p + t->n;
    while (p < end && is_blank(*p))
        p++;
    if (p == end)
        return WORD_NONE;
    const char *key = p;
    while (p < end && !is_blank(*p) && *p != '=' && *p != '"' && *p != ',' && *p != ';')
        p++;
    bool is_pair = p > key && p < end && *p == '=';
    out->key = (struct text){key, (size_t)(p - key)};
    const char *value = p += is_pair;
    if (p < end && *p == '"') {
        for (p++; p < end && *p != '"'; p++)
            p += *p == '\\' && p + 1 < end;
        if (p++ == end)
            return WORD_BROKEN;
    } else {
        while (p < end && !is_blank(*p))
            p++;
    }
    out->value = (struct text){value, (size_t)(p - value)};
    *t = (struct text){p, (size_t)(end - p)};
    return is_pair ? WORD_PAIR : WORD_BARE;
}

bool logfmt_is_line(struct text line)
{
    struct pair pair;
    enum word word;
    size_t n = 0;
    while ((word = take_word(&line, &pair)) == WORD_PAIR)
        n++;
    return word == WORD_NONE && n >= 3;
}

/* The escapes are mostly those of JSON. A value with others, such as Go's \x1b, keeps them as they are written. */
static json_t *string_of(struct text value)
{
    if (value.n == 0 || *value.p != '"')
        return json_stringn_nocheck(value.p, value.n);
    json_t *decoded = NULL;
    if (memchr(value.p, '\\', value.n) != NULL)
        decoded = json_loadb(value.p, value.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    return decoded != NULL ? decoded : json_stringn_nocheck(value.p + 1, value.n - 2);
}

int logfmt_parse(struct text line, json_t **out)
{
    struct pair pair;
    enum word word = WORD_BARE;
    *out = json_object();
    bool failed = *out == NULL;
    while (!failed && word != WORD_NONE && word != WORD_BROKEN)
        if ((word = take_word(&line, &pair)) == WORD_PAIR)
            failed = json_object_setn_new_nocheck(*out, pair.key.p, pair.key.n,
                                                  string_of(pair.value)) < 0;
    if (failed || word == WORD_BROKEN) {
        json_decref(*out);
        *out = NULL;
    }
    return failed ? ERR_NOMEM : 0;
}
