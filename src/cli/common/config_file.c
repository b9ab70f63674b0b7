#include "cli/common/config_file.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_trusted(const struct stat *s)
{
    return s->st_uid == geteuid() || s->st_uid == 0;
}

/* Why the file in the working directory does not apply: "" if there is none, and NULL if it does apply. */
static const char *local_obstacle(const struct args *w)
{
    struct stat name, file;
    if (lstat(CONFIG_LOCAL_PATH, &name) < 0 || stat(CONFIG_LOCAL_PATH, &file) < 0)
        return "";
    if (!is_trusted(&name) || !is_trusted(&file))
        return "it belongs to another user";
    if (w->n_repeated > 0)
        return "--set is given";
    if (getenv("HARBINGER_AMQP_URI") != NULL)
        return "the environment sets amqp.uri";
    return NULL;
}

static const char *named_or_usual(const struct args *w)
{
    return conf_find(args_text(w, "config", NULL), CONF_USUAL_PATH);
}

const char *config_file(const struct args *w)
{
    const char *path = named_or_usual(w);
    return path == NULL && local_obstacle(w) == NULL ? CONFIG_LOCAL_PATH : path;
}

bool config_file_is_chosen(const struct args *w)
{
    return args_given(w, "config") || w->n_repeated > 0;
}

bool config_file_is_usual(const struct args *w)
{
    const char *path = config_file(w);
    struct stat file, usual;
    return path == NULL || (stat(path, &file) == 0 && stat(CONF_USUAL_PATH, &usual) == 0 &&
                            file.st_dev == usual.st_dev && file.st_ino == usual.st_ino);
}

void config_file_announce(const struct args *w)
{
    const char *path = config_file(w), *obstacle = local_obstacle(w);
    if (args_given(w, "config"))
        return;
    if (path != NULL)
        fprintf(stderr, "harbinger: the configuration is %s\n", path);
    else
        fputs("harbinger: there is no " CONF_USUAL_PATH "; using the built-in defaults\n", stderr);
    if (path == NULL && obstacle != NULL && obstacle[0] != '\0')
        fprintf(stderr, "harbinger: " CONFIG_LOCAL_PATH " is not read, because %s; -c reads it\n",
                obstacle);
}

int config_file_load(const struct args *w, int (*check)(const struct conf *, struct conf_errors *),
                     struct conf *out, struct conf_errors *errors)
{
    struct conf_from from = {.path = config_file(w),
                             .environment = environ,
                             .sets = (const char *const *)w->repeated,
                             .n_sets = w->n_repeated,
                             .check = check};
    return conf_load(&from, out, errors);
}
