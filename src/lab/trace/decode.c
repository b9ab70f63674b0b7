#include "lab/trace/decode.h"

#include "base/num.h"
#include "base/utf8.h"

#include <iconv.h>
#include <inttypes.h>
#include <stdlib.h>

enum { LOOK_AHEAD = 4096, CHARACTER_BYTES = 8 };

enum line_ends { ENDS_UNKNOWN, ENDS_LF, ENDS_CR };

struct decoder {
    struct input *raw;
    const char *encoding; /* NULL: UTF-8, with `iconv` for the bytes that are not */
    iconv_t iconv;
    bool has_iconv;
    enum line_ends ends;
    bool after_cr;
};

/* Bytes on their way from the raw input to the caller, in the types of iconv(). */
struct flow {
    char *from, *to;
    size_t left, room;
};

static const char *detect(const uint8_t *p, int64_t n)
{
    if (n >= 4 && (memcmp(p, "\xff\xfe\0\0", 4) == 0 || memcmp(p, "\0\0\xfe\xff", 4) == 0))
        return "UTF-32";
    if (n >= 2 && (memcmp(p, "\xff\xfe", 2) == 0 || memcmp(p, "\xfe\xff", 2) == 0))
        return "UTF-16";
    if (n >= 4 && p[0] != 0 && p[1] == 0 && p[2] != 0 && p[3] == 0)
        return "UTF-16LE";
    if (n >= 4 && p[0] == 0 && p[1] != 0 && p[2] == 0 && p[3] != 0)
        return "UTF-16BE";
    return NULL;
}

static bool open_iconv(struct decoder *d, const char *encoding)
{
    d->iconv = iconv_open("UTF-8", encoding);
    d->has_iconv = (intptr_t)d->iconv != -1;
    return d->has_iconv;
}

static void pass(struct flow *f, size_t n_read, const char *bytes, size_t n)
{
    memcpy(f->to, bytes, n);
    *f = (struct flow){f->from + n_read, f->to + n, f->left - n_read, f->room - n};
}

static void pass_legacy_byte(struct decoder *d, struct flow *f)
{
    size_t one = 1;
    if ((d->has_iconv || open_iconv(d, "WINDOWS-1252")) &&
        iconv(d->iconv, &f->from, &one, &f->to, &f->room) != (size_t)-1) {
        f->left--;
        return;
    }
    /* Windows-1252 lacks five bytes. As Latin-1 they keep different keys apart. */
    unsigned byte = (unsigned char)*f->from;
    const char latin[] = {(char)(0xc0 | byte >> 6), (char)(0x80 | (byte & 0x3f))};
    pass(f, 1, latin, sizeof latin);
}

/* The number of ASCII bytes at the front. */
static size_t n_ascii(const char *p, size_t most)
{
    size_t n = 0;
    for (uint64_t word; n + sizeof word <= most; n += sizeof word) {
        memcpy(&word, p + n, sizeof word);
        if ((word & UINT64_C(0x8080808080808080)) != 0)
            break;
    }
    while (n < most && (unsigned char)p[n] < 0x80)
        n++;
    return n;
}

/* Unless these are the last bytes, it stops before a character that may be incomplete. */
static void pass_utf8(struct decoder *d, struct flow *f, bool last)
{
    while (f->left > (last ? 0 : CHARACTER_BYTES) && f->room > CHARACTER_BYTES) {
        size_t n = n_ascii(f->from, minimum(f->left, f->room));
        if (n == 0 && f->left >= 3 && memcmp(f->from, "\xef\xbb\xbf", 3) == 0)
            pass(f, 3, "", 0);
        else if (n > 0 || (n = utf8_bytes(f->from, f->left)) > 0)
            pass(f, n, f->from, n);
        else
            pass_legacy_byte(d, f);
    }
}

/* Rewrites the line ends of a file with lone CRs, in place. Returns the new length. */
static size_t mend_line_ends(struct decoder *d, uint8_t *p, size_t n)
{
    for (size_t i = 0; d->ends == ENDS_UNKNOWN && i < n; i++) {
        if (p[i] == '\n')
            d->ends = ENDS_LF;
        else if (p[i] == '\r' && i + 1 < n && p[i + 1] != '\n')
            d->ends = ENDS_CR;
    }
    if (d->ends != ENDS_CR)
        return n;
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        uint8_t c = p[i];
        if (c != '\n' || !d->after_cr)
            p[kept++] = c == '\r' ? '\n' : c;
        d->after_cr = c == '\r';
    }
    return kept;
}

static int64_t decode_read(void *ctx, uint8_t *out, size_t room, struct err *e)
{
    struct decoder *d = ctx;
    size_t made = 0;
    while (made == 0) {
        const uint8_t *p;
        int64_t n = input_ahead(d->raw, LOOK_AHEAD, &p, e);
        if (n <= 0)
            return n;
        struct flow f = {.to = (char *)out, .left = (size_t)n, .room = room};
        memcpy(&f.from, &p, sizeof p); /* iconv() does not write to it, but takes no const */
        if (d->encoding == NULL)
            pass_utf8(d, &f, n < LOOK_AHEAD);
        else
            (void)iconv(d->iconv, &f.from, &f.left, &f.to, &f.room);
        if (f.left == (size_t)n)
            return err_set(e, ERR_INVALID,
                           "%s: byte %" PRIu64
                           " is not %s; name the right encoding with --encoding",
                           input_name(d->raw), input_offset(d->raw), d->encoding);
        input_skip(d->raw, (size_t)n - f.left);
        made = mend_line_ends(d, out, room - f.room);
    }
    return (int64_t)made;
}

static void decode_close(void *ctx)
{
    struct decoder *d = ctx;
    if (d->has_iconv)
        iconv_close(d->iconv);
    free(d);
}

int decode_open(struct input **out, struct input *raw, const char *encoding, struct err *e)
{
    const uint8_t *p;
    int64_t n = input_ahead(raw, 4, &p, e);
    if (n < 0)
        return (int)n;
    struct decoder *d = calloc(1, sizeof *d);
    if (d == NULL)
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(raw));
    d->raw = raw;
    d->encoding = encoding != NULL ? encoding : detect(p, n);
    if (n >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0)
        input_skip(raw, 3);
    const struct input_source source = {decode_read, decode_close, d};
    int r = d->encoding == NULL || open_iconv(d, d->encoding)
                ? input_open_source(out, input_name(raw), &source, e)
                : err_set(e, ERR_INVALID, "there is no encoding '%s'; `iconv -l` lists them",
                          d->encoding);
    if (r < 0)
        decode_close(d);
    return r;
}
