#include "core/pipeline/report.h"

#include "base/num.h"
#include "core/pipeline/id.h"
#include "core/pipeline/report_scan.h"

#include <jansson.h>

static bool outcome_of(struct text t, enum report_outcome *out)
{
    static const char *const names[] = {
        [REPORT_OK] = "ok", [REPORT_ERROR] = "error", [REPORT_TIMEOUT] = "timeout"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        if (text_is(t, names[i])) {
            *out = (enum report_outcome)i;
            return true;
        }
    }
    return false;
}

/* An absent member or null leaves *out absent; false when it is there and not a string. */
static bool text_member(const json_t *object, const char *name, struct text *out)
{
    const json_t *v = json_object_get(object, name);
    if (v == NULL || json_is_null(v))
        return true;
    if (!json_is_string(v))
        return false;
    *out = (struct text){json_string_value(v), json_string_length(v)};
    return true;
}

/* JSON has no NaN and no infinity, and jansson refuses a number that would become one: a number is
 * finite here. */
static bool duration_member(const json_t *object, struct report *r)
{
    const json_t *v = json_object_get(object, "duration_ms");
    if (v == NULL || json_is_null(v))
        return true;
    r->has_duration = json_is_number(v);
    r->duration_ms = json_number_value(v);
    return r->has_duration;
}

/* A message has its key behind its id: what a worker sends back as `id` is both. */
static void split_id(struct report *r)
{
    struct text key = id_cut_key(&r->id);
    if (r->key.n == 0)
        r->key = key;
}

static bool report_of(const json_t *object, struct report *r)
{
    struct text outcome = {NULL, 0};
    *r = (struct report){.outcome = REPORT_OK};
    bool usable = json_is_object(object) && text_member(object, "id", &r->id) &&
                  text_member(object, "key", &r->key) && duration_member(object, r) &&
                  text_member(object, "outcome", &outcome) &&
                  (outcome.p == NULL || outcome_of(outcome, &r->outcome));
    (void)text_member(object, "queue",
                      &r->queue); /* a worker's own member of another type is ignored */
    r->ended_ago_ms = json_number_value(json_object_get(object, "ended_ago_ms"));
    split_id(r);
    return usable;
}

static void emit(const json_t *object, report_fn *fn, void *ctx)
{
    struct report r;
    fn(ctx, report_of(object, &r) ? &r : NULL);
}

struct receiver {
    report_fn *fn;
    void *ctx;
};

static void emit_scanned(void *ctx, const struct report_members *m)
{
    const struct receiver *to = ctx;
    struct report r = {.id = m->id,
                       .key = m->key,
                       .duration_ms = report_scan_number(m->duration_ms),
                       .ended_ago_ms = report_scan_number(m->ended_ago_ms),
                       .has_duration = m->duration_ms.p != NULL,
                       .outcome = REPORT_OK,
                       .queue = m->queue};
    split_id(&r);
    bool usable = m->outcome.p == NULL || outcome_of(m->outcome, &r.outcome);
    to->fn(to->ctx, usable ? &r : NULL);
}

void report_parse(const char *body, size_t n, report_fn *fn, void *ctx)
{
    struct receiver to = {fn, ctx};
    if (n <= REPORT_MAX_BYTES && report_scan((struct text){body, n}, emit_scanned, &to))
        return;
    json_t *root = n <= REPORT_MAX_BYTES ? json_loadb(body, n, JSON_REJECT_DUPLICATES, NULL) : NULL;
    if (!json_is_array(root)) {
        emit(root, fn, ctx);
    } else {
        size_t i;
        const json_t *element;
        json_array_foreach(root, i, element) emit(element, fn, ctx);
    }
    json_decref(root);
}

bool report_from_fields(struct text id, struct text key, struct text duration_ms,
                        struct text outcome, struct report *out)
{
    *out = (struct report){.id = id, .key = key, .outcome = REPORT_OK};
    split_id(out);
    if (outcome.p != NULL && !outcome_of(outcome, &out->outcome))
        return false;
    if (duration_ms.p == NULL)
        return true;
    out->has_duration = true;
    return num_parse_double(duration_ms.p, duration_ms.n, &out->duration_ms) == 0;
}
