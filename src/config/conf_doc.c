#include "config/conf_doc.h"

#include "base/buf.h"
#include "base/text.h"
#include "config/conf_internal.h"

#include <string.h>

#define MAN_WIDTH 72

int conf_doc_help(const struct conf *defaults, struct buf *out)
{
    struct writer w = {.out = out};
    put_format(&w, "  (R): SIGHUP applies a change; other changes need a restart.\n\n");
    for (const struct conf_option *o = conf_options; o < conf_options + conf_n_options; o++) {
        if (conf_is_retired(o))
            continue;
        if (o->type == CONF_T_LABELS) {
            put_format(&w, "  %s.LABEL=LEVEL", o->key);
        } else {
            put_format(&w, "  %s=", o->key);
            conf_value_print(&w, o, defaults, false);
        }
        put_format(&w, "%s\n      %s\n", o->reloadable ? "  (R)" : "", o->help);
    }
    return w.failed;
}

static void man_word(struct writer *w, const char *word, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (word[i] == '\\')
            put_format(w, "\\e");
        else if (word[i] == '"')
            put_format(w, "\\(dq");
        else
            put_bytes(w, &word[i], 1);
    }
}

/* mdoc wants each sentence on a line of its own, and no line longer than 80 bytes. */
static void man_words(struct writer *w, const char *text)
{
    for (size_t column = 0; *text != '\0';) {
        size_t n = strcspn(text, " ");
        if (column + 1 + n > MAN_WIDTH)
            column = 0;
        if (w->out->n > 0 && w->out->p[w->out->n - 1] != '\n')
            put_format(w, column > 0 ? " " : "\n");
        man_word(w, text, n);
        column += n + 1;
        if (n > 0 && text[n - 1] == '.' && text[n] == ' ')
            column = 0;
        text += n + (text[n] == ' ');
    }
    put_format(w, "\n");
}

/* A table of labels is a section of its own. Other options without a dot have none, which is "". */
static struct text section_of(const struct conf_option *o)
{
    size_t n = strcspn(o->key, ".");
    return (struct text){o->key, o->key[n] == '.' || o->type == CONF_T_LABELS ? n : 0};
}

static void man_section(struct writer *w, const struct conf_option *o,
                        const struct conf_option *before)
{
    struct text name = section_of(o);
    if (before != NULL && text_equal(name, section_of(before)))
        return;
    if (before != NULL)
        put_format(w, ".El\n");
    if (name.n == 0)
        put_format(w, ".Ss General\n");
    else
        put_format(w, ".Ss Section %.*s\n", (int)name.n, name.p);
    int section = conf_table_section(name.p, name.n);
    if (section >= 0)
        man_words(w, conf_table_section_help(section));
    put_format(w, ".Bl -tag -width Ds\n");
}

static void man_default(struct writer *w, const struct conf_option *o, const struct conf *defaults)
{
    struct buf text = {0};
    struct writer value = {.out = &text, .failed = w->failed};
    conf_value_print(&value, o, defaults, false);
    w->failed = value.failed;
    if (text.n > 0) {
        put_format(w, ".Pp\nDefault:\n");
        man_words(w, text.p);
    }
    buf_fini(&text);
}

static void man_option(struct writer *w, const struct conf_option *o, const struct conf *defaults)
{
    char expected[192];
    conf_table_expected(o, expected, sizeof expected);
    put_format(w, ".It Ic %s%s\n", o->key, o->type == CONF_T_LABELS ? " Ns Ar .LABEL" : "");
    man_words(w, o->help);
    put_format(w, "Value:\n");
    man_words(w, expected);
    if (o->type != CONF_T_LABELS)
        man_default(w, o, defaults);
    if (o->reloadable)
        put_format(w, ".Pp\nReloadable.\n");
    if (conf_table_scope(o) == CONF_SCOPE_QUEUE)
        put_format(w, "%sCan be set per queue.\n", o->reloadable ? "" : ".Pp\n");
}

int conf_doc_man(const struct conf *defaults, struct buf *out)
{
    struct writer w = {.out = out};
    const struct conf_option *before = NULL;
    for (size_t i = 0; i < conf_n_options; i++) {
        if (conf_is_retired(&conf_options[i]))
            continue;
        man_section(&w, &conf_options[i], before);
        man_option(&w, &conf_options[i], defaults);
        before = &conf_options[i];
    }
    put_format(&w, ".El\n");
    return w.failed;
}
