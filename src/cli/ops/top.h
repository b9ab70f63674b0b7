/* The picture of harbinger top, for others. */
#ifndef HARBINGER_CLI_OPS_TOP_H
#define HARBINGER_CLI_OPS_TOP_H

#include "base/err.h"

/* Prints one of the harbingerd whose http.listen is `address`, after a second for its rates. An exit code; when it is not
 * CLI_OK, the reason is in *e. */
int top_once(const char *address, struct err *e);

#endif
