/* Compares report_scan() with jansson. */
#ifndef HARBINGER_TESTS_LIB_REPORT_ORACLE_H
#define HARBINGER_TESTS_LIB_REPORT_ORACLE_H

#include "core/pipeline/report_scan.h"

#include <jansson.h>

struct report_oracle {
    json_t *root;
    size_t n_objects;
    bool agrees;
};

static inline bool report_oracle_text(const json_t *object, const char *name, struct text t)
{
    const json_t *v = json_object_get(object, name);
    return t.p == NULL ? v == NULL : json_is_string(v) && text_is(t, json_string_value(v));
}

static inline bool report_oracle_number(const json_t *object, const char *name, struct text t)
{
    const json_t *v = json_object_get(object, name);
    return (t.p == NULL ? v == NULL : json_is_number(v)) &&
           json_number_value(v) == report_scan_number(t);
}

static inline void report_oracle_compare(void *ctx, const struct report_members *m)
{
    struct report_oracle *o = ctx;
    const json_t *v = json_is_array(o->root) ? json_array_get(o->root, o->n_objects) : o->root;
    o->n_objects++;
    o->agrees = o->agrees && json_is_object(v) && report_oracle_text(v, "id", m->id) &&
                report_oracle_text(v, "key", m->key) &&
                report_oracle_text(v, "outcome", m->outcome) &&
                report_oracle_text(v, "queue", m->queue) &&
                report_oracle_number(v, "duration_ms", m->duration_ms) &&
                report_oracle_number(v, "ended_ago_ms", m->ended_ago_ms);
}

/* Whether the scanner either leaves the body alone, or reads what jansson reads. */
static inline bool report_oracle_agrees(struct text body)
{
    struct report_oracle o = {.root = json_loadb(body.p, body.n, JSON_REJECT_DUPLICATES, NULL),
                              .agrees = true};
    size_t n = json_is_array(o.root) ? json_array_size(o.root) : 1;
    bool is_usual = report_scan(body, report_oracle_compare, &o);
    json_decref(o.root);
    return o.agrees && o.n_objects == (is_usual ? n : 0);
}

#endif
