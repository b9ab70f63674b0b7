#include "core/pipeline/saved.h"

#include "base/bytes.h"
#include "core/predict/crc32c.h"

static const char HEAD[12] = {'H', 'B', 'P', 'R', 'E', 'D', 'I', 'C', 2, 0, 0, 0};

int saved_encode(struct pipeline *pl, const char *context, mono_t now, struct buf *out)
{
    struct writer w = {.out = out};
    if (pipeline_reads_fields(pl) && fields_stats(pipeline_fields(pl)).n_split > 0) {
        struct buf fields = {0};
        w.failed = fields_encode(pipeline_fields(pl), true, &fields);
        put_bytes(&w, HEAD, sizeof HEAD);
        put_uint(&w, crc32c(fields.p, fields.n), 4);
        put_uint(&w, fields.n, 4);
        put_bytes(&w, fields.p, fields.n);
        buf_fini(&fields);
    }
    return w.failed < 0 ? w.failed : snapshot_encode(pipeline_predictor(pl), context, now, out);
}

int saved_decode(struct pipeline *pl, const char *context, mono_t now, struct text bytes,
                 struct snapshot_loaded *loaded, struct err *err)
{
    struct reader r = {.p = (const unsigned char *)bytes.p, .left = bytes.n};
    struct text fields = {0};
    if (bytes.n >= sizeof HEAD && memcmp(bytes.p, HEAD, sizeof HEAD) == 0) {
        (void)get_bytes(&r, sizeof HEAD);
        uint64_t crc = get_uint(&r, 4);
        fields.n = get_uint(&r, 4);
        fields.p = (const char *)get_bytes(&r, fields.n);
        if (r.short_ || crc != crc32c(fields.p, fields.n))
            return err_set(err, ERR_CORRUPT,
                           "the snapshot is damaged: its fields do not fit their checksum");
    }
    int result = snapshot_decode(pipeline_predictor(pl), context, now, r.p, r.left, loaded, err);
    if (result == 0)
        (void)fields_merge(pipeline_fields(pl), fields);
    return result;
}
