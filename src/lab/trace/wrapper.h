/* What container runtimes and log collectors put around each line of a program's output. */
#ifndef HARBINGER_LAB_TRACE_WRAPPER_H
#define HARBINGER_LAB_TRACE_WRAPPER_H

#include "lab/trace/log_time.h"

enum { WRAPPERS_MAX = 4 }; /* around one line */

/* In the order in which they are tried. */
enum wrapper {
    WRAPPER_STRING,    /* {"log":"LINE\n","stream":"stderr"}, or just "LINE" */
    WRAPPER_CRI,       /* 2026-12-01T11:39:30.123Z stdout F LINE */
    WRAPPER_LEVEL,     /* 2026-12-01 11:39:30,123 INFO RECORD */
    WRAPPER_JOURNAL,   /* Dec 01 11:39:30 host worker[42]: LINE */
    WRAPPER_KUBECTL,   /* [pod/worker-0/app] LINE */
    WRAPPER_COMPOSE,   /* worker-1  | LINE */
    WRAPPER_TIMESTAMP, /* 2026-12-01T11:39:30.123Z LINE */
    WRAPPER_NONE,
    /* These are around a whole file, so only unwrap.h opens them. */
    WRAPPER_ARRAY, /* JSON of any layout whose entries hold lines */
    WRAPPER_TABLE, /* CSV with a column of lines */
};

struct wrapped {
    struct text line;   /* in the wrapped line, or in `json` */
    struct text source; /* the container or process that wrote it, where a prefix names one */
    struct log_time time;
    bool continues;  /* the runtime split a long line, and the next one has more of it */
    bool is_certain; /* no row of a table or of a job log looks like this */
    json_t *json;    /* the caller frees it; only WRAPPER_STRING sets it */
    json_t *context; /* in `json`: the details that Monolog and Sidekiq add to a message, or NULL */
};

/* False, with nothing to free, if the line does not have this wrapper. */
bool wrapper_open(enum wrapper w, struct text line, struct wrapped *out);

/* The outermost wrapper that most lines of the sample have. */
enum wrapper wrapper_detect(struct text sample);

/* For messages, such as "the prefix of docker compose". */
const char *wrapper_name(enum wrapper w);

#endif
