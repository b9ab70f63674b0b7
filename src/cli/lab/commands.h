/* The commands for traces, simulations and experiments. */
#ifndef HARBINGER_CLI_LAB_COMMANDS_H
#define HARBINGER_CLI_LAB_COMMANDS_H

#include "cli/common/args.h"

int cli_advise(struct args *w);
int cli_lab_judge(struct args *w);
int cli_lab_program(struct args *w); /* each command that lab_programs.c lists as a script */
int cli_lab_report(struct args *w);
int cli_lab_run(struct args *w);
int cli_replay(struct args *w);
int cli_simulate(struct args *w);
int cli_trace_convert(struct args *w);
int cli_trace_export(struct args *w);
int cli_trace_generate(struct args *w);
int cli_trace_info(struct args *w);

extern const struct command_option cli_advise_options[];
extern const struct command_option cli_lab_cost_options[];
extern const struct command_option cli_lab_hol_options[];
extern const struct command_option cli_lab_judge_options[];
extern const struct command_option cli_lab_learners_options[];
extern const struct command_option cli_lab_paper_options[];
extern const struct command_option cli_lab_prodflow_options[];
extern const struct command_option cli_lab_replay_options[];
extern const struct command_option cli_lab_report_options[];
extern const struct command_option cli_lab_run_options[];
extern const struct command_option cli_lab_signal_options[];
extern const struct command_option cli_lab_simcheck_options[];
extern const struct command_option cli_replay_options[];
extern const struct command_option cli_simulate_options[];
extern const struct command_option cli_trace_convert_options[];
extern const struct command_option cli_trace_export_options[];
extern const struct command_option cli_trace_generate_options[];
extern const struct command_option cli_trace_info_options[];

enum { LAB_MOST_OPERANDS = 8 };

#endif
