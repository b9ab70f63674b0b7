/*
 * Which configuration a command reads: that of -c, or else the service's file, or else the file that `harbinger init` has
 * written into the working directory.
 *
 * The last one is a guess, so it has conditions. It must belong to the user or to root, because a configuration says where
 * passwords and tokens are sent. And it does not apply when --set or the environment describe a setup of their own.
 */
#ifndef HARBINGER_CLI_COMMON_CONFIG_FILE_H
#define HARBINGER_CLI_COMMON_CONFIG_FILE_H

#include "cli/common/args.h"
#include "config/conf.h"

#define CONFIG_LOCAL_PATH "./harbinger.yaml"

/* The row of a command that reads the configuration. */
#define CONFIG_OPTION                                                                         \
    {                                                                                         \
        "config", "FILE",                                                                     \
            "harbingerd's configuration [" CONF_USUAL_PATH ", or " CONFIG_LOCAL_PATH "]", 'c' \
    }

/* The file's path, or NULL for the built-in defaults. */
const char *config_file(const struct args *w);
/* Whether -c or --set says which daemon is meant. No default address may then stand in for the configuration's. */
bool config_file_is_chosen(const struct args *w);
/* Whether it is the service's file, under any name, or the built-in defaults. */
bool config_file_is_usual(const struct args *w);
/* Says on standard error which file is read, unless -c has named it. */
void config_file_announce(const struct args *w);

/* Loads it with the environment and --set, as conf_load does. `check` may be NULL. */
int config_file_load(const struct args *w, int (*check)(const struct conf *, struct conf_errors *),
                     struct conf *out, struct conf_errors *errors) MUST_CHECK;

#endif
