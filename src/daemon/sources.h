/*
 * Where the daemon gets its configuration file and its password.
 *
 * Without -c, the file is the service's, or else the one that `harbinger init` has written into the working directory. The
 * second is a guess, so it has conditions. The file must belong to the user or to root, because a configuration says where
 * passwords are sent. And neither --set nor a variable may set an option, because such a daemon has a setup of its own.
 *
 * The systemd unit runs the daemon as a user who cannot read root's password file, and passes a copy of that file as a
 * credential. The credential's name is the file's path with '_' for each '/' after the first, such as
 * "etc_harbinger_password". A credential therefore stands in only for the file that it was copied from.
 */
#ifndef HARBINGER_DAEMON_SOURCES_H
#define HARBINGER_DAEMON_SOURCES_H

#include "config/conf.h"

#define SOURCES_LOCAL_PATH "./harbinger.yaml"

/* Whether SOURCES_LOCAL_PATH exists and meets those conditions. */
bool sources_local_file_applies(const struct conf_from *from);

/* Returns why the daemon runs without a file although SOURCES_LOCAL_PATH exists, or NULL if that is not the case. */
const char *sources_why_skipped(const struct conf_from *from);

/* Like checks_all, but accepts the credential in place of amqp.password_file. */
int sources_check(const struct conf *c, struct conf_errors *errors) MUST_CHECK;

/* Like conf_load. If the daemon may not read amqp.password_file and has its credential, that option names the credential. */
int sources_load(const struct conf_from *from, struct conf *c,
                 struct conf_errors *errors) MUST_CHECK;

#endif
