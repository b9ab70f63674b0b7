/* Turns advice into lines for the configuration. */
#ifndef HARBINGER_LAB_ADVISE_LINES_H
#define HARBINGER_LAB_ADVISE_LINES_H

#include "lab/advise/advise.h"

/* Returns the YAML of the options that must change, which is "" if there are none. The caller frees it. Returns NULL
 * if memory runs out. */
char *advise_lines(const struct advise *a);

#endif
