/* Recordings on the command line: what `trace`, `simulate` and `advise` share to read one. */
#ifndef HARBINGER_CLI_LAB_RECORDED_H
#define HARBINGER_CLI_LAB_RECORDED_H

#include "cli/common/args.h"
#include "lab/experiment/simulate.h"
#include "lab/recording/read.h"

/* The rows of a command that takes --queue only for a recording. */
#define RECORDED_OPTIONS                                                          \
    {"queue", "NAME", "recordings: the queue, if there are several"},             \
    {                                                                             \
        "vhost", "NAME", "recordings: its vhost, if the name alone is not enough" \
    }

/* Whether --format says so, or else the only operand is a folder or begins like a recording. */
bool cli_is_recording(const struct args *w);

/* The others return CLI_OK, or an exit code after printing the reason. */

/* Reads the queue that --queue and --vhost choose from the operand. Call job_table_fini in any case. */
int cli_recording_read(const struct args *w, struct job_table *out, struct rows *rows,
                       struct recorded_name *queue) MUST_CHECK;

/* Sets *column to the column that key.size stands for, which is JOB_TABLE_NONE for `none`. */
int cli_recording_size_column(const struct job_table *t, const struct conf *conf,
                              int *column) MUST_CHECK;

/* Fills the empty set, with the keys that --key, --producer and --size choose. */
int cli_recording_to_set(const struct args *w, struct trace_set *out, struct rows *rows) MUST_CHECK;

/* Fills s->input once the runs are made. The section `key` of s->conf applies as far as its sources were recorded. */
int cli_recording_to_input(const struct args *w, struct simulate *s) MUST_CHECK;

#endif
