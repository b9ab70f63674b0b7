/* What the subcommands of `harbinger` share: exit codes, and texts for people. */
#ifndef HARBINGER_CLI_COMMON_CLI_H
#define HARBINGER_CLI_COMMON_CLI_H

#include "base/compiler.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* Exit codes, as harbinger(1) has them. */
enum { CLI_OK = 0, CLI_FAILED = 1, CLI_USAGE = 2, CLI_UNREACHABLE = 3, CLI_NOT_FOUND = 4 };

/* Prints bytes from outside, control characters and what is no UTF-8 as \xNN; at most `max` bytes
 * of them, then "...". Returns how many columns that takes. */
size_t cli_print_text(const char *text, size_t n, size_t max);
/* The same for a terminated text. */
size_t cli_print_string(const char *text, size_t max);

/* As cli_print_text, into another stream. */
size_t cli_write_text(FILE *f, const char *text, size_t n, size_t max);

/* "1.2 s", "3 min", "2 h": for people. */
void cli_format_age(int64_t ms, char out[32]);
/* The same for a time that may be a fraction of a millisecond. */
void cli_format_ms(double ms, char out[32]);
/* "<4.4 s": an upper bound, which is rounded up. */
void cli_format_below(double ms, char out[32]);

/* These print as cli_print_text does, in at most `width` columns, which must be 4 or more. */

/* Replaces the middle of a longer text by "...", because names often differ only at their ends. Returns the number of columns. */
size_t cli_print_within(const char *text, size_t width);
/* The same, and fills the column with spaces. */
void cli_print_column(const char *text, size_t width);
/* Prints as many words as fit, and returns the rest of the text. */
const char *cli_print_words(const char *text, size_t width);
/* Prints all words, in as many lines as they need. */
void cli_print_paragraph(const char *text, size_t width);

#endif
