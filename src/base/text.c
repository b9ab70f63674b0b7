#include "base/text.h"

#include "base/num.h"

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (char)(c | 0x20);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

int text_unescape(struct text t, size_t *at)
{
    char c = t.p[(*at)++];
    if (c != '%')
        return (unsigned char)c;
    if (t.n - *at < 2)
        return -1;
    int high = hex_digit(t.p[*at]), low = hex_digit(t.p[*at + 1]);
    *at += 2;
    return high < 0 || low < 0 ? -1 : high * 16 + low;
}

/* After i bytes of the text, row[k] is their distance to the first k bytes of the name. */
size_t text_distance(struct text t, const char *name)
{
    size_t row[TEXT_NAME_MAX_BYTES + 1], n = strlen(name);
    if (n > TEXT_NAME_MAX_BYTES)
        return SIZE_MAX;
    for (size_t k = 0; k <= n; k++)
        row[k] = k;
    for (size_t i = 0; i < t.n; i++) {
        size_t corner = row[0];
        row[0] = i + 1;
        for (size_t k = 0; k < n; k++) {
            size_t above = row[k + 1];
            row[k + 1] = minimum(minimum(above, row[k]) + 1, corner + (t.p[i] != name[k]));
            corner = above;
        }
    }
    return row[n];
}
