#include "cli/common/args.h"

#include "base/num.h"
#include "cli/common/cli.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int args_usage(const struct args *w, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fputs("harbinger: ", stderr);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fprintf(stderr, "\nusage: harbinger %s %s\n", w->command->name, w->command->args);
    return CLI_USAGE;
}

int cli_failed(const struct err *e)
{
    fputs("harbinger: ", stderr);
    for (const char *p = e->msg; *p != '\0'; p++) /* names from a file may hold anything */
        fputc(iscntrl((unsigned char)*p) ? '?' : *p, stderr);
    fputc('\n', stderr);
    return CLI_FAILED;
}

int cli_failed_file(const char *path)
{
    struct err e;
    err_set(&e, ERR_SYSTEM, "%s: %s", path, strerror(errno));
    return cli_failed(&e);
}

int cli_no_memory(void)
{
    fputs("harbinger: out of memory\n", stderr);
    return CLI_FAILED;
}

static int row_of(const struct args *w, const char *option)
{
    for (int i = 0; w->command->options[i].name != NULL; i++)
        if (strcmp(w->command->options[i].name, option) == 0)
            return i;
    assert(!"the command has such an option");
    return 0;
}

const char *args_text(const struct args *w, const char *option, const char *otherwise)
{
    const char *value = w->values[row_of(w, option)];
    return value != NULL ? value : otherwise;
}

const char *args_said(const struct args *w, const char *option, const char *variable)
{
    const char *value = getenv(variable);
    return args_text(w, option, value != NULL && value[0] != '\0' ? value : NULL);
}

bool args_given(const struct args *w, const char *option)
{
    return w->values[row_of(w, option)] != NULL;
}

void args_set(struct args *w, const char *option, const char *value)
{
    w->values[row_of(w, option)] = value;
}

bool args_number(const struct args *w, const char *option, uint64_t min, uint64_t max,
                 uint64_t *inout)
{
    const char *text = args_text(w, option, NULL);
    uint64_t n;
    if (text == NULL)
        return true;
    if (num_parse_u64(text, strlen(text), &n) < 0 || n < min || n > max) {
        args_usage(w, "--%s: '%s' is not a whole number from %" PRIu64 " to %" PRIu64, option, text,
                   min, max);
        return false;
    }
    *inout = n;
    return true;
}

/* A key whose producer is not known begins with "-/", and is no option. getopt_long is told of an option
 * '/' with a value; that value's word is put back among the operands. */
#define KEY_LETTER '/'

enum { LETTERS_MAX = 2 * ARGS_OPTIONS_MAX + 4 };

/* What getopt_long wants to know of the rows, and --help, whose place is returned. */
static int tabulate(const struct command_option *rows, struct option table[ARGS_OPTIONS_MAX + 2],
                    char letters[LETTERS_MAX])
{
    int n = 0;
    *letters++ = 'h';
    *letters++ = KEY_LETTER;
    *letters++ = ':';
    for (; rows[n].name != NULL; n++) {
        assert(n < ARGS_OPTIONS_MAX);
        table[n].name = rows[n].name;
        if (rows[n].arg != NULL)
            table[n].has_arg = rows[n].arg[0] == '[' ? optional_argument : required_argument;
        if (rows[n].letter == 0)
            continue;
        *letters++ = rows[n].letter;
        if (rows[n].arg != NULL)
            *letters++ = ':';
    }
    *letters = '\0';
    table[n].name = "help";
    return n;
}

static int row_of_letter(const struct args *w, int letter)
{
    int row = 0;
    while (w->command->options[row].letter != letter)
        row++;
    return row;
}

static void take(struct args *w, int row, char *value)
{
    w->values[row] = value != NULL ? value : "";
    w->given[w->n_given++] = (struct args_option){row, value};
    if (w->command->options[row].repeated)
        w->repeated[w->n_repeated++] = value;
}

char *args_next(const struct args *w, const char *option, size_t *at)
{
    for (; *at < w->n_given; ++*at)
        if (strcmp(w->command->options[w->given[*at].row].name, option) == 0)
            return w->given[(*at)++].value;
    return NULL;
}

void args_fini(struct args *w)
{
    free((void *)w->repeated);
    free(w->given);
}

/* One word can hold an option for each of its letters. */
static size_t most_options(int argc, char **argv)
{
    size_t n = 1;
    for (int i = 0; i < argc; i++)
        n += argv[i][0] == '-' && argv[i][1] != '-' ? strlen(argv[i]) : 1;
    return n;
}

int args_parse(struct args *w, int argc, char **argv)
{
    struct option table[ARGS_OPTIONS_MAX + 2] = {0};
    char letters[LETTERS_MAX], *key = NULL;
    int help = tabulate(w->command->options, table, letters), c, which = 0;
    w->repeated = (char **)calloc(most_options(argc, argv), sizeof *w->repeated);
    w->given = calloc(most_options(argc, argv), sizeof *w->given);
    if (w->repeated == NULL || w->given == NULL)
        return cli_no_memory();
    while ((c = getopt_long(argc, argv, letters, table, &which)) != -1) {
        assert(table[which].name != NULL);
        if (c == 'h' || (c == 0 && which == help))
            return ARGS_HELP;
        if (c == 0 && strcmp(table[which].name, "version") == 0)
            return ARGS_VERSION;
        if (c == '?') { /* getopt_long has said what is wrong */
            fprintf(stderr, "usage: harbinger %s %s\n", w->command->name, w->command->args);
            return CLI_USAGE;
        }
        if (c == KEY_LETTER) {
            key = optarg - strlen("-/");
            continue;
        }
        take(w, c == 0 ? which : row_of_letter(w, c), optarg);
    }
    if (key != NULL)
        argv[--optind] = key;
    w->operands = argv + optind;
    w->n_operands = argc - optind;
    return CLI_OK;
}
