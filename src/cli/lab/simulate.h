/* What the files of `harbinger simulate` share: its options, and the results for people. */
#ifndef HARBINGER_CLI_LAB_SIMULATE_H
#define HARBINGER_CLI_LAB_SIMULATE_H

#include "cli/lab/commands.h"
#include "lab/experiment/simulate.h"

#include <jansson.h>
#include <stdio.h>

/* ---- options: exit codes, with the reason said ---- */

/* KIND:SEED, as simulate_input_open. */
int simulate_input_generate(const struct args *w, struct simulate_input *in,
                            const char *what) MUST_CHECK;

/* What the command line names. Free with simulate_input_fini in any case. */
int simulate_input_open(const struct args *w, struct simulate_input *in) MUST_CHECK;

/* --map and --group. Free with simulate_keys_fini in any case. */
int simulate_keys_read(const struct args *w, struct simulate_keys *k) MUST_CHECK;

/* Makes all runs, and shows how far they are on a terminal. */
int simulate_run_shown(struct simulate *s) MUST_CHECK;

/* ---- output: exit codes ---- */

/* Milliseconds with as many digits as a person reads; returns `out`. */
const char *simulate_in_words(double ms, char out[32]);

/* What the arm `daemon` stood for and what was assumed: as lines below the table, and as a member of its run. */
json_t *simulate_choices_json(const struct sim_choices *choices);
/* Prints a line for each of the first `limit` kinds. `arm` may be "". */
void simulate_print_choices(const char *arm, const struct sim_choices *choices, size_t limit);
void simulate_print_notes(const struct simulate *s);
json_t *simulate_daemon_json(const struct simulate_run *r);

/* Says on standard error which options of fair share and max_running the figures do not include. */
void simulate_warn(const struct simulate *s);

/* The waits by tenant, for the runs of one load from `first` on, or for one run. Both do nothing without tenants. */
void simulate_print_tenants(const struct simulate *s, const struct simulate_run *first,
                            int arm_width);
void simulate_add_tenants_json(json_t *run, const struct simulate *s, const struct simulate_run *r);

int simulate_print_table(const struct simulate *s);
json_t *simulate_json(const struct simulate *s); /* NULL: no memory */
int simulate_print_csv(const struct simulate *s);

/* A table of decisions: its first line, and a line for each. `file` is a FILE, too. */
void simulate_log_begin(FILE *f);
void simulate_log(void *file, const struct sim_decision *d);

#endif
