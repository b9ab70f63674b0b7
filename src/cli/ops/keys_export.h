/* What was learned as a map by hand. */
#ifndef HARBINGER_CLI_OPS_KEYS_EXPORT_H
#define HARBINGER_CLI_OPS_KEYS_EXPORT_H

#include <jansson.h>

/* Prints the configuration's section `static` for an array of keys as /keys has them. An exit code. */
int keys_export_static(const json_t *keys);

#endif
