/* What the files of `harbinger lab run` and `lab judge` share: results for people and as files. */
#ifndef HARBINGER_CLI_LAB_LAB_H
#define HARBINGER_CLI_LAB_LAB_H

#include "cli/lab/simulate.h"
#include "lab/experiment/lab.h"

#include <jansson.h>

/* ---- output: exit codes ---- */

int lab_print_tables(const struct lab *lab);
json_t *lab_json(const struct lab *lab); /* NULL: no memory */

/* A folder for harbinger lab report: summary.json, and the runs of each seed or of the trace. A NULL
 * `dir` saves nothing. */
int lab_save_begin(const char *dir) MUST_CHECK;
int lab_save_runs(const struct lab *lab, const char *dir, unsigned seed,
                  const struct simulate *s) MUST_CHECK;
int lab_save(const struct lab *lab, const char *dir) MUST_CHECK;

#endif
