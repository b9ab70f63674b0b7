/* The output of `harbinger advise`. */
#ifndef HARBINGER_CLI_LAB_ADVISE_H
#define HARBINGER_CLI_LAB_ADVISE_H

#include "lab/advise/advise.h"
#include "lab/recording/read.h"

/* Both return an exit code. */
int advise_print_text(const struct advise *a, const struct recorded_name *queue, size_t limit);
int advise_print_json(const struct advise *a, const struct recorded_name *queue,
                      const struct rows *rows);

#endif
