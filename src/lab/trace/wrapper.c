#include "lab/trace/wrapper.h"

#include "lab/trace/detect.h"
#include "lab/trace/log_record.h"
#include "lab/trace/pattern.h"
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
    *t = value_after(*t, name.n);
    return name;
}

/* Takes the blank that ends a prefix. An editor may have trimmed it from an empty line. */
static bool take_end(struct text *t)
{
    return t->n == 0 || value_take(t, " ");
}

static bool take(struct text *t, const char *pattern)
{
    struct pattern_parts parts = {.rest = *t};
    bool matches = pattern_match(pattern, *t, &parts);
    *t = parts.rest;
    return matches;
}

static void skip_colour(struct text *t)
{
    while (take(t, "\033[*m"))
        continue;
}

static bool take_timestamp(struct text *t)
{
    return t->n > 10 && t->p[10] == 'T' && log_time_take(t).kind == LOG_TIME_FULL && take_end(t);
}

/* Each of these takes its wrapper off out->line. */

static bool open_cri(struct wrapped *out)
{
    struct text *t = &out->line;
    if (!take_timestamp(t) || !take(t, "std(out|err) "))
        return false;
    out->continues = value_take(t, "P");
    return (out->continues || value_take(t, "F")) && take_end(t);
}

static bool open_journal(struct wrapped *out)
{
    struct text *t = &out->line;
    if (!take_timestamp(t) &&
        !take(t, "%n #(#|) ##:##:##(.%n|) ")) /* "Dec 01 11:39:30", in any language */
        return false;
    out->source = take_name(t, "-._");
    if (out->source.n == 0 || !value_take(t, " ") || take_name(t, "-._/@()[]").n == 0)
        return false;
    out->source.n = (size_t)(t->p - out->source.p);
    return value_take(t, ":") && take_end(t);
}

/* A logger puts its time first, or behind the level. The record follows after at least one word. Plain messages between
 * the records become empty lines. */
static bool open_level(struct wrapped *out)
{
    struct text t = out->line;
    if (out->time.kind == LOG_TIME_NONE)
        (void)take(&t, "(%n(,|) |)([|)");
    out->time = log_time_take(&t);
    out->is_certain = false;
    if (t.n > 3 && text_is(value_after(t, t.n - 3), " []")) /* Monolog's empty `extra` */
        t.n -= 3;
    if (out->time.kind == LOG_TIME_NONE || detect_is_record(t))
        return false;
    for (size_t i = 1; i < t.n && i < WORD_BYTES; i++) {
        struct text rest = value_after(t, i);
        if (isblank((unsigned char)t.p[i - 1]) && detect_is_record(rest)) {
            out->line = value_trim(rest);
            return true;
        }
    }
    if (memchr(t.p, '{', t.n) == NULL)
        out->line.n = 0;
    return true;
}

static bool open_kubectl(struct wrapped *out)
{
    out->source = out->line;
    bool matches = take(&out->line, "[pod/%n]");
    out->source.n -= out->line.n;
    return matches && take_end(&out->line);
}

/* The first column of a table with bars looks the same, but its title does not end in the number of a replica. */
static bool open_compose(struct wrapped *out)
{
    struct text *t = &out->line;
    skip_colour(t);
    struct text name = out->source = take_name(t, "-._@");
    out->is_certain = take(&name, "%n-#(#|)(#|)$");
    if (out->source.n == 0 || !take(t, " \\|"))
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
    if (out->line.n == 0 || strchr("{\"", *out->line.p) == NULL)
        return false;
    json_t *all = json_loadb(out->line.p, out->line.n, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    json_t *string = json_is_string(all) ? all : log_record_line(all, &out->time, &out->context);
    if (string == NULL) {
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
    [WRAPPER_LEVEL] = {open_level, "the time and level"},
    [WRAPPER_JOURNAL] = {open_journal, "the prefix of journalctl or syslog"},
    [WRAPPER_KUBECTL] = {open_kubectl, "the prefix of kubectl"},
    [WRAPPER_COMPOSE] = {open_compose, "the prefix of docker compose"},
    [WRAPPER_TIMESTAMP] = {open_timestamp, "the leading timestamp"},
    [WRAPPER_ARRAY] = {NULL, "the array around it"},
    [WRAPPER_TABLE] = {NULL, "the table around it"},
};

bool wrapper_open(enum wrapper w, struct text line, struct wrapped *out)
{
    *out = (struct wrapped){.line = line, .is_certain = true};
    out->time = log_time_take(&line);
    return wrappers[w].open(out);
}

const char *wrapper_name(enum wrapper w)
{
    return wrappers[w].name;
}

/* A message may have several lines, and each may have a prefix of its own. */
static bool holds_record(enum wrapper w, struct text lines)
{
    for (struct text line; detect_next_line(&lines, &line);) {
        struct wrapped inner;
        for (enum wrapper prefix = WRAPPER_CRI; w == WRAPPER_STRING && prefix < WRAPPER_NONE;
             prefix++)
            if (wrapper_open(prefix, line, &inner) && detect_is_record(inner.line))
                return true;
        (void)take_timestamp(&line);
        if (detect_is_record(line))
            return true;
    }
    return false;
}

/* The rows of a table can begin like a prefix, but then its header does not. So the first line must be wrapped for
 * certain, unless a record inside a wrapper proves that this is no table. */
static bool is_wrapped(enum wrapper w, struct text sample)
{
    size_t n_lines = 0, n_wrapped = 0;
    bool is_proven = false;
    struct wrapped inner;
    for (struct text line; detect_next_line(&sample, &line);) {
        if (take(&line, "(--|Attaching to) ")) /* the tools' own remarks */
            continue;
        n_lines++;
        if (!wrapper_open(w, line, &inner))
            continue;
        n_wrapped++;
        is_proven = is_proven || (n_lines == 1 && inner.is_certain) || holds_record(w, inner.line);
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
