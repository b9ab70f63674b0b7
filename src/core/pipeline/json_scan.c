#include "core/pipeline/json_scan.h"

#include "base/num.h"

#include <stdint.h>

static const struct text absent = {NULL, 0};

/* ---- moving over values ---- */

static bool is_space(char c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

static void skip_space(struct json_scan *s)
{
    while (s->p < s->end && is_space(*s->p))
        s->p++;
}

/* Consumes the punctuation `c` and the white space around it. */
static bool take(struct json_scan *s, char c)
{
    skip_space(s);
    if (json_scan_peek(s) != c)
        return false;
    s->p++;
    skip_space(s);
    return true;
}

/* A quote ends the string unless an odd number of backslashes precedes it. The opening quote stops the
 * count, and each backslash is counted once, so the time is linear. */
static bool skip_string(struct json_scan *s)
{
    const char *quote = s->p;
    while ((quote = memchr(quote + 1, '"', (size_t)(s->end - quote - 1))) != NULL) {
        const char *run = quote;
        while (run[-1] == '\\')
            run--;
        if ((quote - run) % 2 == 0) {
            s->p = quote + 1;
            return true;
        }
    }
    return false;
}

static bool skip_container(struct json_scan *s)
{
    unsigned depth = 0;
    while (s->p < s->end) {
        char c = *s->p;
        if (c == '"') {
            if (!skip_string(s))
                return false;
            continue;
        }
        s->p++;
        if ((c == '{' || c == '[') && ++depth > JSON_SCAN_DEPTH)
            return false;
        if ((c == '}' || c == ']') && --depth == 0)
            return true;
    }
    return false;
}

/* A number that reaches the end of the text may have lost digits, so it does not count. */
static bool skip_literal(struct json_scan *s)
{
    const char *start = s->p;
    while (s->p < s->end && *s->p != ',' && *s->p != '}' && *s->p != ']' && !is_space(*s->p))
        s->p++;
    return s->p > start && s->p < s->end;
}

static bool skip_value(struct json_scan *s)
{
    switch (json_scan_peek(s)) {
    case '"': return skip_string(s);
    case '{':
    case '[': return skip_container(s);
    default: return skip_literal(s);
    }
}

/* Reads a string, and returns what is between its quotes. */
static bool read_string(struct json_scan *s, struct text *out)
{
    const char *start = s->p;
    if (json_scan_peek(s) != '"' || !skip_string(s))
        return false;
    *out = (struct text){start + 1, (size_t)(s->p - start) - 2};
    return true;
}

struct json_scan json_scan_start(struct text json)
{
    if (json.n == 0)
        json.p = "";
    struct json_scan s = {json.p, json.p + json.n};
    if (json.n >= 3 && memcmp(json.p, "\xef\xbb\xbf", 3) == 0) /* a byte order mark */
        s.p += 3;
    skip_space(&s);
    return s;
}

bool json_scan_first_member(struct json_scan *s, struct text *name)
{
    return take(s, '{') && read_string(s, name) && take(s, ':');
}

bool json_scan_next_member(struct json_scan *s, struct text *name)
{
    return skip_value(s) && take(s, ',') && read_string(s, name) && take(s, ':');
}

bool json_scan_first_element(struct json_scan *s)
{
    return take(s, '[') && json_scan_peek(s) != ']';
}

bool json_scan_next_element(struct json_scan *s)
{
    return skip_value(s) && take(s, ',');
}

struct text json_scan_whole(struct json_scan s)
{
    const char *start = s.p;
    return skip_value(&s) ? (struct text){start, (size_t)(s.p - start)} : absent;
}

/* ---- escapes ---- */

/* Reads the four digits of a \u escape at *at. Returns -1 if they are missing. */
static int32_t read_hex4(struct text t, size_t *at)
{
    int32_t value = 0;
    if (t.n - *at < 4)
        return -1;
    for (size_t end = *at + 4; *at < end; ++*at) {
        int c = (unsigned char)t.p[*at], lower = c | 0x20;
        if (c >= '0' && c <= '9')
            value = value * 16 + (c - '0');
        else if (lower >= 'a' && lower <= 'f')
            value = value * 16 + (lower - 'a' + 10);
        else
            return -1;
    }
    return value;
}

/* Reads the escape whose backslash precedes *at. Returns its code point, or -1 if it is malformed. */
static int32_t read_escape(struct text t, size_t *at)
{
    static const char letters[8] = {'"', '\\', '/', 'b', 'f', 'n', 'r', 't'};
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    char c = t.p[(*at)++]; /* skip_string has checked that no string ends inside an escape pair */
    if (c != 'u') {
        const char *letter = memchr(letters, c, sizeof letters);
        return letter != NULL ? meanings[letter - letters] : -1;
    }
    int32_t high = read_hex4(t, at);
    if (high < 0xd800 || high > 0xdfff)
        return high;
    if (high > 0xdbff || t.n - *at < 2 || memcmp(t.p + *at, "\\u", 2) != 0)
        return -1;
    *at += 2;
    int32_t low = read_hex4(t, at);
    return low >= 0xdc00 && low <= 0xdfff ? 0x10000 + (high - 0xd800) * 0x400 + (low - 0xdc00) : -1;
}

static size_t encode_utf8(uint32_t code, char out[4])
{
    static const unsigned char lead[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t n = 1 + (size_t)(code >= 0x80) + (size_t)(code >= 0x800) + (size_t)(code >= 0x10000);
    for (size_t i = n - 1; i > 0; i--, code >>= 6)
        out[i] = (char)(0x80 | (code & 0x3f));
    out[0] = (char)(lead[n] | code);
    return n;
}

struct text json_scan_unescape(struct text raw, char *out, size_t size)
{
    if (memchr(raw.p, '\\', raw.n) == NULL)
        return raw.n <= size ? raw : absent;
    size_t n = 0;
    for (size_t at = 0; at < raw.n;) {
        char bytes[4] = {raw.p[at++]};
        size_t length = 1;
        if (bytes[0] == '\\') {
            int32_t code = read_escape(raw, &at);
            if (code < 0)
                return absent;
            length = encode_utf8((uint32_t)code, bytes);
        }
        if (length > size - n)
            return absent;
        memcpy(out + n, bytes, length);
        n += length;
    }
    return (struct text){out, n};
}

/* ---- paths and values ---- */

static bool enter_member(struct json_scan *s, struct text wanted)
{
    char scratch[JSON_SCAN_TEXT_BYTES];
    struct text name;
    for (bool more = json_scan_first_member(s, &name); more;
         more = json_scan_next_member(s, &name)) {
        struct text plain =
            name.n > wanted.n ? json_scan_unescape(name, scratch, sizeof scratch) : name;
        if (plain.p != NULL && text_equal(plain, wanted))
            return true;
    }
    return false;
}

static bool enter_element(struct json_scan *s, struct text number)
{
    uint64_t index;
    if (num_parse_u64(number.p, number.n, &index) < 0 || !take(s, '['))
        return false;
    for (; index > 0; index--)
        if (!json_scan_next_element(s))
            return false;
    return true;
}

bool json_scan_follow(struct json_scan *s, struct text path)
{
    for (unsigned depth = 0; depth < JSON_SCAN_DEPTH; depth++) {
        const char *dot = memchr(path.p, '.', path.n);
        struct text step = {path.p, dot != NULL ? (size_t)(dot - path.p) : path.n};
        if (!(json_scan_peek(s) == '[' ? enter_element(s, step) : enter_member(s, step)))
            return false;
        if (dot == NULL)
            return true;
        path = (struct text){dot + 1, path.n - step.n - 1};
    }
    return false;
}

struct text json_scan_long_text(struct json_scan s, char *scratch, size_t size)
{
    struct text t;
    (void)take(&s, '[');
    if (json_scan_peek(&s) == '"')
        return read_string(&s, &t) ? json_scan_unescape(t, scratch, size) : absent;
    t = json_scan_whole(s);
    return t.n <= size && !text_is(t, "null") ? t : absent;
}

struct text json_scan_text(struct json_scan s, char scratch[JSON_SCAN_TEXT_BYTES])
{
    return json_scan_long_text(s, scratch, JSON_SCAN_TEXT_BYTES);
}
