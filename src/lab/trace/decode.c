#include "lab/trace/decode.h"

#include "base/num.h"

#include <iconv.h>
#include <inttypes.h>
#include <magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LOOK_AHEAD = 4096, SAMPLE_BYTES = 64 * 1024 };

enum line_ends { ENDS_UNKNOWN, ENDS_LF, ENDS_CR };

struct decoder {
    struct input *raw;
    char encoding[64];
    iconv_t iconv;
    enum line_ends ends;
    bool after_cr;
};

/* Asks libmagic for the encoding of the input's beginning. Encodings need none of its database. */
static int ask_encoding(struct decoder *d, struct err *e)
{
    const uint8_t *p;
    int64_t got = input_ahead(d->raw, SAMPLE_BYTES + 1, &p, e);
    if (got < 0)
        return (int)got;
    size_t n = minimum((size_t)got, SAMPLE_BYTES);
    while (n > 0 && n < (size_t)got && p[n] >= 0x80) /* half a character would look like Latin-1 */
        n--;
    magic_t magic = magic_open(MAGIC_MIME_ENCODING | MAGIC_NO_CHECK_SOFT | MAGIC_NO_CHECK_CDF);
    const char *name =
        magic != NULL && magic_load(magic, "/dev/null") == 0 ? magic_buffer(magic, p, n) : NULL;
    bool is_known =
        name != NULL && (strncmp(name, "utf-", 4) == 0 || strncmp(name, "iso-", 4) == 0);
    snprintf(d->encoding, sizeof d->encoding, "%s", is_known ? name : "utf-8");
    if (magic != NULL)
        magic_close(magic);
    return 0;
}

/* Removes byte order marks in place, also those between files that were joined. Returns the new length. */
static size_t drop_marks(uint8_t *p, size_t n)
{
    static const char mark[] = "\xef\xbb\xbf";
    if (memmem(p, n, mark, 3) == NULL)
        return n;
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        if (n - i >= 3 && memcmp(p + i, mark, 3) == 0)
            i += 2;
        else
            p[kept++] = p[i];
    }
    return kept;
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
        char *from, *to = (char *)out;
        size_t left = (size_t)n, space = room;
        memcpy(&from, &p, sizeof p); /* iconv() does not write to it, but takes no const */
        (void)iconv(d->iconv, &from, &left, &to, &space);
        if (left == (size_t)n)
            return err_set(
                e, ERR_INVALID,
                "%s: byte %" PRIu64
                " is not %s; save the file as UTF-8, or name its encoding with --encoding",
                input_name(d->raw), input_offset(d->raw), d->encoding);
        input_skip(d->raw, (size_t)n - left);
        made = mend_line_ends(d, out, drop_marks(out, room - space));
    }
    return (int64_t)made;
}

static void decode_close(void *ctx)
{
    struct decoder *d = ctx;
    if ((intptr_t)d->iconv != -1)
        iconv_close(d->iconv);
    free(d);
}

int decode_open(struct input **out, struct input *raw, const char *encoding, struct err *e)
{
    struct decoder *d = calloc(1, sizeof *d);
    if (d == NULL)
        return err_set(e, ERR_NOMEM, "%s: out of memory", input_name(raw));
    d->raw = raw;
    int r = 0;
    if (encoding == NULL)
        r = ask_encoding(d, e);
    else
        snprintf(d->encoding, sizeof d->encoding, "%s", encoding);
    d->iconv = iconv_open("UTF-8", d->encoding);
    if (r == 0 && (intptr_t)d->iconv == -1)
        r = err_set(e, ERR_INVALID, "there is no encoding '%s'; `iconv -l` lists them",
                    d->encoding);
    if (r == 0)
        r = input_open_source(out, input_name(raw),
                              &(struct input_source){decode_read, decode_close, d}, e);
    if (r < 0)
        decode_close(d);
    return r;
}
