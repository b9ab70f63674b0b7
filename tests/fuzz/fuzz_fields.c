/*
 * The input serves as a message's body, as the fields of a peer message, and as a snapshot.
 *
 * A walk stays within its limits, and a walk for one path finds the first field that the whole walk has shown. Whatever is merged
 * can be written and merged again.
 */
#include "core/pipeline/saved.h"
#include "fuzz/target.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

struct seen {
    unsigned n;
    char first[FIELD_PATH_BYTES];
};

static bool see(void *ctx, const struct field *f)
{
    struct seen *s = ctx;
    must(strlen(f->path) < FIELD_PATH_BYTES && f->value.n <= FIELD_BODY_BYTES);
    if (s->n++ == 0)
        memcpy(s->first, f->path, strlen(f->path) + 1);
    return true;
}

static void walk(const struct job *job)
{
    struct seen all = {0}, one = {0};
    field_walk(job, NULL, see, &all);
    must(all.n > 0 && all.n <= FIELD_MOST_VISITS);
    field_walk(job, all.first, see, &one);
    must(strcmp(all.first, one.first) == 0);
}

static void use_choices(struct fields *f, const struct job *job)
{
    struct field_info info;
    for (size_t at = 0; fields_next_choice(f, &at, &info);) {
        struct text kind = {info.kind.raw, info.kind.n};
        must(fields_hash_value(f, kind, job) != 0);
        fields_teach(f, kind, job, 5);
    }
    struct buf bytes = {0};
    must(fields_encode(f, true, &bytes) == 0 && fields_merge(f, (struct text){bytes.p, bytes.n}));
    buf_fini(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct text input = {(const char *)data, size};
    struct job job = {.body = input, .body_bytes = size};
    struct pipeline_options o = {.fields.secret.made_ms = UINT64_MAX};
    struct snapshot_loaded loaded;
    struct err err;
    walk(&job);
    hb_predictor_options_init(&o.predictor);
    hb_predictor_options_sept(&o.predictor);
    o.predictor.max_keys = 16;
    struct pipeline *pl = pipeline_new(&o, &err);
    must(pl != NULL);
    must(saved_decode(pl, "", 1, input, &loaded, &err) <= 0);
    (void)fields_merge(pipeline_fields(pl), input);
    fields_teach(pipeline_fields(pl), text_of("kind"), &job, 5);
    use_choices(pipeline_fields(pl), &job);
    pipeline_free(pl);
    return 0;
}
