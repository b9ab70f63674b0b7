/* Relates the sources of a configuration, such as header:tenant, to the columns of a recording. */
#ifndef HARBINGER_LAB_RECORDING_SOURCES_H
#define HARBINGER_LAB_RECORDING_SOURCES_H

#include "config/conf.h"
#include "lab/recording/table.h"

enum { SOURCE_NAME_BYTES = 512 };

/* Writes the source as the configuration spells it, and returns `out`. */
const char *source_name(const struct conf_source *source, char out[SOURCE_NAME_BYTES]);

/* Returns the column that holds the source's values, or JOB_TABLE_NONE. */
int source_column(const struct job_table *t, const struct conf_source *source);

/* The part of a key that a list of sources gives. From the first source that was not recorded on, nothing is known but
 * what the daemon found, so the column `recorded` stands for the rest of the list. */
struct job_part sources_part(const struct job_table *t, const struct conf_sources *sources,
                             int recorded);

#endif
