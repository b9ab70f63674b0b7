/* The configuration as a file: values as the reader would take them, each below its help. */
#include "config/conf_doc.h"
#include "config/conf_internal.h"

#include "base/num.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static int print_uri(const char *uri, bool redact, struct buf *out)
{
    struct buf shown = {0};
    int r = buf_printf(&shown, "%s", uri);
    if (r == 0 && redact)
        conf_hide_passwords(shown.p);
    if (r == 0)
        r = conf_text_print(shown.p, out);
    buf_fini(&shown);
    return r;
}

/* The built-in URI is in the manual: its password is no secret, and the sample file must read back.
 */
static bool is_preset(const struct conf_option *o, const struct conf_texts *t)
{
    return t->n == 1 && strcmp(t->v[0], o->preset) == 0;
}

static int print_texts(const struct conf_texts *t, bool redact, struct buf *out)
{
    if (t->n == 1)
        return print_uri(t->v[0], redact, out);
    int r = buf_append(out, "[", 1);
    for (size_t i = 0; r == 0 && i < t->n; i++) {
        r = i > 0 ? buf_append(out, ", ", 2) : 0;
        if (r == 0)
            r = print_uri(t->v[i], redact, out);
    }
    return r < 0 ? r : buf_append(out, "]", 1);
}

static int print_source(const struct conf_source *s, struct buf *out)
{
    struct buf text = {0};
    int r = buf_printf(&text, "%s%s", conf_source_words[s->kind], s->name != NULL ? s->name : "");
    if (r == 0)
        r = conf_text_print(text.p, out);
    buf_fini(&text);
    return r;
}

static int print_sources(const struct conf_sources *s, struct buf *out)
{
    int r = buf_append(out, "[", 1);
    for (size_t i = 0; r == 0 && i < s->n; i++) {
        r = i > 0 ? buf_append(out, ", ", 2) : 0;
        if (r == 0)
            r = print_source(&s->v[i], out);
    }
    return r < 0 ? r : buf_append(out, "]", 1);
}

static int print_numbers(const struct conf_numbers *v, struct buf *out)
{
    int r = buf_append(out, "[", 1);
    for (size_t i = 0; r == 0 && i < v->n; i++)
        r = buf_printf(out, "%s%u", i > 0 ? ", " : "", v->v[i]);
    return r < 0 ? r : buf_append(out, "]", 1);
}

int conf_value_print(const struct conf_option *o, const struct conf *c, bool redact,
                     struct buf *out)
{
    const void *at = conf_field(o, c);
    char text[32] = "";
    switch (o->type) {
    case CONF_T_TEXT:
        return print_uri(*(char *const *)at, redact && o->syntax == CONF_S_HTTP_URI, out);
    case CONF_T_TEXTS:
        return print_texts(at, redact && o->syntax == CONF_S_URI && !is_preset(o, at), out);
    case CONF_T_BOOL: return buf_printf(out, "%s", *(const bool *)at ? "true" : "false");
    case CONF_T_UNSIGNED: return buf_printf(out, "%u", *(const unsigned *)at);
    case CONF_T_U64: return buf_printf(out, "%" PRIu64, *(const uint64_t *)at);
    case CONF_T_DOUBLE: num_format_double(*(const double *)at, text, sizeof text); break;
    case CONF_T_DURATION: num_format_duration(*(const mono_t *)at, text, sizeof text); break;
    case CONF_T_SIZE: num_format_size(*(const uint64_t *)at, text, sizeof text); break;
    case CONF_T_ENUM: return buf_printf(out, "%s", o->names[*(const int *)at]);
    case CONF_T_LEVEL:
        if (*(const int *)at == CONF_LEVEL_AUTO)
            return buf_printf(out, "auto");
        return buf_printf(out, "%d", *(const int *)at);
    case CONF_T_NUMBERS: return print_numbers(at, out);
    case CONF_T_SOURCE: return print_source(at, out);
    case CONF_T_SOURCES: return print_sources(at, out);
    case CONF_T_LABELS: break;
    }
    return buf_printf(out, "%s", text);
}

#define WIDTH 100

/* Words as comment lines of at most WIDTH columns. */
static int print_comment(const char *text, int indent, struct buf *out)
{
    while (*text != '\0') {
        size_t n = strlen(text), room = (size_t)(WIDTH - 2 - indent);
        if (n > room) {
            n = room;
            while (n > 0 && text[n] != ' ')
                n--;
            if (n == 0)
                n = strcspn(text, " ");
        }
        int r = buf_printf(out, "%*s# %.*s\n", indent, "", (int)n, text);
        if (r < 0)
            return r;
        text += n;
        text += strspn(text, " ");
    }
    return 0;
}

static int print_help(const struct conf_option *o, int indent, struct buf *out)
{
    char text[768], range[192];
    conf_table_range(o, range, sizeof range);
    const char *open = range[0] != '\0' ? " (" : "", *close = range[0] != '\0' ? ")" : "";
    snprintf(text, sizeof text, "%s%s%s%s%s%s", o->help, open, range, close,
             o->reloadable ? " (R)" : "", conf_table_scope(o) == CONF_SCOPE_QUEUE ? " (Q)" : "");
    return print_comment(text, indent, out);
}

/* What else stands in the file besides the values. */
enum style { WITH_HELP, MINIMAL, WITH_ORIGINS };

static int print_origin(const struct conf_option *o, const struct conf *c, struct buf *out)
{
    const struct conf_place *at = &c->place[conf_table_find(o->key, strlen(o->key))];
    char variable[CONF_VARIABLE_BYTES];
    conf_variable(o->key, variable);
    switch (at->by) {
    case CONF_BY_FILE: return buf_printf(out, " # %s:%u", c->name, at->line);
    case CONF_BY_ENVIRONMENT: return buf_printf(out, " # %s", variable);
    case CONF_BY_SET: return buf_printf(out, " # --set");
    case CONF_BY_DEFAULT: break;
    }
    return buf_printf(out, " # default");
}

static int print_labels(const struct conf_option *o, const struct conf *c, enum style style,
                        int indent, struct buf *out)
{
    const struct conf_labels *l = conf_field(o, c);
    int r = buf_printf(out, "%*s%s:", indent, "", o->key);
    if (r == 0 && style == WITH_ORIGINS)
        r = print_origin(o, c, out);
    if (r == 0)
        r = buf_append(out, "\n", 1);
    if (r == 0 && l->n == 0 && style == WITH_HELP)
        r = buf_printf(out, "  # %s\n", o->example);
    for (size_t i = 0; r == 0 && i < l->n; i++) {
        r = buf_printf(out, "%*s", indent + 2, "");
        if (r == 0)
            r = conf_text_print(l->v[i].label, out);
        if (r == 0)
            r = buf_printf(out, ": %u\n", l->v[i].level);
    }
    return r;
}

static int print_line(const struct conf_option *o, const struct conf *c, enum style style,
                      int indent, struct buf *out)
{
    const char *dot = strchr(o->key, '.');
    if (o->type == CONF_T_LABELS)
        return print_labels(o, c, style, indent, out);
    int r = buf_printf(out, "%*s%s: ", indent + (dot != NULL ? 2 : 0), "",
                       dot != NULL ? dot + 1 : o->key);
    if (r == 0)
        r = conf_value_print(o, c, true, out);
    if (r == 0 && style == WITH_ORIGINS)
        r = print_origin(o, c, out);
    return r < 0 ? r : buf_append(out, "\n", 1);
}

/* The section's heading when the option is the first one in it. */
static int print_section(const struct conf_option *o, const struct conf_option *before, bool help,
                         int indent, struct buf *out)
{
    size_t n = strcspn(o->key, ".");
    bool same = before != NULL && strncmp(before->key, o->key, n + 1) == 0;
    if (o->key[n] == '\0')
        return help ? buf_append(out, "\n", 1) : 0;
    if (same)
        return 0;
    int r = help ? buf_append(out, "\n", 1) : 0;
    if (r == 0 && help)
        r = print_comment(conf_table_section_help(conf_table_section(o->key, n)), 0, out);
    return r < 0 ? r : buf_printf(out, "%*s%.*s:\n", indent, "", (int)n, o->key);
}

#define ENTRY_INDENT 4

static int print_overrides(const struct conf *c, const struct conf_entry *e, enum style style,
                           struct buf *out)
{
    size_t n;
    const struct conf_option *rows = conf_table(&n), *before = NULL;
    struct conf named = *e->overrides; /* borrowed */
    named.name = c->name;
    int r = 0;
    for (size_t i = 0; r == 0 && i < n; i++) {
        if (!named.place[i].in_entry)
            continue;
        r = print_section(&rows[i], before, false, ENTRY_INDENT, out);
        if (r == 0)
            r = print_line(&rows[i], &named, style == WITH_ORIGINS ? style : MINIMAL, ENTRY_INDENT,
                           out);
        before = &rows[i];
    }
    return r;
}

static int print_entry(const struct conf *c, const struct conf_entry *e, enum style style,
                       struct buf *out)
{
    int r = buf_printf(out, "  - %s: ", e->name != NULL ? "name" : "match");
    r = r < 0 ? r : conf_text_print(e->name != NULL ? e->name : e->match, out);
    if (r == 0 && style == WITH_ORIGINS)
        r = buf_printf(out, " # %s:%u", c->name, e->line);
    if (r == 0 && e->has_vhost) {
        r = buf_printf(out, "\n%*svhost: ", ENTRY_INDENT, "");
        r = r < 0 ? r : conf_text_print(e->vhost, out);
    }
    r = r < 0 ? r : buf_append(out, "\n", 1);
    return r < 0 ? r : print_overrides(c, e, style, out);
}

static int print_queues(const struct conf *c, enum style style, struct buf *out)
{
    static const char example[] = "# queues:\n"
                                  "#   - name: orders\n"
                                  "#   - name: media\n"
                                  "#     vhost: shop\n"
                                  "#     mode: shadow\n"
                                  "#   - match: \"reports.*\"\n";
    const struct conf_entries *list = &c->queues;
    int r = 0;
    if (style == WITH_HELP) {
        r = buf_append(out, "\n", 1);
        r = r < 0 ? r : print_comment(CONF_QUEUES_HELP " (R)", 0, out);
    }
    if (r == 0 && list->present)
        r = buf_printf(out, "queues:%s\n", list->n == 0 ? " []" : "");
    else if (r == 0 && style == WITH_HELP)
        r = buf_printf(out, "%s", example);
    for (size_t i = 0; r == 0 && i < list->n; i++)
        r = print_entry(c, &list->v[i], style, out);
    return r;
}

static int print_options(const struct conf *c, enum style style, struct buf *out)
{
    size_t n;
    const struct conf_option *rows = conf_table(&n), *before = NULL;
    int r = 0;
    for (size_t i = 0; r == 0 && i < n; i++) {
        const struct conf_option *o = &rows[i];
        if ((style == MINIMAL && !o->minimal) ||
            (c->queues.present && strcmp(o->key, "intake.queue") == 0))
            continue;
        r = print_section(o, before, style == WITH_HELP, 0, out);
        if (r == 0 && style == WITH_HELP)
            r = print_help(o, strchr(o->key, '.') != NULL ? 2 : 0, out);
        if (r == 0)
            r = print_line(o, c, style, 0, out);
        before = o;
    }
    return r < 0 || style == MINIMAL ? r : print_queues(c, style, out);
}

int conf_print(const struct conf *c, struct buf *out)
{
    static const char head[] =
        "Configuration of harbingerd. Durations and sizes need a unit (250ms, 16MiB), and a "
        "boolean is true or false. An omitted option has its default. (R): SIGHUP applies a "
        "change; other changes need a restart. (Q): an entry of queues can override the option. "
        "Environment variables override the file, as in HARBINGER_INTAKE_WINDOW=100.";
    int r = print_comment(head, 0, out);
    return r < 0 ? r : print_options(c, WITH_HELP, out);
}

int conf_print_origins(const struct conf *c, struct buf *out)
{
    return print_options(c, WITH_ORIGINS, out);
}

int conf_doc_minimal(const struct conf *c, struct buf *out)
{
    int r = print_comment(
        "A minimal configuration of harbingerd. harbinger.yaml(5) describes all options.", 0, out);
    return r < 0 ? r : print_options(c, MINIMAL, out);
}
