#include "lab/trace/wrapper.h"

#include "lab/trace/detect.h"
#include "lab/trace/value.h"

#include <ctype.h>

enum { DOCKER_SPLIT_BYTES = 16 * 1024, WORD_BYTES = 512 };

/* Takes the letters, digits and `others` at the front. */
static struct text take_name(struct text *t, const char *others)
{
    struct text name = {t->p, 0};
    while (name.n < t->n && name.n < WORD_BYTES && t->p[name.n] != '\0' &&
           (isalnum((unsigned char)t->p[name.n]) || strchr(others, t->p[name.n]) != NULL))
        name.n++;
    *t = (struct text){t->p + name.n, t->n - name.n};
    return name;
}

/* Takes the blank that ends a prefix. An editor may have trimmed it from an empty line. */
static bool take_end(struct text *t)
{
    return t->n == 0 || value_take(t, " ");
}

static void skip_colour(struct text *t)
{
    while (value_take(t, "\033[")) {
        while (t->n > 0 && *t->p < '@')
            *t = (struct text){t->p + 1, t->n - 1};
        (void)value_take(t, "m");
    }
}

static bool take_timestamp(struct text *t)
{
    int64_t us;
    return t->n > 10 && t->p[10] == 'T' && date_parse(take_name(t, "-:.+"), &us) == 0 &&
           take_end(t);
}

/* "Dec 01 11:39:30 ", in the language of any locale that abbreviates in ASCII. */
static bool take_syslog_time(struct text *t)
{
    if (take_name(t, "").n != 3 || !value_take(t, " "))
        return false;
    (void)value_take(t, " ");
    if (take_name(t, "").n > 2 || !value_take(t, " "))
        return false;
    struct text clock = take_name(t, ":.");
    return clock.n >= 8 && clock.p[2] == ':' && clock.p[5] == ':' && value_take(t, " ");
}

/* Each of these takes its wrapper off out->line. */

static bool open_cri(struct wrapped *out)
{
    struct text *t = &out->line;
    if (!take_timestamp(t) || !(value_take(t, "stdout ") || value_take(t, "stderr ")))
        return false;
    out->continues = value_take(t, "P");
    return (out->continues || value_take(t, "F")) && take_end(t);
}

static bool open_journal(struct wrapped *out)
{
    struct text *t = &out->line, rest = *t;
    if (take_timestamp(&rest))
        *t = rest;
    else if (!take_syslog_time(t))
        return false;
    out->source = take_name(t, "-._");
    if (out->source.n == 0 || !value_take(t, " ") || take_name(t, "-._/@()[]").n == 0)
        return false;
    return value_take(t, ":") && take_end(t);
}

static bool open_kubectl(struct wrapped *out)
{
    if (!value_take(&out->line, "[pod/"))
        return false;
    out->source = take_name(&out->line, "-./");
    return value_take(&out->line, "]") && take_end(&out->line);
}

/* The first column of a table with bars looks the same, but its title does not end in the number of a replica. */
static bool open_compose(struct wrapped *out)
{
    struct text *t = &out->line;
    skip_colour(t);
    struct text name = out->source = take_name(t, "-._@");
    size_t n = name.n;
    while (n > 0 && isdigit((unsigned char)name.p[n - 1]))
        n--;
    out->is_certain = n > 1 && n < name.n && name.p[n - 1] == '-';
    if (name.n == 0 || !value_take(t, " "))
        return false;
    while (value_take(t, " "))
        continue;
    if (!value_take(t, "|"))
        return false;
    skip_colour(t);
    bool ends = take_end(t);
    skip_colour(t);
    return ends;
}

static bool open_timestamp(struct wrapped *out)
{
    return take_timestamp(&out->line);
}

static bool open_string(struct wrapped *out)
{
    /* Docker and Fluent Bit, journalctl -o json, Cloud Logging, logcli, and most other collectors. */
    static const char *const members[] = {"log", "MESSAGE", "textPayload", "line", "message"};
    if (out->line.n == 0 || (*out->line.p != '{' && *out->line.p != '"'))
        return false;
    json_t *all = json_loadb(out->line.p, out->line.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    json_t *string = all;
    for (size_t i = 0; i < ARRAY_SIZE(members) && !json_is_string(string); i++)
        string = json_object_get(all, members[i]);
    if (!json_is_string(string)) {
        json_decref(all);
        return false;
    }
    struct text t = {json_string_value(string), json_string_length(string)};
    bool is_docker = json_object_get(all, "stream") != NULL && json_object_get(all, "log") != NULL;
    bool ends = t.n > 0 && t.p[t.n - 1] == '\n';
    out->line = (struct text){t.p, t.n - ends};
    out->continues = is_docker && !ends && t.n >= DOCKER_SPLIT_BYTES;
    out->is_certain = is_docker || json_object_get(all, "__CURSOR") != NULL;
    out->json = all;
    return true;
}

static const struct {
    bool (*open)(struct wrapped *out);
    const char *name;
} wrappers[] = {
    [WRAPPER_STRING] = {open_string, "the JSON"},
    [WRAPPER_CRI] = {open_cri, "the container runtime's prefix"},
    [WRAPPER_JOURNAL] = {open_journal, "the prefix of journalctl or syslog"},
    [WRAPPER_KUBECTL] = {open_kubectl, "the prefix of kubectl"},
    [WRAPPER_COMPOSE] = {open_compose, "the prefix of docker compose"},
    [WRAPPER_TIMESTAMP] = {open_timestamp, "the leading timestamp"},
};

bool wrapper_open(enum wrapper w, struct text line, struct wrapped *out)
{
    *out = (struct wrapped){.line = line, .source = text_of(""), .is_certain = true};
    return wrappers[w].open(out);
}

const char *wrapper_name(enum wrapper w)
{
    return wrappers[w].name;
}

static bool holds_record(struct text line)
{
    struct text rest = line;
    return detect_is_record(take_timestamp(&rest) ? rest : line);
}

/* The rows of a table can begin like a prefix, but then its header does not. So the first line must be wrapped for
 * certain, unless a record inside a wrapper proves that this is no table. */
static bool is_wrapped(enum wrapper w, struct text sample)
{
    size_t n_lines = 0, n_wrapped = 0;
    bool is_proven = false;
    struct wrapped inner;
    for (struct text line; detect_next_line(&sample, &line);) {
        if (value_take(&line, "-- ") ||
            value_take(&line, "Attaching to ")) /* the tools' own remarks */
            continue;
        n_lines++;
        if (!wrapper_open(w, line, &inner))
            continue;
        n_wrapped++;
        is_proven = is_proven || (n_lines == 1 && inner.is_certain) || holds_record(inner.line);
        json_decref(inner.json);
    }
    return is_proven && 2 * n_wrapped > n_lines;
}

enum wrapper wrapper_detect(struct text sample)
{
    enum wrapper w = 0;
    while (w < WRAPPER_NONE && !is_wrapped(w, sample))
        w++;
    return w;
}
