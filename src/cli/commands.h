/* The table of all commands of `harbinger`. */
#ifndef HARBINGER_CLI_COMMANDS_H
#define HARBINGER_CLI_COMMANDS_H

#include "cli/common/args.h"

extern const struct command commands[]; /* ends with a row that has no name */

int cli_completion(struct args *w);

extern const struct command_option cli_completion_options[];

#endif
