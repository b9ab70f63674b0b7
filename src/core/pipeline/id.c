#include "core/pipeline/id.h"

#include "base/err.h"
#include "base/hash.h"

#include <string.h>

/* Printing is on the path of every message: twice as fast by hand as with printf. */
static char *put_hex(char *p, uint64_t v)
{
    int digits = v == 0 ? 1 : (67 - __builtin_clzll(v)) / 4;
    for (int i = digits - 1; i >= 0; i--)
        *p++ = "0123456789abcdef"[v >> (4 * i) & 15];
    return p;
}

size_t id_print(const struct id *id, char out[ID_PRINT_BYTES])
{
    char *p = put_hex(out, id->instance);
    *p++ = '-';
    p = put_hex(p, id->sequence);
    *p++ = '-';
    p = put_hex(p, id->level);
    *p++ = '-';
    if (id->estimate_us < 0)
        *p++ = 'x';
    else
        p = put_hex(p, (uint64_t)id->estimate_us);
    *p = '\0';
    return (size_t)(p - out);
}

/* Reads the hexadecimal number at the start of `t` and steps over it. At most 16 digits, lower
 * case, no empty one. */
static int take_hex(struct text *t, uint64_t *out)
{
    uint64_t v = 0;
    size_t i = 0;
    for (; i < t->n && i <= 16; i++) {
        char c = t->p[i];
        if (c >= '0' && c <= '9')
            v = v << 4 | (uint64_t)(c - '0');
        else if (c >= 'a' && c <= 'f')
            v = v << 4 | (uint64_t)(c - 'a' + 10);
        else
            break;
    }
    if (i == 0 || i > 16)
        return ERR_INVALID;
    *t = (struct text){t->p + i, t->n - i};
    *out = v;
    return 0;
}

static int take_dash(struct text *t)
{
    if (t->n == 0 || t->p[0] != '-')
        return ERR_INVALID;
    *t = (struct text){t->p + 1, t->n - 1};
    return 0;
}

int id_parse(struct text printed, struct id *out)
{
    struct id id;
    uint64_t level, estimate = 0;
    if (take_hex(&printed, &id.instance) < 0 || take_dash(&printed) < 0 ||
        take_hex(&printed, &id.sequence) < 0 || take_dash(&printed) < 0 ||
        take_hex(&printed, &level) < 0 || take_dash(&printed) < 0 || level > 255)
        return ERR_INVALID;
    id.level = (unsigned)level;
    if (printed.n == 1 && printed.p[0] == 'x') {
        id.estimate_us = ID_NO_ESTIMATE;
        *out = id;
        return 0;
    }
    if (take_hex(&printed, &estimate) < 0 || printed.n != 0 || estimate > INT64_MAX)
        return ERR_INVALID;
    id.estimate_us = (int64_t)estimate;
    *out = id;
    return 0;
}

struct text id_cut_key(struct text *id)
{
    const char *slash = id->n > 0 ? memchr(id->p, '/', id->n) : NULL;
    if (slash == NULL)
        return (struct text){NULL, 0};
    size_t n = (size_t)(slash - id->p);
    struct text key = {slash + 1, id->n - n - 1};
    id->n = n;
    return key;
}

uint64_t id_instance_for(uint64_t random, struct text queue)
{
    static const struct hash_seed fixed = {0, 0};
    return hash_bytes(&fixed, queue.p, queue.n) << 32 | (random & UINT32_MAX);
}

uint32_t id_queue_hash(uint64_t instance)
{
    return (uint32_t)(instance >> 32);
}

bool id_same_queue(uint64_t instance, uint64_t other)
{
    return id_queue_hash(instance) == id_queue_hash(other);
}
