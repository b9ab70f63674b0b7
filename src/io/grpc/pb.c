#include "io/grpc/pb.h"

#include "base/err.h"
#include "io/grpc/service.h"

#include <string.h>

size_t pb_varint_bytes(uint64_t v)
{
    size_t n = 1;
    while (v >= 0x80) {
        v >>= 7;
        n++;
    }
    return n;
}

uint8_t *pb_put_tagged(uint8_t *p, uint8_t tag, uint64_t v)
{
    *p++ = tag;
    while (v >= 0x80) {
        *p++ = (uint8_t)(v | 0x80);
        v >>= 7;
    }
    *p++ = (uint8_t)v;
    return p;
}

size_t pb_field_bytes(size_t n)
{
    return 1 + pb_varint_bytes(n) + n;
}

uint8_t *pb_put_field(uint8_t *p, uint8_t tag, const void *data, size_t n)
{
    p = pb_put_tagged(p, tag, n);
    if (n > 0)
        memcpy(p, data, n);
    return p + n;
}

/* A map entry: key = 1, value = 2. */
int rpc_put_header(struct buf *out, struct text name, struct text value)
{
    size_t entry = pb_field_bytes(name.n) + pb_field_bytes(value.n);
    uint8_t *p = (uint8_t *)buf_extend(out, pb_field_bytes(entry));
    if (p == NULL)
        return ERR_NOMEM;
    p = pb_put_tagged(p, PB_HEADERS_TAG, entry);
    p = pb_put_field(p, PB_BYTES(1), name.p, name.n);
    pb_put_field(p, PB_BYTES(2), value.p, value.n);
    return 0;
}

static bool take_varint(struct text *rest, uint64_t *out)
{
    uint64_t v = 0;
    for (unsigned i = 0; i < rest->n && i < 10; i++) {
        uint8_t byte = (uint8_t)rest->p[i];
        v |= (uint64_t)(byte & 0x7f) << (7 * i);
        if (byte < 0x80) {
            *out = v;
            rest->p += i + 1;
            rest->n -= i + 1;
            return true;
        }
    }
    return false;
}

static bool take_field(struct text *rest, uint8_t tag, struct text *out)
{
    uint64_t n;
    struct text at = *rest;
    if (at.n == 0 || (uint8_t)at.p[0] != tag)
        return false;
    at.p++;
    at.n--;
    if (!take_varint(&at, &n) || n > at.n)
        return false;
    *out = (struct text){at.p, (size_t)n};
    *rest = (struct text){at.p + n, at.n - (size_t)n};
    return true;
}

bool pb_next_header(struct text *rest, struct text *name, struct text *value)
{
    struct text entry;
    return take_field(rest, PB_HEADERS_TAG, &entry) && take_field(&entry, PB_BYTES(1), name) &&
           take_field(&entry, PB_BYTES(2), value);
}

/* Tags are 32 bits wide, and no field has the number 0. */
static bool take_tag(struct text *rest, struct pb_field *out)
{
    uint64_t tag;
    if (!take_varint(rest, &tag) || tag > UINT32_MAX || tag >> 3 == 0)
        return false;
    out->number = (uint32_t)tag >> 3;
    out->type = (uint32_t)tag & 7;
    return true;
}

enum pb_next pb_next_field(struct text *rest, struct pb_field *out)
{
    uint64_t n;
    if (rest->n == 0)
        return PB_END;
    if (!take_tag(rest, out))
        return PB_BAD;
    switch (out->type) {
    case PB_TYPE_VARINT: return take_varint(rest, &out->value) ? PB_FIELD : PB_BAD;
    case PB_TYPE_FIXED64: n = 8; break;
    case PB_TYPE_FIXED32: n = 4; break;
    case PB_TYPE_BYTES:
        if (take_varint(rest, &n))
            break;
        return PB_BAD;
    default: return PB_BAD; /* groups are no longer used */
    }
    if (n > rest->n)
        return PB_BAD;
    out->bytes = (struct text){rest->p, (size_t)n};
    rest->p += n;
    rest->n -= (size_t)n;
    return PB_FIELD;
}

struct text rpc_submission_header(const struct rpc_submission *s, const char *name)
{
    struct text rest = {s->headers.p, s->headers.n}, found_name, value, wanted = text_of(name);
    struct text found = {NULL, 0};
    while (pb_next_header(&rest, &found_name, &value))
        if (text_equal(found_name, wanted))
            found = value;
    return found;
}
