/* The commands for operators. */
#ifndef HARBINGER_CLI_OPS_COMMANDS_H
#define HARBINGER_CLI_OPS_COMMANDS_H

#include "cli/common/args.h"

int cli_bypass(struct args *w);
int cli_check(struct args *w);
int cli_gain(struct args *w);
int cli_jobs(struct args *w);
int cli_init(struct args *w);
int cli_keys(struct args *w);
int cli_parked_list(struct args *w);
int cli_parked_redrive(struct args *w);
int cli_parked_show(struct args *w);
int cli_pause(struct args *w);
int cli_resume(struct args *w);
int cli_purge(struct args *w);
int cli_spill_restore(struct args *w);
int cli_work_restore(struct args *w);
int cli_spill_status(struct args *w);
int cli_top(struct args *w);
int cli_why(struct args *w);

extern const struct command_option cli_bypass_options[];
extern const struct command_option cli_check_options[];
extern const struct command_option cli_gain_options[];
extern const struct command_option cli_jobs_options[];
extern const struct command_option cli_init_options[];
extern const struct command_option cli_keys_options[];
extern const struct command_option cli_parked_list_options[];
extern const struct command_option cli_parked_redrive_options[];
extern const struct command_option cli_parked_show_options[];
extern const struct command_option cli_pause_options[];
extern const struct command_option cli_purge_options[];
extern const struct command_option cli_spill_restore_options[];
extern const struct command_option cli_work_restore_options[];
extern const struct command_option cli_spill_status_options[];
extern const struct command_option cli_top_options[];
extern const struct command_option cli_why_options[];

#endif
