/* Values that several routes have in their JSON. Each function returns NULL if memory is short. */
#ifndef HARBINGER_DAEMON_ADMIN_JSON_PARTS_H
#define HARBINGER_DAEMON_ADMIN_JSON_PARTS_H

#include "core/inventory/figure.h"
#include "core/pipeline/key_name.h"
#include "core/pipeline/pipeline.h"
#include "core/waits/kinds.h"

#include <harbinger/predictor.h>

#include <jansson.h>

/* A negative time is not known, and becomes null. */
json_t *ms_json(double ms);

/* A figure of the name `member`, which ends with _ms for a time and is a count otherwise. */
struct named_figure {
    const char *member;
    struct figure figure;
};

json_t *figure_json(struct named_figure f);
/* The member `inexact`, which describes those of the figures that are bounds or unknown. */
json_t *inexact_json(const struct named_figure *figures, size_t n);
/* Adds the figures and `inexact` to a row. It takes the reference, and returns the row. */
json_t *with_figures(json_t *row, const struct named_figure *figures, size_t n);

/* Appends to an array, and takes the reference to `row`. After a failure, *all is NULL. */
void rows_append(json_t **all, json_t *row);
/* The same for a member of an object. */
void set_member(json_t **object, const char *member, json_t *value);

/* key_print or key_name_print. */
typedef size_t key_printer(const struct key *k, char out[KEY_PRINT_BYTES]);

const char *key_text(struct hb_key key, key_printer *print, char out[KEY_PRINT_BYTES]);
json_t *key_json(struct hb_key key, key_printer *print);

/* A name from outside, which need not be terminated or UTF-8. It is cut to KEY_PART_BYTES. */
json_t *bytes_json(const char *p, size_t n);

/* Adds ended_jobs, failed_jobs and last_failure_ms, which is an age, to a kind's row. It takes the reference, and returns the row. */
json_t *with_failures(json_t *row, const struct kind *k, mono_t now);

json_t *field_json(const struct field_info *field);
/* The field by which the kind is split, or null. */
json_t *chosen_field_json(struct pipeline *pl, struct hb_key kind);

#endif
