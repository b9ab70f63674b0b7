/* What the subcommands of `harbinger trace` share: options for foreign logs, and reading any log.
 * */
#ifndef HARBINGER_CLI_LAB_TRACE_H
#define HARBINGER_CLI_LAB_TRACE_H

#include "cli/lab/commands.h"
#include "lab/trace/rows.h"
#include "lab/trace/set.h"

#include <jansson.h>

/* The format of the complaint about a second file. */
#define TRACE_ONE_FILE \
    "unexpected argument '%s'; to read several files, join them with cat, and give - as the FILE"

/* The rows of the options that cli_trace_load reads. */
/* clang-format off */
#define TRACE_LOAD_OPTIONS \
    {"format", "NAME", "trace, csv, json, logfmt, worker-log, celery-log or recording [detected]; swf, azure, huawei or results"}, \
    {"key", "FIELD[,FIELD]", "the fields that form the key [by format]"}, \
    {"producer", "FIELD[,FIELD]", "the fields that name the producer [by format]"}, \
    {"tenant", "FIELD[,FIELD]", "the fields that name the tenant, for fair share [none]"}, \
    {"fields", "FIELD[,FIELD]", "up to 16 fields, known on arrival, among which the simulated daemon looks for the one that tells a duration [none]"}, \
    {"size", "FIELD", "a numeric field that is known on arrival, such as the input's size [by format]"}, \
    {"serial", NULL, "SWF: keep only jobs that ran on one processor"}, \
    {"arrival", "COLUMN", "when a job arrived [its usual names, or the start]"}, \
    {"start", "COLUMN", "when a worker started it [its usual names]"}, \
    {"end", "COLUMN", "when it ended [its usual names]"}, \
    {"duration", "COLUMN", "how long it took [its usual names, or end - start]"}, \
    {"cost", "COLUMN", "with --end alone, a job arrived at end - cost [the duration]"}, \
    {"unit", "UNIT", "unit of all times: ns, us, ms, s, min, h; days for spreadsheet or Julian dates [detected]"}, \
    {"duration-unit", "UNIT", "unit of duration and cost, if it differs from --unit"}, \
    {"separator", "CHARACTER", "the field separator; write a tab as 'tab' [detected]"}, \
    {"decimal", "MARK", "the decimal mark: 'point' or 'comma' [detected]"}, \
    {"date-order", "ORDER", "how to read dates such as 1/12/2026: 'dmy' or 'mdy' [detected]"}, \
    {"encoding", "NAME", "the text encoding, as iconv names it [UTF-8, UTF-16, UTF-32 or Latin-1]"}, \
    {"force", NULL, "accept a result that is not plausible"}, \
    {"strict", NULL, "stop at the first bad row"}
/* clang-format on */

/* The name of the first of those options that was given, or NULL. */
const char *cli_trace_load_option(const struct args *w);

/*
 * Reads the log that the command line names (one operand; none or "-" is standard input) in the
 * format that it says into *out, in order of arrival. CLI_OK; or another exit code, with the reason
 * said. The first bad rows are told on standard error. In any case *out is the caller's, to be
 * freed with trace_set_fini.
 */
int cli_trace_load(const struct args *w, struct trace_set *out, struct rows *rows) MUST_CHECK;

/* "left out: 12 never ran; bad: 3 not a number": nothing when there is nothing to say. */
void cli_trace_print_rows(FILE *f, const struct rows *rows);
/* {"taken": ..., "left_out": {...}, "bad": {...}, "shortened_keys": ...}; NULL: no memory. */
json_t *cli_trace_rows_json(const struct rows *rows);

/* One line of JSON on standard output. Takes `all`. An exit code. */
int cli_trace_print_json(json_t *all);

/* What `harbinger trace generate KIND --seed SEED` makes, in *out, an empty set. An exit code, with
 * the reason said as of command w. */
int cli_trace_from_seed(const struct args *w, const char *kind, uint64_t seed,
                        struct trace_set *out) MUST_CHECK;

/* Writes the set as a trace; refuses a terminal. An exit code. */
int cli_trace_save(const struct args *w, const struct trace_set *set, const char *path);

#endif
