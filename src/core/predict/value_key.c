#include "core/predict/value_key.h"

#include <string.h>

#define SEPARATOR '\x1f'

enum { DIGITS = 8, PART_BYTES = 2 + DIGITS }; /* with the separator and the '~' */

static const char hex[] = "0123456789abcdef";

uint32_t value_key_hash(struct hb_key key)
{
    if (key.n <= PART_BYTES)
        return 0;
    const char *part = key.p + key.n - PART_BYTES;
    if (part[0] != SEPARATOR || part[1] != '~' ||
        memchr(key.p, SEPARATOR, key.n - PART_BYTES) == NULL)
        return 0;
    uint32_t hash = 0;
    for (const char *p = part + 2; p < part + PART_BYTES; p++) {
        const char *digit = memchr(hex, *p, sizeof hex - 1);
        if (digit == NULL)
            return 0;
        hash = hash << 4 | (uint32_t)(digit - hex);
    }
    return hash;
}

struct hb_key value_key_kind(struct hb_key key)
{
    if (value_key_hash(key) == 0)
        return key;
    key.n -= PART_BYTES;
    key.n -= key.p[key.n - 1] == SEPARATOR;
    return key;
}

size_t value_key_append(char key[HB_KEY_MAX], size_t n, uint32_t hash)
{
    if (hash == 0 || n == 0 || n + 1 + PART_BYTES > HB_KEY_MAX)
        return n;
    if (memchr(key, SEPARATOR, n) == NULL)
        key[n++] = SEPARATOR;
    key[n++] = SEPARATOR;
    key[n++] = '~';
    for (int i = DIGITS - 1; i >= 0; i--)
        key[n++] = hex[hash >> (4 * i) & 15];
    return n;
}
