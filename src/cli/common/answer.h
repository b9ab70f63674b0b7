/* Reads the members of JSON answers, and prints those that have an element for each queue, such as /gain and /jobs. */
#ifndef HARBINGER_CLI_COMMON_ANSWER_H
#define HARBINGER_CLI_COMMON_ANSWER_H

#include "cli/common/args.h"

#include <jansson.h>
#include <stdio.h>

/* These return 0 and "" if the object has no such member. */
double answer_number(const json_t *o, const char *member);
const char *answer_text(const json_t *o, const char *member);

/* Prints `before` and the member's text, which is escaped. It prints nothing if the text is missing or empty. */
void answer_print_text(const char *before, const json_t *o, const char *member);

/* Prints the JSON and a newline; `flags` are those of json_dumpf. Returns an exit code, which is CLI_FAILED for NULL. */
int answer_dump(const json_t *json, size_t flags);

/* Looks a name up in pairs of a name and its words, which end with {0}. A name that is not there stands for itself. */
const char *answer_words(const char *const pairs[][2], const char *name);

/* Writes "queue 'NAME' in vhost 'VHOST'". The names are escaped, because whoever declares a queue chooses them. */
void answer_write_name(FILE *f, const char *name, const char *vhost);
/* The same for an element, on standard output. */
void answer_print_name(const json_t *queue);

/* Writes a member that may be named in `inexact`: "66", ">66" for at least, "<66" for at most, or "-". It is a time if its name ends with
 * _ms. Returns `out`. */
const char *answer_format_figure(const json_t *o, const char *member, char out[32]);

/* Prints a time of an element of /keys in 8 columns, or "-" if it is null or `key` is NULL. */
void answer_print_time(const json_t *key, const char *member);
/* The same for its mean and p99 duration. Without samples they are 0 in the answer, and are printed as "-". */
void answer_print_durations(const json_t *key);
/* Writes a key's `quantile`, "median" or "tail", as a bound. If the daemon knows no bound, it writes the daemon's guess. */
void answer_format_quantile(const json_t *key, const char *quantile, char out[32]);

/* These describe a kind of /keys or of failed_kinds. They return false if none of its jobs has failed, or the daemon does not tell. */
bool answer_format_failed_share(const json_t *kind, char out[32]); /* "29 %" */
bool answer_format_last_failure(const json_t *kind, char out[32]); /* "12.0 s ago" */

enum { ANSWER_FAILURES_BYTES = 160 };
/* "28 of 97 jobs failed (29 %), last 12.0 s ago" */
bool answer_format_failures(const json_t *kind, char out[ANSWER_FAILURES_BYTES]);

/* Prints `before`, and then a field as "json:pages: 0.040 s to 95.0 s, explains 81 %". It prints nothing for null. */
void answer_print_field(const char *before, const json_t *field);

/* Prints the whole answer if the command has --json, and otherwise calls `print` for each queue. */
void answer_print(const struct args *w, const json_t *answer,
                  void (*print)(const json_t *queue, size_t limit), size_t limit);

#endif
