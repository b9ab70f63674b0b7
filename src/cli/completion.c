/*
 * harbinger completion: scripts for shells, out of the tables of commands and options. Both shells ask one function for
 * the words that may follow a command, and look it up for each word of the line, so that options may stand anywhere; and
 * another one whether an option wants a file.
 */
#include "cli/commands.h"
#include "cli/common/cli.h"
#include "cli/common/grpc.h"

#include <stdio.h>
#include <string.h>

const struct command_option cli_completion_options[] = {{0}};

static const char bash_body[] =
    "_harbinger() {\n"
    "    COMPREPLY=()\n"
    "    ! _harbinger_file \"${COMP_WORDS[COMP_CWORD - 1]}\" || return\n"
    "    local cur=${COMP_WORDS[COMP_CWORD]} i found command='' candidates\n"
    "    candidates=$(_harbinger_words '')\n"
    "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
    "        found=$(_harbinger_words \"$command${COMP_WORDS[i]}\")\n"
    "        if [ -n \"$found\" ]; then candidates=$found command=\"${COMP_WORDS[i]} \"; fi\n"
    "    done\n"
    "    [[ ${COMP_WORDS[COMP_CWORD - 1]} != --backend ]] || candidates='sidecar proxy'\n"
    "    mapfile -t COMPREPLY < <(compgen -W \"$candidates\" -- \"$cur\")\n"
    "}\n"
    "complete -o default -F _harbinger harbinger\n";

static const char zsh_body[] =
    "if _harbinger_file \"${words[CURRENT - 1]}\"; then _files; return; fi\n"
    "local i found command='' candidates\n"
    "candidates=$(_harbinger_words '')\n"
    "for ((i = 2; i < CURRENT; i++)); do\n"
    "    found=$(_harbinger_words \"$command${words[i]}\")\n"
    "    if [ -n \"$found\" ]; then candidates=$found command=\"${words[i]} \"; fi\n"
    "done\n"
    "[[ ${words[CURRENT - 1]} != --backend ]] || candidates='sidecar proxy'\n"
    "compadd -- ${=candidates} || _files\n";

static bool is_first_of_family(const struct command *c)
{
    size_t n = strcspn(c->name, " ") + 1; /* with what ends it */
    for (const struct command *before = commands; before < c; before++)
        if (strncmp(before->name, c->name, n) == 0)
            return false;
    return true;
}

static void print_options(const struct command_option *o)
{
    for (; o->name != NULL; o++)
        printf("--%s ", o->name);
    puts("--help' ;;");
}

/* What may stand first, and after the first word of two. */
static void print_families(void)
{
    fputs("    '') echo '", stdout);
    for (const struct command *c = commands; c->name != NULL; c++)
        if (is_first_of_family(c))
            printf("%.*s ", (int)strcspn(c->name, " "), c->name);
    print_options(server_options);
    for (const struct command *c = commands; c->name != NULL; c++) {
        const char *second = strchr(c->name, ' ');
        if (second == NULL || !is_first_of_family(c))
            continue;
        size_t n = (size_t)(second - c->name) + 1;
        printf("    '%.*s') echo '", (int)n - 1, c->name);
        for (const struct command *k = c; k->name != NULL; k++)
            if (strncmp(k->name, c->name, n) == 0)
                printf("%s ", k->name + n);
        puts("--help' ;;");
    }
}

static void print_words(void)
{
    puts("_harbinger_words() {\n    case $1 in");
    print_families();
    for (const struct command *c = commands; c->name != NULL; c++) {
        printf("    '%s') echo '", c->name);
        print_options(c->options);
    }
    puts("    esac\n}");
}

static void print_file_options(void)
{
    fputs("_harbinger_file() {\n    [[ ' -c ", stdout);
    for (const struct command *c = commands; c->name != NULL; c++)
        for (const struct command_option *o = c->options; o->name != NULL; o++)
            if (o->arg != NULL && (strcmp(o->arg, "FILE") == 0 || strcmp(o->arg, "DIR") == 0))
                printf("--%s ", o->name);
    puts("' == *\" $1 \"* ]]\n}");
}

int cli_completion(struct args *w)
{
    const char *shell = w->n_operands == 1 ? w->operands[0] : "";
    if (strcmp(shell, "bash") == 0) {
        puts("# harbinger(1) for bash, made by: harbinger completion bash");
        print_words();
        print_file_options();
        fputs(bash_body, stdout);
    } else if (strcmp(shell, "zsh") == 0) {
        puts("#compdef harbinger\n# harbinger(1) for zsh, made by: harbinger completion zsh");
        print_words();
        print_file_options();
        fputs(zsh_body, stdout);
    } else {
        return args_usage(w, "name the shell: bash or zsh");
    }
    return CLI_OK;
}
