#include "core/pipeline/key_name.h"

#include "base/err.h"
#include "base/utf8.h"

static bool is_escape_at(struct text t, size_t at)
{
    return t.p[at] == '%' && text_unescape(t, &at) >= 0;
}

/* Whether the text from `at` on is "/s" and a number. */
static bool is_size_bin_at(struct text t, size_t at)
{
    if (t.n - at < 3 || t.p[at] != '/' || t.p[at + 1] != 's')
        return false;
    for (at += 2; at < t.n; at++)
        if (t.p[at] < '0' || t.p[at] > '9')
            return false;
    return true;
}

/* Returns the length of the character at `at` if it may appear as it is, otherwise 0. */
static size_t plain_bytes(struct text raw, size_t at, bool in_producer)
{
    if (is_escape_at(raw, at) || (raw.p[at] == '/' && (in_producer || is_size_bin_at(raw, at))))
        return 0;
    size_t n = utf8_bytes(raw.p + at, raw.n - at);
    uint32_t code = n > 0 ? utf8_value(raw.p + at, n) : 0;
    return code < 0x20 || (code >= 0x7f && code < 0xa0) ? 0 : n;
}

size_t key_name_print(const struct key *k, char out[KEY_PRINT_BYTES])
{
    static const char hex[] = "0123456789ABCDEF";
    struct text raw = {k->raw, k->n};
    bool in_producer = true;
    size_t n = 0;
    for (size_t at = 0; at < raw.n;) {
        size_t plain = plain_bytes(raw, at, in_producer);
        unsigned char c = (unsigned char)raw.p[at];
        if (plain > 0) {
            memcpy(out + n, raw.p + at, plain);
            n += plain;
        } else if (c == KEY_SEPARATOR) {
            out[n++] = '/';
            in_producer = false;
        } else {
            out[n++] = '%';
            out[n++] = hex[c >> 4];
            out[n++] = hex[c & 15];
        }
        at += plain > 0 ? plain : 1;
    }
    out[n] = '\0';
    return n;
}

const char *key_name_shown(const char *name)
{
    size_t n = strlen(KEY_NAME_NO_PRODUCER);
    if (strncmp(name, KEY_NAME_NO_PRODUCER, n) != 0)
        return name;
    const char *kind = name + n;
    struct text rest = text_of(kind);
    for (size_t at = 0; at < rest.n; at++)
        if (is_escape_at(rest, at) || is_size_bin_at(rest, at))
            return name;
    return rest.n == 0 || text_is(rest, "-") ? name : kind;
}

int key_name_parse(struct text name, bool families, struct key *out)
{
    struct key k = {0};
    bool in_producer = true;
    for (size_t at = 0; at < name.n;) {
        bool separates = name.p[at] == '/' && (in_producer || is_size_bin_at(name, at));
        int c = is_escape_at(name, at) ? text_unescape(name, &at) : (unsigned char)name.p[at++];
        if (c < 0x20 || c == 0x7f || k.n == KEY_MAX_BYTES)
            return ERR_INVALID;
        k.raw[k.n++] = (char)(separates ? KEY_SEPARATOR : c);
        in_producer = in_producer && !separates;
    }
    char printed[KEY_PRINT_BYTES]; /* key_parse knows which prefix is the parent */
    size_t n = key_print(&k, printed);
    return key_parse((struct text){printed, n}, families, out);
}
