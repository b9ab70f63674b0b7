/*
 * Lists what a message shows of its job: the members of a JSON body, the length of the body, and the headers.
 *
 * A field has up to two *views*. A number may be an id or a size, so it appears as it is and by its power of two. A text
 * appears as it is and by the power of two of its length, and a list or an object only by that of its number of elements.
 *
 * The walk allocates nothing, and its time is bounded by the limits below, whatever the message holds.
 *
 * A string that holds a JSON object is walked too. A body that is not JSON shows only its length. A job that was submitted over gRPC
 * and is kept only in memory shows no headers.
 */
#ifndef HARBINGER_CORE_PIPELINE_FIELD_WALK_H
#define HARBINGER_CORE_PIPELINE_FIELD_WALK_H

#include "core/pipeline/job.h"

enum {
    FIELD_BODY_BYTES = 16 << 10, /* of a body, and of a header's value */
    FIELD_DEPTH = 5,             /* levels of lists and objects */
    FIELD_ELEMENTS = 8,          /* of a list */
    FIELD_HEADERS = 128,      /* the first ones; a number's lookup passes all headers before it */
    FIELD_MOST_VISITS = 1024, /* of one message */
    FIELD_PATH_BYTES = 96,    /* with the NUL; a field with a longer path is left out */
};

#define FIELD_HEADER "header:" /* begins the path of a header */

enum field_view { FIELD_VALUE, FIELD_SIZE, FIELD_LENGTH, FIELD_N_VIEWS };

struct field {
    /* Such as "json:1.customer", "header:tenant" or "body". A member's name may itself be data, so an id in it is
     * written as '*' (routing_key.h). */
    const char *path;
    enum field_view view;
    struct text value; /* bytes that are equal for equal values */
};

/* The field is valid only during the call. Returns false to end the walk. */
typedef bool field_visitor(void *ctx, const struct field *field);

/* Visits the job's fields, or only those with the path `only` unless that is NULL. */
void field_walk(const struct job *job, const char *only, field_visitor *visit, void *ctx);

#endif
