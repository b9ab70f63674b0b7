#include "lab/trace/pattern.h"

#include "base/num.h"
#include "lab/trace/value.h"

#include <ctype.h>

/* NOLINTBEGIN(misc-no-recursion): each call is further on in the pattern */

enum { DURATION_BYTES = 32 };

/* Skips to behind the first of `ends` that is not in an inner group. */
static const char *skip_to(const char *p, const char *ends)
{
    while (strchr(ends, *p) == NULL)
        p = *p == '(' ? skip_to(p + 1, ")") : p + 1 + (*p == '\\');
    return p + 1;
}

static bool match_name(const char *p, struct text t, struct pattern_parts *out)
{
    bool is_id = *p == 'i';
    size_t n = 0;
    while (n < t.n && (text_is_alnum(t.p[n]) || strchr(is_id ? "]" : " ,[]{}", t.p[n]) == NULL))
        n++;
    if (n == 0 && !is_id)
        return false;
    while (!pattern_match(p + 1, value_after(t, n), out))
        if (n-- <= 1 || p[1] == ' ') /* no blank follows a shorter name */
            return false;
    *(is_id ? &out->id : &out->name) = (struct text){t.p, n};
    return true;
}

static bool match_duration(const char *p, struct text t, struct pattern_parts *out)
{
    for (size_t n = minimum(t.n, DURATION_BYTES); n > 0 && isdigit((unsigned char)*t.p); n--) {
        struct text part = {t.p, n};
        double v;
        int r = *p == 's' ? value_plain(part, &v) : value_interval(part, VALUE_POINT, &v);
        if (r == 0 && pattern_match(p + 1, value_after(t, n), out)) {
            out->us = *p == 's' ? v * 1e6 : v;
            return true;
        }
    }
    return false;
}

bool pattern_match(const char *pattern, struct text t, struct pattern_parts *out)
{
    for (const char *p = pattern; *p != '\0';) {
        char c = *p++;
        switch (c) {
        case '%':
            return strchr("ni", *p) != NULL ? match_name(p, t, out) : match_duration(p, t, out);
        case '*':
            for (; !pattern_match(p, t, out); t = value_after(t, 1))
                if (t.n == 0)
                    return false;
            return true;
        case '(':
            for (; p[-1] != ')'; p = skip_to(p, "|)"))
                if (pattern_match(p, t, out))
                    return true;
            return false;
        case '|': p = skip_to(p, ")"); continue; /* this alternative has matched */
        case ')': continue;
        case '$':
            if (t.n > 0)
                return false;
            continue;
        case '\\': c = *p++; break;
        default: break;
        }
        if (t.n == 0 || (c == '#' ? !isdigit((unsigned char)*t.p) : *t.p != c))
            return false;
        do
            t = value_after(t, 1);
        while (c == ' ' && t.n > 0 && *t.p == ' ');
    }
    out->rest = t;
    return true;
}

/* NOLINTEND(misc-no-recursion) */
