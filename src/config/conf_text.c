#include "config/conf_internal.h"

#include "base/err.h"
#include "base/num.h"
#include "base/utf8.h"

#include <string.h>

/* Characters that YAML cannot hold unescaped, line separators included: none has a use in a name or
 * an address. */
static bool is_control(uint32_t cp)
{
    return cp < 0x20 || (cp >= 0x7f && cp < 0xa0) || cp == 0x2028 || cp == 0x2029 || cp == 0xfeff ||
           cp == 0xfffe || cp == 0xffff;
}

const char *conf_text_problem(const char *p, size_t n)
{
    while (n > 0) {
        size_t len = utf8_bytes(p, n);
        if (len == 0)
            return "is not UTF-8";
        if (is_control(utf8_value(p, len)))
            return "has a control character";
        p += len;
        n -= len;
    }
    return NULL;
}

/* Narrow on purpose: what looks like a name, a path, an address or a URI stays plain, all else is
 * quoted. */
static bool is_plain(const char *text)
{
    size_t n = strlen(text);
    if (n == 0 || strspn(text, "/_.") == n || text[n - 1] == ':')
        return false;
    if (strcmp(text, "null") == 0 || strcmp(text, "Null") == 0 || strcmp(text, "NULL") == 0)
        return false;
    if (!text_is_alnum(text[0]) && strchr("/_.", text[0]) == NULL)
        return false;
    for (size_t i = 0; i < n; i++)
        if (!text_is_alnum(text[i]) && strchr("-_./:@%+=&?*", text[i]) == NULL)
            return false;
    return true;
}

/* The password stands between the user's name and the last '@' before the path. */
void conf_hide_passwords(char *text)
{
    enum { STARS = 3 };
    for (char *uri = strstr(text, "://"); uri != NULL; uri = strstr(uri, "://")) {
        uri += 3;
        char *at = memrchr(uri, '@', strcspn(uri, "/?"));
        char *colon = at != NULL ? memchr(uri, ':', (size_t)(at - uri)) : NULL;
        if (colon == NULL)
            continue;
        size_t n = (size_t)(at - colon) - 1, shown = minimum(n, STARS);
        memset(colon + 1, '*', shown);
        size_t left = strlen(at);
        memmove(colon + 1 + shown, at, left + 1);
        memset(colon + 2 + shown + left, '\0', n - shown); /* of the secret nothing stays */
    }
}

void conf_text_print(struct writer *w, const char *text)
{
    if (is_plain(text)) {
        put_format(w, "%s", text);
        return;
    }
    put_format(w, "\"");
    for (; *text != '\0'; text++)
        put_format(w, "%s%c", strchr("\"\\", *text) != NULL ? "\\" : "", *text);
    put_format(w, "\"");
}
