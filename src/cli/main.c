/* harbinger: finds the command among the words, runs it, and says what there is. */
#include "base/text.h"
#include "cli/commands.h"
#include "cli/common/cli.h"
#include "cli/common/grpc.h"

#include <harbinger/version.h>

#include <signal.h>
#include <stdio.h>
#include <string.h>

/* ---- help ---- */

/* The help begins with these groups, whose names are separated by commas. The remaining commands follow. */
static const struct {
    const char *head, *names;
} groups[] = {
    {NULL, "init,check,gain,status,top,jobs,keys,why"},
    {"To move or drop jobs:", "purge,parked list,parked show,parked redrive,work restore,drain"},
    {"With the proxy:",
     "bypass,pause,resume,spill status,spill restore,dlq list,dlq show,dlq redrive,dlq purge"},
};

static bool is_in_a_group(struct text name)
{
    for (size_t i = 0; i < ARRAY_SIZE(groups); i++)
        for (struct text names = text_of(groups[i].names); names.n > 0;)
            if (text_equal(text_cut(&names, ','), name))
                return true;
    return false;
}

static void print_command(FILE *f, const struct command *c)
{
    fprintf(f, "  %-15s %s\n", c->name, c->help);
}

static void print_group(FILE *f, struct text names)
{
    while (names.n > 0) {
        struct text name = text_cut(&names, ',');
        for (const struct command *c = commands; c->name != NULL; c++)
            if (text_is(name, c->name))
                print_command(f, c);
    }
}

static void print_others(FILE *f, const char *head, bool of_lab)
{
    fprintf(f, "\n%s\n\n", head);
    for (const struct command *c = commands; c->name != NULL; c++)
        if (!is_in_a_group(text_of(c->name)) && (strncmp(c->name, "lab ", 4) == 0) == of_lab)
            print_command(f, c);
}

static void print_commands(FILE *f)
{
    fputs("usage: harbinger [OPTION]... COMMAND\n\n", f);
    print_group(f, text_of(groups[0].names));
    fputs("\nCommands find the daemon and its RabbitMQ in the configuration: that of -c FILE, or "
          "else\n" CONF_USUAL_PATH ", or else " CONFIG_LOCAL_PATH ".\n",
          f);
    for (size_t i = 1; i < ARRAY_SIZE(groups); i++) {
        fprintf(f, "\n%s\n\n", groups[i].head);
        print_group(f, text_of(groups[i].names));
    }
    print_others(f, "On files, without a running Harbinger:", false);
    print_others(f, "The paper's experiments:", true);
}

static int say_commands(struct args *w)
{
    print_commands(stderr);
    return CLI_USAGE;
}

/* What stands before a command may stand without one: --help and --version are enough. */
static const struct command no_command = {
    .name = "[OPTION]...",
    .args = "COMMAND",
    .options = server_options,
    .run = say_commands,
};

static void print_options(const struct command_option *o)
{
    for (; o->name != NULL; o++) {
        char text[48], letter[] = {'-', o->letter, ',', ' ', '\0'};
        const char *arg = o->arg != NULL ? o->arg : "";
        snprintf(text, sizeof text, "%s--%s%s%s", o->letter != 0 ? letter : "", o->name,
                 arg[0] != '\0' && arg[0] != '[' ? " " : "", arg);
        printf("  %-24s %s\n", text, o->help);
    }
    printf("  %-24s %s\n", "--help", "print this help");
}

static int print_help(const struct command *c)
{
    if (c == &no_command) {
        print_commands(stdout);
        puts("\nOptions of status, drain and dlq (for others, see harbinger COMMAND --help):\n");
    } else {
        printf("usage: harbinger %s %s\n\n%s.\n%s%s\n", c->name, c->args, c->help,
               c->more[0] != '\0' ? "\n" : "", c->more);
    }
    print_options(c->options);
    if (c == &no_command || c->over_grpc != NULL)
        puts("\nHARBINGER_CONNECT, HARBINGER_TOKEN_FILE and HARBINGER_CA_FILE in the environment "
             "set the defaults of these options.\n"
             "Exit status: 0 done, 1 failed or refused, 2 usage, 3 no connection or no answer, 4 "
             "no such message.");
    return CLI_OK;
}

/* ---- the command ---- */

/* "--config", or "-c"; the word begins with '-'. */
static bool is_option(const struct command_option *o, const char *word)
{
    if (word[1] == '-')
        return strcmp(word + 2, o->name) == 0;
    return o->letter != 0 && word[1] == o->letter && word[2] == '\0';
}

/* Whether the word is an option, of any command, whose value is the next word. */
static bool wants_value(const char *word)
{
    for (const struct command *c = commands; c->name != NULL; c++)
        for (const struct command_option *o = c->options; o->name != NULL; o++)
            if (is_option(o, word))
                return o->arg != NULL && o->arg[0] != '[';
    return false;
}

/* Options may stand before a command: moves the next word that is none to `place`. False: there is none. */
static bool bring_word(int place, int argc, char **argv)
{
    int i = place;
    while (i < argc && argv[i][0] == '-')
        i += wants_value(argv[i]) ? 2 : 1;
    if (i >= argc)
        return false;
    char *word = argv[i];
    for (; i > place; i--)
        argv[i] = argv[i - 1];
    argv[place] = word;
    return true;
}

/* The first of the commands from c on that have two words and begin with this one; NULL: there is none. */
static const struct command *find_family(const struct command *c, const char *word)
{
    size_t n = strlen(word);
    while (c->name != NULL && (strncmp(c->name, word, n) != 0 || c->name[n] != ' '))
        c++;
    return c->name != NULL ? c : NULL;
}

static const struct command *find_command(char **words, int n)
{
    char name[64];
    const struct command *c = commands;
    snprintf(name, sizeof name, "%s%s%s", words[0], n > 1 ? " " : "", n > 1 ? words[1] : "");
    while (c->name != NULL && strcmp(c->name, name) != 0)
        c++;
    return c->name != NULL ? c : NULL;
}

/* "harbinger trace" alone, or with a second word that is none: what there is of it. */
static int print_family(char **words, int n)
{
    bool asked = n == 1 && words[1] != NULL &&
                 (strcmp(words[1], "--help") == 0 || strcmp(words[1], "-h") == 0);
    FILE *f = asked ? stdout : stderr;
    if (n > 1)
        fprintf(f, "harbinger: there is no command '%s %s'\n", words[0], words[1]);
    fprintf(f, "usage: harbinger %s COMMAND [OPTION]... (add --help to a command for details)\n\n",
            words[0]);
    const struct command *c = find_family(commands, words[0]);
    for (; c != NULL; c = find_family(c + 1, words[0]))
        print_command(f, c);
    return asked ? CLI_OK : CLI_USAGE;
}

static int no_such_command(char **words, int n)
{
    if (find_family(commands, words[0]) != NULL)
        return print_family(words, n);
    fprintf(stderr,
            "harbinger: there is no command '%s'\n"
            "harbinger --help lists the commands\n",
            words[0]);
    return CLI_USAGE;
}

static int call(struct args *w)
{
    signal(SIGPIPE, SIG_IGN); /* a reader that went is an error of the output */
    if (w->n_operands > 0 && w->command->operands != OPERANDS_ANY)
        return args_usage(w, "unexpected argument '%s'%s", w->operands[0],
                          w->command->operands == OPERANDS_NO_QUEUE
                              ? ": the configuration or --queue names the queue"
                              : "");
    return w->command->over_grpc != NULL ? server_ask(w) : w->command->run(w);
}

static int run(const struct command *command, int argc, char **argv)
{
    struct daemon_ports daemon = {0};
    struct args w = {.command = command, .daemon = &daemon};
    int code = args_parse(&w, argc, argv);
    if (code == ARGS_HELP) {
        code = print_help(command);
    } else if (code == ARGS_VERSION) {
        puts("harbinger " HARBINGER_VERSION);
        code = CLI_OK;
    } else if (code == CLI_OK) {
        code = call(&w);
    }
    daemon_ports_fini(&daemon);
    args_fini(&w);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        perror("harbinger: standard output");
        return CLI_FAILED;
    }
    return code;
}

int main(int argc, char **argv)
{
    int n = bring_word(1, argc, argv) ? 1 : 0; /* words that name the command */
    if (n == 1 && find_family(commands, argv[1]) != NULL && bring_word(2, argc, argv))
        n = 2;
    const struct command *command = n > 0 ? find_command(argv + 1, n) : &no_command;
    if (command == NULL)
        return no_such_command(argv + 1, n);
    argv[n] = argv[0]; /* getopt_long begins its messages with it */
    return run(command, argc - n, argv + n);
}
