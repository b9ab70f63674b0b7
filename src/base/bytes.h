/* Writing and reading with one check at the end: texts, and numbers as little-endian bytes for snapshots and for the
 * messages between replicas. */
#ifndef HARBINGER_BASE_BYTES_H
#define HARBINGER_BASE_BYTES_H

#include "base/buf.h"

#include <stdint.h>
#include <string.h>

/* Writing: the first failure is kept and nothing more is appended. */
struct writer {
    struct buf *out;
    int failed;
};

static inline void put_bytes(struct writer *w, const void *data, size_t n)
{
    if (w->failed == 0)
        w->failed = buf_append(w->out, data, n);
}

void put_format(struct writer *w, const char *fmt, ...) PRINTF_LIKE(2, 3);

static inline void put_uint(struct writer *w, uint64_t v, size_t n)
{
    unsigned char le[8];
    for (size_t i = 0; i < n; i++)
        le[i] = (unsigned char)(v >> (8 * i));
    put_bytes(w, le, n);
}

static inline void put_double(struct writer *w, double v)
{
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    put_uint(w, bits, 8);
}

/* Reading: a reader that has run out answers zeroes and stays `short_`, so that each part checks
 * once. */
struct reader {
    const unsigned char *p;
    size_t left;
    bool short_;
};

static inline const unsigned char *get_bytes(struct reader *r, size_t n)
{
    if (n > r->left) {
        r->short_ = true;
        r->left = 0;
        return NULL;
    }
    const unsigned char *at = r->p;
    r->p += n;
    r->left -= n;
    return at;
}

static inline uint64_t get_uint(struct reader *r, size_t n)
{
    const unsigned char *at = get_bytes(r, n);
    uint64_t v = 0;
    for (size_t i = 0; at != NULL && i < n; i++)
        v |= (uint64_t)at[i] << (8 * i);
    return v;
}

static inline double get_double(struct reader *r)
{
    uint64_t bits = get_uint(r, 8);
    double v;
    memcpy(&v, &bits, sizeof v);
    return v;
}

#endif
