/* The picture of harbinger top, for others. */
#ifndef HARBINGER_CLI_OPS_TOP_H
#define HARBINGER_CLI_OPS_TOP_H

#include "base/err.h"
#include "cli/common/args.h"

/* Prints one for the command's --http and --queue, after a second for its rates. An exit code; when it is not
 * CLI_OK, the reason is in *e. */
int top_once(const struct args *w, struct err *e);

#endif
